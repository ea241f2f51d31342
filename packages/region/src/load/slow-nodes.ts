import { formatMs } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'

/** How long a node took for a test write to its disk, and for its answer to the controller, ms. */
export interface NodeSpeed {
  readonly syncMs: number
  readonly answerMs: number
}

/** A node that was slow lately. */
export interface Slowness {
  /** Slow measurements in a row. */
  readonly slow: number
  /** Normal measurements since the last slow one. */
  readonly normal: number
  /** The figures of the last slow measurement, for people. */
  readonly evidence: string
}

/** A measurement is slow if it is above both: this time, and this many times the median of the other nodes. */
const SLOW_MS = 100
const SLOW_FACTOR = 10
/** Slow measurements in a row that make a node slow, and normal ones in a row that end it. */
const SLOW_AFTER = 3
export const NORMAL_AFTER = 30

const FIGURES = [
  ['syncMs', 'a write to its disk'],
  ['answerMs', 'its answer'],
] as const

export const isSlow = ({ slow }: Slowness): boolean => slow >= SLOW_AFTER

/**
 * Takes one measurement of all nodes. Nodes are compared with each other, so a busy controller or a slow network makes no node
 * slow. Nodes that are missing in `speeds` are forgotten.
 */
export function slownessAfter(
  before: ReadonlyMap<NodeId, Slowness>,
  speeds: ReadonlyMap<NodeId, NodeSpeed>,
): ReadonlyMap<NodeId, Slowness> {
  const figures = FIGURES.map(([name, what]) => {
    const sorted = [...speeds.values()].map((speed) => speed[name]).toSorted((a, b) => a - b)
    return { name, what, usualMs: sorted[sorted.length >> 1] ?? 0 }
  })
  const after = new Map<NodeId, Slowness>()
  for (const [node, speed] of speeds) {
    const known = before.get(node)
    const found = figures.find(({ name, usualMs }) => speed[name] > Math.max(SLOW_MS, SLOW_FACTOR * usualMs))
    if (found !== undefined) {
      const evidence = `${found.what} took ${formatMs(speed[found.name])}; other nodes need ${formatMs(found.usualMs)}`
      after.set(node, { slow: (known?.slow ?? 0) + 1, normal: 0, evidence })
    } else if (known !== undefined && isSlow(known) && known.normal + 1 < NORMAL_AFTER) {
      after.set(node, { ...known, normal: known.normal + 1 })
    }
  }
  return after
}
