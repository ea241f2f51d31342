import { formatToken, parseKey, rangeContains, token } from '@meridian/topology'
import type { Key, KeyRange, Token } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import type { SampledRoute } from '../events/feed-event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { oncePerHistory } from './once-per-history.ts'
import { replay } from './replay.ts'
import type { Place } from './replay.ts'

interface StoredRange extends KeyRange {
  readonly commit: EventOf<'g.commit'>
}

interface StoredShard {
  readonly start: Key
  readonly commit: EventOf<'e.commit'>
}

/** What the commits say about a key. */
export interface DueRoute {
  /** Undefined: the key has no range, the range has no page of its generation, or the shard has no leader. */
  readonly route: SampledRoute | undefined
  /** Without a page, it is below all tokens of the range's generation. */
  readonly token: Token
}

const replaysOf = oncePerHistory((history) => ({
  rangesAt: replay(eventsOf(history, 'g.commit'), (commit) => [
    `${commit.keyspace} ${commit.start}`,
    commit.status === 'gone' ? undefined : { start: parseKey(commit.start), end: parseKey(commit.end), commit },
  ]),
  shardsAt: new Map(
    Map.groupBy(eventsOf(history, 'e.commit'), ({ region }) => region)
      .entries()
      .map(([region, commits]) => [region, replay(commits, shardEntry)]),
  ),
}))

const shardEntry = (commit: EventOf<'e.commit'>): [string, StoredShard | undefined] => [
  `${commit.range} ${commit.shard}`,
  commit.status === 'gone' ? undefined : { start: parseKey(commit.start ?? ''), commit },
]

/** The routes that one router must have at its positions. They come from the commits alone, and share no look-up with the router. */
export class CommittedRoutes {
  readonly #history: readonly HistoryEvent[]
  #ranges: readonly StoredRange[] = []
  /** By region, then by range, in the order of keys. */
  readonly #pages = new Map<string, ReadonlyMap<number, readonly StoredShard[]>>()

  constructor(history: readonly HistoryEvent[]) {
    this.#history = history
  }

  moveTo(stream: string, at: Place): void {
    const { rangesAt, shardsAt } = replaysOf(this.#history)
    if (stream === GLOBAL_TIER) {
      this.#ranges = [...rangesAt(at).values()]
      return
    }
    const shards = [...(shardsAt.get(stream)?.(at).values() ?? [])].toSorted((a, b) => (a.start < b.start ? -1 : 1))
    this.#pages.set(
      stream,
      Map.groupBy(shards, ({ commit }) => commit.range),
    )
  }

  of(keyspace: string, key: Key): DueRoute {
    const range = this.#ranges.find((each) => each.commit.keyspace === keyspace && rangeContains(each, key))?.commit
    if (range === undefined) return { route: undefined, token: token(0, 0) }
    const page = this.#pages.get(range.owner)?.get(range.range) ?? []
    const index = page.findLastIndex(({ start }) => start <= key)
    const found = page[index]?.commit
    if (found?.gen !== range.gen) return { route: undefined, token: token(BigInt(range.gen), 0) }
    const { region, shard, start = '', leader } = found
    const own = token(BigInt(found.gen), BigInt(found.epoch))
    if (leader === '') return { route: undefined, token: own }
    const end = page[index + 1]?.commit.start ?? range.end
    const route = { region, range: range.range, shard, start, end, token: formatToken(own), leader, reaches: leader }
    return { route, token: own }
  }
}
