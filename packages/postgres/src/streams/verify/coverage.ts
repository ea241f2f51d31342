import { firstOf, getOrInsert } from '@meridian/topology'
import type { KeyRange, ShardId } from '@meridian/topology'
import { holds, keysOf, overlapping, within } from '../../db/key-sets.ts'
import { steadyPublication } from '../../stored/names.ts'
import { hasStream } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState } from '../../stored/state.ts'

// Works out which rows `meridian postgres verify` can compare between an owner, which writes some shards (ranges of
// tenants), and a standby. A copy is the standby's record of its rows of a key range. Only a copy in the state
// `following` is comparable: it is complete, and a stream (subscription) keeps it current.

export type Holdings = Pick<DatabaseState, 'node' | 'copies' | 'filters'>

export interface OwnedShard extends KeyRange {
  readonly id: ShardId
}

/** The parts of a shard that follow one stream. */
export interface Followed extends OwnedShard {
  readonly parts: readonly KeyRange[]
  /** Other parts follow no stream. */
  readonly isPartial: boolean
}

/** What a standby has of the shards of one owner. */
export interface Coverage {
  /** The shards of which the standby receives any rows, even by an initial copy, or skips a tenant because of a bad row. */
  readonly streamed: ShardId[]
  /** The comparable shards, by stream. A temporary one may run beside the steady one. */
  readonly followed: Map<string, Followed[]>
  /** Shards with rows that cannot be compared, by the reason. */
  readonly gaps: Map<string, ShardId[]>
}

const NAMED_MAX = 3

/** Names the first few shards, and counts the rest. */
export function shardsText(ids: readonly ShardId[]): string {
  return `shard${ids.length > 1 ? 's' : ''} ${firstOf(ids, NAMED_MAX)}`
}

export function coverageOf(shards: readonly OwnedShard[], owner: Holdings, standby: Holdings): Coverage {
  const coverage: Coverage = { streamed: [], followed: new Map(), gaps: new Map() }
  const sent = owner.filters.find(({ name }) => standby.node && name === steadyPublication(standby.node))?.keys ?? []
  const follows = (copy: Copy): boolean => copy.state === 'following' && copy.source === owner.node
  for (const shard of shards) {
    const copies = within(standby.copies, shard)
    if (copies.some((copy) => hasStream(copy) || copy.refusal !== undefined)) coverage.streamed.push(shard.id)
    // A former standby keeps its rows for a while. They are no gap once the owner has stopped publishing them.
    else if (!copies.some((copy) => overlapping(sent, copy).length > 0)) continue
    const following = copies.filter(hasStream).filter(follows)
    const reasons = new Set(copies.filter((copy) => !follows(copy)).map(reasonOf))
    if (!holds(copies, shard)) reasons.add(INCOMPLETE)
    for (const reason of reasons) getOrInsert(coverage.gaps, reason, () => []).push(shard.id)
    for (const [stream, parts] of Map.groupBy(following, (copy) => copy.stream))
      getOrInsert(coverage.followed, stream, () => []).push({
        ...shard,
        parts: parts.map(keysOf),
        isPartial: reasons.size > 0,
      })
  }
  return coverage
}

const INCOMPLETE = 'the first copy has not ended'

function reasonOf({ refusal, state }: Copy): string {
  if (refusal !== undefined) return refusal.text
  return state === 'void' || state === 'copying'
    ? INCOMPLETE
    : 'the copy does not follow its owner now. See: meridian replication list'
}
