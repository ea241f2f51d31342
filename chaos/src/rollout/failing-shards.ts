import { isDeepStrictEqual } from 'node:util'
import { NO_VERSION, regionId, SUBJECT_PREFIX } from '@meridian/topology'
import { formatCount } from '../report/figures.ts'
import { NAMED, playKeyspace, startRollout, STEERING, storeVersion, untilStill } from './played-keyspace.ts'
import type { KeyspaceSize } from './played-keyspace.ts'
import { openRolloutWorld } from './rollout-world.ts'
import type { RolloutWorld } from './rollout-world.ts'

const REGIONS = ['ap', 'eu', 'sa', 'us'].map(regionId)
const CAUSES = ['the disk is full', 'a lock was held for too long', 'a row breaks the new constraint']

export const MILLION: KeyspaceSize = { nodesPerRegion: 2500, rangesPerRegion: 500, shardsPerRange: 500 }
const SMALL: KeyspaceSize = { nodesPerRegion: 2, rangesPerRegion: 1, shardsPerRange: 2 }

export interface Finding {
  readonly holds: boolean
  readonly text: string
}

/** A schema version fails on some shards of a large keyspace. Each finding compares the API's answers with the shards themselves. */
export async function* failingShards(size: KeyspaceSize, failures: number): AsyncGenerator<Finding> {
  await using world = await openRolloutWorld(REGIONS)
  const { api, call } = world
  const { nodes, broken, touched } = await playKeyspace(world, size)
  const total = nodes.reduce((sum, { shards }) => sum + shards.length, 0)
  const changed = (): number => nodes.reduce((sum, { applied }) => sum + applied.size, 0)
  // Spread over all regions. The first node is the canary, whose failure would halt the rollout at once.
  for (let at = 0; at < failures; at += 1) {
    const { shards = [] } = nodes[1 + Math.floor((at * (nodes.length - 1)) / failures)] ?? {}
    broken.set(shards[at % shards.length] ?? '', CAUSES[at % CAUSES.length] ?? '')
  }
  const version = await storeVersion(world, NO_VERSION)

  await startRollout(world, version, { maxFailurePercent: 100 })
  let record = await untilStill(world)
  yield {
    holds: record.state === 'halted' && record.active.number === 0 && touched.size === total,
    text: `Rollout: ${broken.size} of ${formatCount(touched.size)} shards on ${formatCount(nodes.length)} nodes failed. It is ${record.state}, and ${record.active.number === 0 ? 'no' : 'the'} version is active.`,
  }
  const named = await failedShards(world)
  yield {
    holds: isDeepStrictEqual(named, broken),
    text: `Status: it names ${named.size} shards with their causes, such as shard ${[...named][0]?.join(': ')}.`,
  }

  const failed = new Set(broken.keys())
  for (const shard of [...failed].slice(Math.ceil(failures / 5))) broken.delete(shard)
  touched.clear()
  for (const { orders } of nodes) orders.length = 0
  await api.retryRollout(STEERING, call)
  record = await untilStill(world)
  const asked = nodes.filter(({ orders }) => orders.length > 0)
  const left = await failedShards(world)
  yield {
    holds:
      isDeepStrictEqual(touched, failed) &&
      asked.every(({ shards }) => shards.some((shard) => failed.has(shard))) &&
      isDeepStrictEqual(left, broken) &&
      record.active.number === 0,
    text: `Retry after ${failed.size - broken.size} repairs: it touched ${formatCount(touched.size)} shards, and ${left.size} still fail.`,
  }

  const before = changed()
  await api.rollBackRollout(STEERING, call)
  record = await untilStill(world)
  yield {
    holds: record.state === 'aborted' && before === total && changed() === 0,
    text: `Rollback: it took back ${formatCount(before)} shards, the failed ones too. ${formatCount(changed())} keep the change.`,
  }

  broken.clear()
  const large = await costOf(world)
  await using small = await openRolloutWorld(REGIONS)
  const few = (await playKeyspace(small, SMALL)).nodes.flatMap(({ shards }) => shards).length
  const least = await costOf(small)
  yield {
    holds:
      world.view.subjects.values().every(({ active }) => active.number === 1) &&
      changed() === total &&
      isDeepStrictEqual(large, least),
    text:
      `Rollout after all repairs: ${formatCount(changed())} shards cost the global tier ${large.commits} commits and ` +
      `${large.bytes} bytes. ${few} shards cost ${least.commits} commits and ${least.bytes} bytes.`,
  }
}

async function failedShards({ api, call }: RolloutWorld): Promise<Map<string, string>> {
  const named = new Map<string, string>()
  for (let pageToken: string | undefined; pageToken !== '';) {
    const page = await api.listRolloutRanges(
      { ...NAMED, state: 'failed', pageSize: 100, pageToken: pageToken ?? '' },
      call,
    )
    for (const { shardId, error } of page.ranges.flatMap(({ failures }) => failures)) named.set(shardId, error)
    pageToken = page.nextPageToken
  }
  return named
}

/** Rolls out the first version. Counts the commits of its job, and what it leaves in the global tier. */
async function costOf(world: RolloutWorld): Promise<{ commits: number; bytes: number }> {
  const { view } = world
  const version = await storeVersion(world, NO_VERSION)
  let commits = 0
  const unsubscribe = view.mirror.subscribe(({ changes }) => void (commits += changes.length > 0 ? 1 : 0))
  await startRollout(world, version, {}, { operation: 'mended' })
  await untilStill(world)
  unsubscribe()
  return { commits, bytes: [...view.mirror.list(SUBJECT_PREFIX)].reduce((sum, { value }) => sum + value.length, 0) }
}
