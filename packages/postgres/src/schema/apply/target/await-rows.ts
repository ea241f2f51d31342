import { formatMs, MeridianError } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { readSchemaStatus } from '../../status.ts'
import type { SchemaStatus } from '../../status.ts'
import type { SchemaContext } from './context.ts'
import { PeerPoller } from './peer-poller.ts'

// Keeps `meridian schema apply` from reporting success for a migration that has stopped replication. For example, a new CHECK
// at a standby may reject a row that the row's owner has already committed.
//
// A stream is logical replication from one database to another; the `steady` one is permanent, and others make a first copy.
// Each database that owns tenants (`leads`) sends marks, numbered heartbeat rows. Once a newer mark has arrived, so have all
// earlier rows.

const POLL_EVERY_MS = 100

interface Late {
  readonly from: NodeId
  readonly to: NodeId
  /** The number of the last mark that the stream has delivered, or 0 if the stream is failing. */
  readonly n: number
}

/**
 * Waits until streams have delivered all rows that were written so far. Databases that do not respond are skipped.
 *
 * @param completed If absent, only the streams from this database count. Otherwise the streams from and to the databases that
 *   have completed this schema version count, so that the later of two databases checks both directions.
 * @throws MeridianError UNAVAILABLE if a stream makes no progress
 */
export async function awaitRows(context: SchemaContext, completed?: number): Promise<void> {
  const { db, self, clock, signal, limits, note } = context
  await using poller = new PeerPoller(context)
  const goals = new Map<NodeId, number>()
  const pairsSeenSteady = new Set<string>()
  /** Returns the stream if it has not yet passed the mark that its source had at the first poll. */
  const lateOf = (from: NodeId, owner: SchemaStatus, to: NodeId, standby: SchemaStatus): Late[] => {
    if (!owner.hasAgent || !owner.leads || owner.mark === null) return []
    const [goal, pair] = [goals.get(from) ?? owner.mark.n, `${from} ${to}`]
    goals.set(from, goal)
    const streams = standby.streams.filter(({ source }) => source === from)
    const steady = streams.find(({ kind }) => kind === 'steady')
    // A standby gives up a stream that it cannot apply, and its new copy may fail for the same reason.
    const isFailing = streams.some(({ fails }) => fails) || (steady === undefined && pairsSeenSteady.has(pair))
    if (completed !== undefined && isFailing) return [{ from, to, n: 0 }]
    if (steady === undefined) return []
    pairsSeenSteady.add(pair)
    return steady.n <= goal ? [{ from, to, n: steady.n }] : []
  }
  let last = { progress: '', sinceMs: clock.nowMs() }
  for (; ; await clock.sleep(POLL_EVERY_MS, signal)) {
    const own = await readSchemaStatus(db)
    const behind = [...poller.statuses]
      .filter(([, status]) => status.completed >= (completed ?? 0))
      .flatMap(([node, status]) => [
        ...lateOf(self, own, node, status),
        ...(completed === undefined ? [] : lateOf(node, status, self, own)),
      ])
    const [first] = behind
    // No stream is late. That counts once every peer has been polled (`isKnown`), or if this database has no rows to send.
    if (first === undefined && (poller.isKnown || (completed === undefined && !own.leads))) return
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
