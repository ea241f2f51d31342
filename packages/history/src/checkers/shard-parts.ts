import { eventsOf } from '../events/event.ts'
import type { EventOf } from '../events/event.ts'
import { rangeOfShard } from '../events/shard-text.ts'
import { oncePerHistory } from './once-per-history.ts'

/** What regions committed about their shards: into which parts they were cut, and in which ranges they were. */
export interface ShardParts {
  /**
   * The shard that has the log of `shard` for a key in the end: itself, or a part of it. A part continues the log at the
   * same indexes.
   */
  readonly now: (shard: string, key: string) => string
  /** A shard with all parts that it was cut into. */
  readonly withParts: (shard: string) => readonly string[]
  /** By the shard whose log ended with a merge: the shard that got its keys, and under which generation. */
  readonly merges: ReadonlyMap<string, { readonly into: string; readonly generation: bigint }>
  /** The range in which a shard was under a generation. */
  readonly rangeAt: (shard: string, generation: bigint) => number
}

export const shardPartsOf = oncePerHistory((history): ShardParts => {
  const commits = eventsOf(history, 'e.commit').filter(({ status }) => status !== 'gone')
  const ranges = new Map(commits.map(({ shard, gen, range }) => [`${shard} ${gen}`, range]))
  const parts = Map.groupBy(
    commits.filter((commit) => commit.cut !== undefined),
    (commit) => commit.cut?.of ?? '',
  )
  const now = (shard: string, key: string): string => {
    const part = parts.get(shard)?.find(({ cut }) => cut !== undefined && holds(cut, key))?.shard
    return part === undefined ? shard : now(part, key)
  }
  const withParts = (shard: string): string[] => [
    shard,
    ...[...new Set(parts.get(shard)?.map((part) => part.shard))].flatMap(withParts),
  ]
  const origins = new Map(commits.flatMap(({ shard, cut }) => (cut === undefined ? [] : [[shard, cut.of] as const])))
  const rangeAt = (shard: string, generation: bigint): number => {
    const origin = origins.get(shard)
    return (
      ranges.get(`${shard} ${generation}`) ?? (origin === undefined ? rangeOfShard(shard) : rangeAt(origin, generation))
    )
  }
  const merges = new Map<string, { into: string; generation: bigint }>()
  for (const { merged, gen } of eventsOf(history, 'g.commit'))
    if (merged !== undefined && !merges.has(merged.ended))
      merges.set(merged.ended, { into: merged.shard, generation: BigInt(gen) })
  return { now, withParts, merges, rangeAt }
})

/** Keys of simulated clusters are plain text, so their written form has the same order. */
function holds({ start, end }: NonNullable<EventOf<'e.commit'>['cut']>, name: string): boolean {
  const key = name.slice(name.indexOf('/') + 1)
  return start <= key && (end === '' || key < end)
}
