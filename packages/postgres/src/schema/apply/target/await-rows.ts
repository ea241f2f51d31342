import { formatMs, MeridianError } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { SchemaContext } from './context.ts'
import { Party, readStand } from './party.ts'
import type { Stand } from './party.ts'

const LOOK_EVERY_MS = 100

interface Late {
  readonly from: NodeId
  readonly to: NodeId
  /** Of its last mark. */
  readonly n: number
}

/**
 * Waits until streams have delivered all rows that were written so far. One of them may not fit the tables of its standby.
 * Databases that do not answer are left out.
 *
 * @param completed Without it, the streams from this database. With it, those from and to the databases that have
 *   completed this version: of two databases, the later one looks at both directions.
 * @throws MeridianError UNAVAILABLE if a stream stands still
 */
export async function awaitRows(context: SchemaContext, completed?: number): Promise<void> {
  const { db, self, clock, signal, limits, note } = context
  await using party = new Party(context)
  const goals = new Map<NodeId, number>()
  const followed = new Set<string>()
  /** The stream, if it has not passed the first mark that was seen at its owner. */
  const lateOf = (from: NodeId, owner: Stand, to: NodeId, standby: Stand): Late[] => {
    if (!owner.hasAgent || !owner.leads || owner.mark === null) return []
    const [goal, pair] = [goals.get(from) ?? owner.mark.n, `${from} ${to}`]
    goals.set(from, goal)
    const streams = standby.streams.filter(({ source }) => source === from)
    const steady = streams.find(({ kind }) => kind === 'steady')
    // A standby gives up a stream that it cannot apply, and its new copy may fail for the same reason.
    const isInDoubt = streams.some(({ fails }) => fails) || (steady === undefined && followed.has(pair))
    if (completed !== undefined && isInDoubt) return [{ from, to, n: 0 }]
    if (steady === undefined) return []
    followed.add(pair)
    return steady.n <= goal ? [{ from, to, n: steady.n }] : []
  }
  let last = { progress: '', sinceMs: clock.nowMs() }
  for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
    const own = await readStand(db)
    const behind = [...party.stands]
      .filter(([, stand]) => stand.completed >= (completed ?? 0))
      .flatMap(([node, stand]) => [
        ...lateOf(self, own, node, stand),
        ...(completed === undefined ? [] : lateOf(node, stand, self, own)),
      ])
    const [first] = behind
    if (first === undefined && (party.isKnown || (completed === undefined && !own.leads))) return
    const progress = JSON.stringify(behind)
    if (progress !== last.progress) last = { progress, sinceMs: clock.nowMs() }
    if (first === undefined) continue
    note(`waits until ${first.to} has the rows of ${first.from}`)
    if (clock.nowMs() - last.sinceMs > 3 * limits.idleMs)
      throw new MeridianError(
        'UNAVAILABLE',
        `the stream from ${first.from} to ${first.to} has stood still for ${formatMs(3 * limits.idleMs)}. The agent ${first.to} says why`,
      )
  }
}
