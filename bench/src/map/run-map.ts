import { setImmediate as turn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { StreamView } from '@meridian/feed'
import type { Snapshot, SnapshotSource } from '@meridian/feed'
import { MemoryBus } from '@meridian/feed/memory'
import { silentLogger, systemClock } from '@meridian/loop'
import { PackedRoute, RouteMap, Router } from '@meridian/router'
import {
  decodePage,
  EMPTY_KEY,
  encodePage,
  epoch,
  GLOBAL_STREAM,
  incarnation,
  lastAtOrBelow,
  pageKey,
  rangeId,
  regionStream,
  revision,
} from '@meridian/topology'
import type { Key, StreamId } from '@meridian/topology'
import protobuf from 'protobufjs'
import btree from 'sorted-btree'
import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { hashedKey, KEYSPACE, mapSample, REGION, tenantKey } from './map-sample.ts'
import type { MapSample } from './map-sample.ts'

export interface MapBenchOptions {
  readonly shards: number
  readonly rounds: number
  readonly progress: (text: string) => void
}

/** What the peers hold for each shard: the object that `JSON.parse` makes. */
interface ShardObject {
  readonly start: Key
  readonly leader: string
}

/** A page as plain protobuf. */
const PAGE = protobuf
  .parse(
    `syntax = "proto3";
    message Shard { string shard_id = 1; string start = 2; uint32 epoch = 3; repeated string replicas = 4; string leader = 5; uint32 leader_node_epoch = 6; }
    message Page { uint32 range_id = 1; uint32 generation = 2; repeated Shard shards = 3; }`,
  )
  .root.lookupType('Page')

/** Pages that change, one after the other, in one round. */
const CHANGES = 200

/** A guard without goals: its ratios show if the map gets worse. Runs of the two sides alternate in one process. Each figure is the median of its runs. */
export async function runMap({ shards, rounds, progress }: MapBenchOptions): Promise<readonly SpeedLine[]> {
  progress(`making ${shards} shards`)
  const sample = mapSample(shards, tenantKey)

  progress('memory')
  const map = held(() => warmMapOf(sample, copied(sample.region)))
  const array = held(() => shardsOf(sample))
  const bytes = [map.bytes / shards, array.bytes / shards] as const

  progress('look-ups')
  const long = lookups(sample, map.value, array.value, rounds)
  const hashed = mapSample(shards, hashedKey)
  const short = lookups(hashed, warmMapOf(hashed, hashed.region), shardsOf(hashed), rounds)

  progress('snapshots')
  const messages = sample.json.map((text) => PAGE.encode(JSON.parse(Buffer.from(text).toString())).finish())
  const [mapMs, warmMs, jsonMs, protobufMs] = medians(rounds, [
    () => tookUs(() => mapOf(sample, sample.region)) / 1000,
    () => tookUs(() => warmMapOf(sample, sample.region)) / 1000,
    () => tookUs(() => shardsOf(sample)) / 1000,
    () => tookUs(() => messages.map((message) => PAGE.decode(message))) / 1000,
  ])

  const turnsMs: number[] = []
  for (let round = 0; round < rounds; round += 1) turnsMs.push(await longestTurnMs(sample))

  progress('changes')
  const [changeUs, jsonUs] = medians(rounds, changes(map.value, sample))
  const routes = (keys: string, { routeNs, treeNs, arrayNs, readNs }: typeof long) => [
    speedLine(`route and its token, ${keys}`, 'ns', routeNs, undefined, ['sorted array', arrayNs]),
    speedLine(`route and its token, ${keys}`, 'ns', routeNs, undefined, ['sorted-btree', treeNs]),
    speedLine(`route and its token, ${keys}`, 'ns', routeNs, undefined, ['floor, one read of memory', readNs]),
  ]
  return [
    ...routes('8-byte hashes', short),
    ...routes('33-byte keys', long),
    speedLine('memory per shard', 'bytes', bytes[0], undefined, ['array of objects', bytes[1]]),
    speedLine('snapshot to first answer', 'ms', mapMs, undefined, ['JSON', jsonMs]),
    speedLine('snapshot to first answer', 'ms', mapMs, undefined, ['protobufjs', protobufMs]),
    speedLine('snapshot to an answer in each page', 'ms', warmMs, undefined, ['JSON', jsonMs]),
    speedLine('longest stop for a snapshot', 'ms', distributionOf(turnsMs).p50, undefined, ['JSON', jsonMs]),
    speedLine('one page changed', 'µs', changeUs, undefined, ['JSON', jsonUs]),
  ]
}

/** Look-ups of the same keys in the router's map, in a tree and in a sorted array. */
function lookups(sample: MapSample, map: RouteMap, array: readonly ShardObject[], rounds: number) {
  const tree = new btree.default<Key, ShardObject>(array.map((shard) => [shard.start, shard]))
  const pair = tree.getPairOrNextLower(EMPTY_KEY)
  // As an application asks: for a plain object, and for the token, without which no node serves it.
  const route = (key: Key): number => {
    const found = map.route(KEYSPACE, key)
    return found.ok ? found.route.leader.length + Number(found.route.token.epoch) : 0
  }
  const table = new Int32Array(2 * sample.shards).fill(0)
  const [keyNs, readNs, routeNs, treeNs, arrayNs] = medians(rounds, [
    // The keys alone: a client has just made its key, so it need not wait for it.
    () => lookupNs(sample, (key) => key.charCodeAt(key.length - 1)),
    () => lookupNs(sample, (key) => table[placeOf(key) % table.length] ?? 0),
    () => lookupNs(sample, route),
    () => lookupNs(sample, (key) => tree.getPairOrNextLower(key, pair)?.[1].leader.length ?? 0),
    () => lookupNs(sample, (key) => array[lastAtOrBelow(array, key)]?.leader.length ?? 0),
  ])
  return {
    readNs: readNs - keyNs,
    routeNs: routeNs - keyNs,
    treeNs: treeNs - keyNs,
    arrayNs: arrayNs - keyNs,
  }
}

/** The map of a router that has this snapshot, and has answered in each page: the first look-up in a page costs most. */
function warmMapOf(sample: MapSample, region: ReadonlyMap<string, Uint8Array>): RouteMap {
  const map = mapOf(sample, region)
  for (const { start } of map.global.ranges.list(KEYSPACE)) {
    if (!map.route(KEYSPACE, start, new PackedRoute()).ok) throw new Error('assertion: a page has no route')
  }
  return map
}

/** The map of a router that has this snapshot, and has answered once. */
function mapOf(sample: MapSample, region: ReadonlyMap<string, Uint8Array>): RouteMap {
  const map = new RouteMap()
  map.global.reset(sample.global)
  map.region(REGION).reset(region)
  map.changed()
  if (!map.route(KEYSPACE, EMPTY_KEY).ok) throw new Error('assertion: the first page has no route')
  return map
}

/** The longest turn of the event loop while a router starts. */
async function longestTurnMs({ global, region }: MapSample): Promise<number> {
  const snapshotOf = (stream: StreamId): Snapshot => {
    const view = new StreamView(stream)
    const records = stream === GLOBAL_STREAM ? global : region
    view.apply(
      { incarnation: incarnation(1), revision: revision(1) },
      Array.from(records, ([key, value]) => ({ key, value })),
    )
    return view.snapshot()
  }
  const snapshots = new Map([GLOBAL_STREAM, regionStream(REGION)].map((stream) => [stream, snapshotOf(stream)]))
  const source: SnapshotSource = {
    fetch: (stream) => Promise.resolve(snapshots.get(stream) ?? snapshotOf(stream)),
  }
  let longestUs = 0
  const starting = new AbortController()
  await using router = new Router({
    bus: new MemoryBus(),
    source,
    clock: systemClock,
    log: silentLogger,
    random: Math.random,
  })
  const synced = router.synced(starting.signal).finally(() => starting.abort())
  while (!starting.signal.aborted) {
    const begunUs = threadUs()
    await turn()
    longestUs = Math.max(longestUs, threadUs() - begunUs)
  }
  await synced
  return longestUs / 1000
}

function shardsOf({ json }: MapSample): ShardObject[] {
  const all: ShardObject[] = []
  for (const text of json) {
    const page = JSON.parse(Buffer.from(text).toString()) as { readonly shards: readonly ShardObject[] }
    for (const shard of page.shards) all.push(shard)
  }
  return all
}

const copied = (records: ReadonlyMap<string, Uint8Array>): ReadonlyMap<string, Uint8Array> =>
  new Map([...records].map(([key, value]) => [key, Uint8Array.from(value)]))

/**
 * Each look-up waits for the answer of the one before it. The queries are random, and are read in their order in memory: otherwise
 * each look-up would first wait for its key.
 */
function lookupNs({ queries, shards }: MapSample, lookup: (key: Key) => number): number {
  // Always 0, but the compiler does not know it.
  const share = shards < 0 ? 1 : 0
  const us = tookUs(() => {
    let at = 0
    for (let left = queries.length; left > 0; left -= 1)
      at = (at + 1 + share * lookup(queries[at] ?? EMPTY_KEY)) % queries.length
    return at
  })
  return (us * 1000) / queries.length
}

/** A random number from the last bytes of a key. */
function placeOf(key: Key): number {
  let place = 0
  for (let at = key.length - 6; at < key.length; at += 1) place = Math.imul(place ^ key.charCodeAt(at), 0x9e3779b1)
  return place >>> 4
}

/** A shard of each of some pages gets a new epoch, and then is looked up. @returns tasks that return µs per page */
function changes(map: RouteMap, { region, json }: MapSample) {
  const step = Math.max(1, Math.floor(json.length / CHANGES))
  const pages = json.flatMap((text, at) => {
    const key = pageKey(rangeId(at + 1))
    const bytes = region.get(key)
    if (at % step !== 0 || bytes === undefined) return []
    const page = decodePage(bytes)
    const shards = page.shards.map((shard, place) =>
      place === 0 ? { ...shard, epoch: epoch(shard.epoch + 1n) } : shard,
    )
    return [{ key, start: page.start, text, versions: [encodePage({ ...page, shards }), bytes] as const }]
  })
  let round = 0
  return [
    () => {
      round += 1
      const changed = () => {
        for (const { key, start, versions } of pages) {
          map.region(REGION).put(key, versions[round % 2 === 1 ? 0 : 1])
          map.changed()
          map.route(KEYSPACE, start, new PackedRoute())
        }
      }
      return tookUs(changed) / pages.length
    },
    () => tookUs(() => pages.forEach(({ text }) => JSON.parse(Buffer.from(text).toString()))) / pages.length,
  ] as const
}

/** Runs the tasks in turn, `rounds` times. @returns the median result of each */
function medians<const T extends readonly (() => number)[]>(
  rounds: number,
  tasks: T,
): { readonly [K in keyof T]: number } {
  const results = tasks.map((): number[] => [])
  // The first round compiles the code, and does not count.
  for (let round = 0; round <= rounds; round += 1) {
    for (const [at, task] of tasks.entries()) {
      const result = task()
      if (round > 0) results[at]?.push(result)
    }
  }
  return results.map((each) => distributionOf(each).p50) as { readonly [K in keyof T]: number }
}

/** Time that this thread was at work: on a busy machine, other processes do not count. */
function threadUs(): number {
  // Linux brings the figure of a thread up to date only every few milliseconds, or when it is asked for that of the process.
  process.cpuUsage()
  const { user, system } = process.threadCpuUsage()
  return user + system
}

function tookUs(task: () => unknown): number {
  const begunUs = threadUs()
  task()
  return threadUs() - begunUs
}

/** What `make` returns, and the memory that it takes. */
function held<T>(make: () => T): { readonly value: T; readonly bytes: number } {
  const before = usedBytes()
  const value = make()
  return { value, bytes: usedBytes() - before }
}

function usedBytes(): number {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  collect()
  collect()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}
