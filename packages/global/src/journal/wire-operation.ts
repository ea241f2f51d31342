import type { Operation } from '@meridian/protocol'
import { formatMs, hasOpenMerge } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { hasEnded } from './journal.ts'
import type { JournalEntry } from './journal.ts'

/** A journal entry in the form that clients get. */
export function toWireOperation(entry: JournalEntry): Operation {
  const { operation, kind, phase } = entry
  const plan = entry.kind === 'takeover' ? entry.plan : undefined
  const note = [entry.note, plan].filter((part) => part !== undefined && part !== '').join('; ')
  const common = { operation, kind, phase, note, ended: hasEnded(entry), requester: '' }
  if (entry.kind === 'transfer') {
    const moved = phase === 'clean' || phase === 'done' ? 1 : 0
    return {
      ...common,
      keyspace: entry.keyspace,
      rangeId: entry.rangeId,
      source: entry.source,
      target: entry.target,
      generation: entry.generation,
      reason: entry.reason,
      startedWallMs: BigInt(entry.startedWallMs),
      updatedWallMs: BigInt(entry.updatedWallMs),
      moved,
      left: 1 - moved,
    }
  }
  return {
    ...common,
    keyspace: '',
    rangeId: 0,
    source: entry.region,
    target: '',
    generation: entry.term,
    reason: entry.forced ? 'by hand' : `not renewed for ${formatMs(entry.waitedMs)}`,
    startedWallMs: BigInt(entry.observedWallMs),
    updatedWallMs: BigInt(entry.updatedWallMs),
    moved: entry.ranges,
    left: entry.left,
  }
}

/** The merges of shards that are under way. They have no journal entry, so their times are those of their last step. */
export function runningMerges(ranges: readonly RangeDescriptor[]): Operation[] {
  return ranges.filter(hasOpenMerge).map(({ operation, keyspace, rangeId, owner, generation, merged, stamp }) => ({
    operation,
    kind: 'merge',
    phase: merged === undefined ? 'copy' : 'clean',
    note:
      merged === undefined
        ? 'writes wait while one shard is copied into the other'
        : `waits until every region of the range has shard ${merged.shard}`,
    ended: false,
    requester: '',
    keyspace,
    rangeId,
    source: owner,
    target: '',
    generation,
    reason: '',
    startedWallMs: BigInt(stamp.wallMs),
    updatedWallMs: BigInt(stamp.wallMs),
    moved: 0,
    left: 0,
  }))
}

/** Running operations first, then the newest first. */
export function byRelevance(a: Operation, b: Operation): number {
  return Number(a.ended) - Number(b.ended) || Number(b.updatedWallMs - a.updatedWallMs)
}
