import type { Key } from './keys/key.ts'
import { PackedPage } from './pages/packed-page.ts'
import { encodePage, pageOfPacked } from './pages/page-codec.ts'
import { keyspaceName, operationId, rangeId, regionId, shardId } from './ids.ts'
import { keyOfText } from './keys/key.ts'
import type { RangeDescriptor } from './ranges/range-descriptor.ts'
import { epoch, generation } from './token.ts'
import type { Page, Shard } from './pages/page.ts'

/** For tests: an active range of `cities`, [k1, k2) for id 1, that `us` owns and `eu` copies. */
export function rangeSample(id: number, change: Partial<RangeDescriptor> = {}): RangeDescriptor {
  return {
    rangeId: rangeId(id),
    keyspace: keyspaceName('cities'),
    start: keyOfText(`k${id}`),
    end: keyOfText(`k${id + 1}`),
    owner: regionId('us'),
    standbys: [regionId('eu')],
    generation: generation(4),
    status: 'active',
    failover: 'auto',
    budgetMs: 0,
    anyLag: true,
    operation: operationId('opened'),
    stamp: { wallMs: 1, counter: 0, origin: 'us' },
    ...change,
  }
}

/** For tests: a page of `rangeSample(id)` with these shards, which get their ids and starts here. By default they have no leader. */
export function pageSample(
  id: number,
  shards: readonly (Partial<Shard> & Pick<Shard, 'replicas'>)[],
  change: Partial<Page> = {},
): Page {
  const { keyspace, start, end, ...range } = rangeSample(id)
  return {
    rangeId: range.rangeId,
    keyspace,
    role: 'owner',
    generation: range.generation,
    freeze: undefined,
    start,
    end,
    nextOrdinal: shards.length,
    shards: shards.map((shard, at) => {
      const own = at === 0 ? start : keyOfText(`${start}/${String(at).padStart(3, '0')}`)
      // A shard that says that it is assigned has a leader too.
      return {
        epoch: epoch(1),
        status: 'leaderless',
        ...shard,
        shardId: shardId(range.rangeId, at),
        start: own,
      } as Shard
    }),
    ...change,
  }
}

/** For tests: packed pages of ranges 1 to `count`, at most 8, as a server holds them. `unpacked` says how many of them a caller has read shard by shard. */
export function packedSamples(count: number, ...[shards, change]: [Parameters<typeof pageSample>[1], Partial<Page>?]) {
  const read = new Set<PackedPage>()
  class Watched extends PackedPage {
    override startOf(index: number): Key {
      read.add(this)
      return super.startOf(index)
    }
  }
  const pages = Array.from({ length: count }, (_, at) =>
    pageOfPacked(new Watched(encodePage(pageSample(at + 1, shards, change)))),
  )
  return { pages, unpacked: (): number => read.size }
}
