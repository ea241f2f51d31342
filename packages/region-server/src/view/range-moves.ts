import type { GlobalView } from '@meridian/global'
import type { RangeFlow } from '@meridian/protocol'
import { getOrInsert, rangeIsOpen } from '@meridian/topology'
import type { RangeId, RangeMap } from '@meridian/topology'

/** How long after its last range a flow is still shown, ms. */
const FLOW_KEPT_MS = 600_000

type View = Pick<GlobalView, 'ranges' | 'range' | 'journal' | 'subscribe'>

const nameOf = ({ source, target, kind }: Pick<RangeFlow, 'source' | 'target' | 'kind'>): string =>
  `${source} ${target} ${kind}`

/** Sums up the changes of owner that this server has seen, by pair of regions. Its work is one step per changed range. */
export class RangeMoves implements Disposable {
  readonly #view: View
  readonly #wallMs: () => number
  readonly #unsubscribe: () => void
  readonly #arrived = new Map<string, RangeFlow>()
  /** Ranges in a transfer. Undefined until somebody has asked. */
  #leaving: Set<RangeId> | undefined
  #before: RangeMap

  constructor(view: View, wallMs: () => number) {
    this.#view = view
    this.#wallMs = wallMs
    this.#before = view.ranges
    this.#unsubscribe = view.subscribe((changed) => {
      for (const id of changed) this.#note(id)
      this.#before = view.ranges
    })
  }

  /** The newest first. */
  flows(): RangeFlow[] {
    const view = this.#view
    const sinceMs = this.#wallMs() - FLOW_KEPT_MS
    const recent = this.#arrived.values().filter(({ wallMs }) => wallMs >= sinceMs)
    const flows = new Map(recent.map((flow) => [nameOf(flow), { ...flow }]))
    this.#leaving ??= new Set(
      view.ranges
        .list()
        .filter(isLeaving)
        .map(({ rangeId }) => rangeId),
    )
    for (const id of this.#leaving) {
      const range = view.range(id)
      const entry = range && view.journal.get(range.operation)
      if (entry?.kind !== 'transfer') continue
      const { source, target, kind, updatedWallMs } = entry
      const flow = getOrInsert(flows, nameOf(entry), () => ({ source, target, kind, ranges: 0, moving: 0, wallMs: 0 }))
      flow.moving += 1
      flow.wallMs = Math.max(flow.wallMs, updatedWallMs)
    }
    return [...flows.values()].toSorted((a, b) => b.wallMs - a.wallMs)
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  #note(id: RangeId): void {
    const range = this.#view.range(id)
    if (range !== undefined && isLeaving(range)) this.#leaving?.add(id)
    else this.#leaving?.delete(id)
    const before = range && this.#before.find(range.keyspace, range.start)
    if (range === undefined || before === undefined || before.owner === range.owner || !rangeIsOpen(before)) return
    // Only a planned transfer gives a range to another region without a possible loss.
    const kind = range.losslessTo === range.generation ? 'transfer' : 'takeover'
    const flow = { source: before.owner, target: range.owner, kind, moving: 0, wallMs: this.#wallMs() }
    const known = this.#arrived.get(nameOf(flow))
    const earlier = known !== undefined && known.wallMs >= flow.wallMs - FLOW_KEPT_MS ? known.ranges : 0
    this.#arrived.set(nameOf(flow), { ...flow, ranges: earlier + 1 })
  }
}

export const isLeaving = ({ status }: { readonly status: string }): boolean =>
  status === 'moving' || status === 'frozen'
