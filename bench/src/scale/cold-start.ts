import { TXN_OPERATIONS_MAX } from '@meridian/store'
import type { Store } from '@meridian/store'
import { jsonText, lastAtOrBelow } from '@meridian/topology'
import type { Key, Page } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { KEYSPACE } from './layout.ts'
import type { LargeRegion } from './region.ts'

const ROUNDS = 5
const PEER_PREFIX = '/bench/shards/'

/** Starts the server and new routers of a region that has these pages. The server must be stopped, and is stopped afterwards. */
export async function coldStarts(
  region: LargeRegion,
  pages: readonly Page[],
  signal: AbortSignal,
): Promise<SpeedLine[]> {
  const shard = pages.at(-1)?.shards.at(-1)
  if (shard === undefined) throw new Error('assertion: a region without shards')
  const routerMs = async (): Promise<number> => {
    const beganMs = performance.now()
    await using client = region.client()
    await client.synced(signal)
    const found = client.router.route(KEYSPACE, shard.start)
    if (!found.ok || found.route.shardId !== shard.shardId) throw new Error('assertion: the first answer is wrong')
    return performance.now() - beganMs
  }
  const [serversMs, routersMs]: [number[], number[]] = [[], []]
  for (let round = 0; round < ROUNDS; round += 1) {
    const beganMs = performance.now()
    await region.startServer()
    await region.ready()
    serversMs.push(performance.now() - beganMs)
    // The first router also waits until the server has made the snapshot.
    await routerMs()
    routersMs.push(await routerMs())
    await region.stopServer()
  }
  const peer = ['one key per shard', await keyPerShardMs(region.regional, pages, shard.start, signal)] as const
  return [
    speedLine('cold router to its first right answer', 'ms', distributionOf(routersMs).p50, undefined, peer),
    speedLine('start of the server until it serves its map', 'ms', distributionOf(serversMs).p50),
  ]
}

/** The plain design: each shard is a key of etcd with a JSON value, and a router lists them all. */
async function keyPerShardMs(store: Store, pages: readonly Page[], key: Key, signal: AbortSignal): Promise<number> {
  for (const { shards } of pages) {
    const puts = shards.map((shard) => ({
      kind: 'put' as const,
      key: PEER_PREFIX + shard.start,
      value: Buffer.from(jsonText(shard, 'line')),
    }))
    const txns = Array.from({ length: Math.ceil(puts.length / TXN_OPERATIONS_MAX) }, () =>
      puts.splice(0, TXN_OPERATIONS_MAX),
    )
    await Promise.all(txns.map((operations) => store.txn({ guards: [], operations }, signal)))
  }
  const beganMs = performance.now()
  const { records } = await store.list(PEER_PREFIX, { signal })
  const shards = records.map(({ value }) => JSON.parse(Buffer.from(value).toString()) as { readonly start: Key })
  if (shards[lastAtOrBelow(shards, key)]?.start !== key) throw new Error('assertion: the answer of the peer is wrong')
  return performance.now() - beganMs
}
