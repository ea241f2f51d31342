import type { RangeLoad } from '@meridian/global'
import { withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { GlobalRowsPosition } from '@meridian/protocol'
import { isMeridianError, rangeIsOpen } from '@meridian/topology'
import type { Generation, InPool, RangeDescriptor, RangeId, RegionId, ShardId } from '@meridian/topology'
import { finishedCopies } from '../finished-copies.ts'
import { beginsTurn, giveWay } from '../in-turns.ts'
import type { RegionSight } from '../region-sights.ts'
import { conditionsOf, NOT_ASKED } from './copy-troubles.ts'
import type { Condition, Trouble } from './copy-troubles.ts'
import { freshnessAfter } from './standby-lag.ts'
import type { Freshness } from './standby-lag.ts'

/** Pause between two rounds, ms. */
const ROUND_EVERY_MS = 5000
/**
 * The pause for each node that a round has asked, ms, if the ranges need several rounds and nothing is urgent. Each such round asks
 * other nodes, so each question may need a handshake.
 */
const NODE_MS = 200
/**
 * Most shards that one round asks about, for any size of the fleet, and as many again of copies that are not finished. The next
 * round continues after them.
 */
const ROUND_SHARDS_MAX = 2048
/** Most shards of named pools that are asked about at once, when a takeover or a person needs to know all. */
const POOLED_SHARDS_MAX = 32_768
/** If a round leaves out ranges of named pools, the next one begins so soon after a region is late, ms. */
const LATE_EVERY_MS = 500
/** Most shards in one request. */
const ASK_SHARDS_MAX = 512
/** Time limit for one node's answer, ms. */
const ASK_MS_MAX = 2000
/** Added for each request that the node has to answer before, ms. */
const PART_MS = 200
/** Older results are not reported, ms. */
const LOAD_AGE_MS_MAX = 120_000

/** Where the leaders and copies of a range are, as addresses that can be asked. */
export interface RangePlaces {
  readonly generation: Generation
  readonly shards: readonly ShardPlaces[]
  /** The range is in a named pool. Its indexes only order: their differences are no numbers of writes. */
  readonly isPooled?: boolean
}

export interface ShardPlaces {
  readonly shardId: ShardId
  /** Undefined if there is no leader, or if its address is not known. */
  readonly leader: string | undefined
  /** Addresses of each standby region's replicas; undefined: not known. */
  readonly standbys: ReadonlyMap<RegionId, readonly (string | undefined)[]>
}

/** How far the log of one replica goes. */
export interface LogPosition {
  readonly shardId: string
  readonly lastIndex: bigint
  readonly lastToken?: { readonly generation: bigint } | undefined
  readonly commitIndex: bigint
  readonly installing?: boolean
  readonly behindMs?: number | undefined
  readonly synchronous?: boolean | undefined
  readonly steady?: boolean | undefined
  readonly ownerForced?: string | undefined
  readonly globalRows?: GlobalRowsPosition | undefined
  readonly obstacle?: string | undefined
}

/** Positions by address, then by shard. A node that did not answer is missing. */
export type Heard = ReadonlyMap<string, ReadonlyMap<string, LogPosition>>

export interface RangeLoadsOptions {
  /** After a change, it returns another list. */
  readonly ranges: () => readonly RangeDescriptor[]
  readonly places: (range: RangeDescriptor) => RangePlaces | undefined
  readonly ask: (address: string, shards: readonly ShardId[], signal: AbortSignal) => Promise<readonly LogPosition[]>
  /** Replaces `ask` for ranges of named pools. Those have few nodes, so each round asks the same ones. */
  readonly poll?: RangeLoadsOptions['ask']
  /** Regions whose ranges may be taken over soon. */
  readonly lateRegions?: () => readonly RegionId[]
  readonly clock: Clock
  /** Absent: no `freshness` is known. */
  readonly wallMs?: () => number
  readonly log: Logger
}

interface Sample extends RangeLoad {
  readonly atMs: number
  readonly generation: Generation
  /** Commit index of each shard whose leader answered. */
  readonly commits: ReadonlyMap<ShardId, bigint>
}

/**
 * How much is written to each range, and how far its copies lag. Nodes are asked about their logs in the background.
 * Each round asks about a limited number of shards, for any size of the fleet. The results are used for ordering, for
 * the choice of a standby, and shown to people.
 */
export class RangeLoads {
  readonly #options: RangeLoadsOptions
  readonly #samples = new Map<RangeId, Sample>()
  /** Of each range, whether the copies of the standby regions that were asked are finished. */
  readonly #finished = new Map<RangeId, Map<RegionId, boolean>>()
  readonly #freshness = new Map<RangeId, Freshness>()
  readonly #conditions = new Map<RangeId, ReadonlyMap<RegionId, Condition>>()
  /** The ranges of the previous round. */
  #seen: Readonly<Record<'all' | 'open', readonly RangeDescriptor[]>> | undefined
  /** The last range of the previous round. The next round starts after it. */
  #cursor: RangeId | undefined
  #unfinishedCursor: RangeId | undefined
  /** The owners of the ranges of named pools that the previous round left out. */
  #unasked: ReadonlySet<RegionId> = new Set()
  #pauseMs = ROUND_EVERY_MS

  constructor(options: RangeLoadsOptions) {
    this.#options = options
  }

  load(range: RangeId): RangeLoad | undefined {
    const sample = this.#samples.get(range)
    if (sample === undefined || this.#options.clock.nowMs() - sample.atMs > LOAD_AGE_MS_MAX) return undefined
    return sample
  }

  /**
   * Whether the region would lack more than the last writes if it took the range over: it is still getting a copy, or it became
   * a standby after the last round. If this server has not asked about the range at all, true only in a named pool.
   */
  isUnfinished(range: RangeId, region: RegionId, { pool }: InPool = {}): boolean {
    const finished = this.#finished.get(range)
    return finished === undefined ? pool !== undefined : finished.get(region) !== true
  }

  /** Up to when the standbys have the writes of a range of a named pool. */
  freshness(range: RangeId): Freshness | undefined {
    return this.#freshness.get(range)
  }

  isSynchronous({ rangeId, generation }: RangeDescriptor, region: RegionId): boolean {
    const known = this.#freshness.get(rangeId)
    return known?.generation === generation && known.copies.get(region)?.synchronous === true
  }

  /** For a region that has an open range of a named pool. Undefined: its nodes have answered, and name no obstacle. */
  trouble(range: RangeId, region: RegionId): Trouble | undefined {
    const condition = this.#conditions.get(range)?.get(region) ?? NOT_ASKED
    return condition === 'works' ? undefined : condition
  }

  /** Renews `trouble` and `freshness` of these ranges. */
  async refresh(ranges: readonly RangeDescriptor[], signal: AbortSignal): Promise<void> {
    const { places, wallMs } = this.#options
    const pooled = ranges.filter((range) => range.pool !== undefined && rangeIsOpen(range))
    const chosen = await placesWithin(pooled, places, POOLED_SHARDS_MAX)
    const askedWallMs = wallMs?.()
    const heard = await this.#hear([...chosen.values()], signal)
    if (!signal.aborted) for (const [range, at] of chosen) this.#notePooled(range, at, heard, askedWallMs)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, lateRegions } = this.#options
    while (!signal.aborted) {
      await this.round(signal)
      const stepMs = this.#unasked.size > 0 ? LATE_EVERY_MS : ROUND_EVERY_MS
      for (let pausedMs = stepMs; ; pausedMs += stepMs) {
        await clock.sleep(stepMs, signal).catch(() => {})
        const late = lateRegions?.() ?? []
        if (late.some((region) => this.#unasked.has(region))) break
        if (pausedMs >= (late.length > 0 ? ROUND_EVERY_MS : this.#pauseMs)) break
      }
    }
  }

  /** Asks about the shards of the next ranges. */
  async round(signal: AbortSignal): Promise<void> {
    const { clock, wallMs, ranges, places, lateRegions } = this.#options
    const all = ranges()
    const hasChanged = all !== this.#seen?.all
    const open = (hasChanged ? undefined : this.#seen?.open) ?? all.filter(rangeIsOpen)
    const next = await placesWithin(after(open, this.#cursor), places)
    this.#cursor = [...next.keys()].at(-1)?.rangeId ?? this.#cursor
    // A takeover may be waiting for these.
    const unfinished = after(open, this.#unfinishedCursor).filter(
      (range) => !next.has(range) && range.standbys.some((region) => this.isUnfinished(range.rangeId, region, range)),
    )
    const urgent = await placesWithin(unfinished, places)
    this.#unfinishedCursor = [...urgent.keys()].at(-1)?.rangeId
    // Otherwise the lag of a standby would count from a round long before the owner's last write, or not be known at all.
    const late = new Set(lateRegions?.())
    const rest = open.filter((range) => range.pool !== undefined && !next.has(range) && !urgent.has(range))
    const due = rest.filter(
      ({ rangeId, owner, generation }) => late.has(owner) || this.#freshness.get(rangeId)?.generation !== generation,
    )
    this.#unasked = new Set(rest.map(({ owner }) => owner)).difference(late)
    const chosen = new Map([...next, ...urgent, ...(await placesWithin(due, places, POOLED_SHARDS_MAX))])
    const isCalm = next.size < open.length && unfinished.length === 0 && open.every(({ pool }) => pool === undefined)
    this.#pauseMs = Math.max(ROUND_EVERY_MS, isCalm ? NODE_MS * asked([...next.values()]).size : 0)
    const askedWallMs = wallMs?.()
    const heard = await this.#hear([...chosen.values()], signal)
    if (signal.aborted) return
    if (hasChanged) this.#keepOnly(open)
    this.#seen = { all, open }
    const polled = [...chosen]
    for (const [done, [range, at]] of polled.entries()) {
      if (beginsTurn(done)) await giveWay(polled)
      const before = this.#samples.get(range.rangeId)
      const finished = finishedCopies(at, heard, this.#finished.get(range.rangeId), before?.commits)
      // The owner keeps its data when it becomes a standby.
      this.#finished.set(range.rangeId, finished.set(range.owner, true))
      if (at.isPooled === true) this.#notePooled(range, at, heard, askedWallMs)
      const sample = sampleOf(at, heard, clock.nowMs(), before)
      if (sample !== undefined) this.#samples.set(range.rangeId, sample)
    }
  }

  #notePooled({ rangeId, owner }: RangeDescriptor, at: RangePlaces, heard: Heard, askedWallMs?: number): void {
    const before = this.#freshness.get(rangeId)
    // A round and a refresh may overtake each other.
    if (before !== undefined && before.generation > at.generation) return
    this.#conditions.set(rangeId, conditionsOf(owner, at, heard))
    if (askedWallMs !== undefined) this.#freshness.set(rangeId, freshnessAfter(before, at, heard, askedWallMs))
  }

  #keepOnly(open: readonly RangeDescriptor[]): void {
    const known = new Set(open.map(({ rangeId }) => rangeId))
    for (const byRange of [this.#samples, this.#freshness, this.#conditions, this.#finished])
      for (const id of byRange.keys()) if (!known.has(id)) byRange.delete(id)
    // A region that has left the range begins anew if it comes back.
    for (const { rangeId, owner, standbys } of open) {
      const finished = this.#finished.get(rangeId)
      for (const region of finished?.keys() ?? [])
        if (region !== owner && !standbys.includes(region)) finished?.delete(region)
    }
  }

  async #hear(places: readonly RangePlaces[], signal: AbortSignal): Promise<Heard> {
    const { clock, poll, log } = this.#options
    const ask = poll !== undefined && places.every(({ isPooled }) => isPooled === true) ? poll : this.#options.ask
    const heard = new Map<string, Map<string, LogPosition>>()
    const questions = [...asked(places)].map(async ([address, shards]) => {
      const told = new Map<string, LogPosition>()
      try {
        // All at once: the time until the last answer counts as lag.
        const parts = Array.from({ length: Math.ceil(shards.length / ASK_SHARDS_MAX) }, (_, at) => {
          const part = shards.slice(at * ASK_SHARDS_MAX, (at + 1) * ASK_SHARDS_MAX)
          return withTimeLimit(clock, ASK_MS_MAX + at * PART_MS, (late) => ask(address, part, late), signal)
        })
        for (const position of (await Promise.all(parts)).flat()) told.set(position.shardId, position)
        heard.set(address, told)
      } catch (error) {
        if (signal.aborted) return
        if (!isMeridianError(error)) throw error
        log.debug({ err: error, address }, 'positions not reported')
      }
    })
    await Promise.all(questions)
    return heard
  }
}

/** All ranges, beginning after the one with this id. */
function after(ranges: readonly RangeDescriptor[], id: RangeId | undefined): RangeDescriptor[] {
  const from = ranges.findIndex(({ rangeId }) => rangeId === id) + 1
  return [...ranges.slice(from), ...ranges.slice(0, from)]
}

/** The first of these ranges that fit into a round. */
async function placesWithin(
  ranges: readonly RangeDescriptor[],
  places: RangeLoadsOptions['places'],
  shardsMax = ROUND_SHARDS_MAX,
): Promise<Map<RangeDescriptor, RangePlaces>> {
  const chosen = new Map<RangeDescriptor, RangePlaces>()
  let shards = 0
  for (const [done, range] of ranges.entries()) {
    if (beginsTurn(done)) await giveWay(ranges)
    const at = places(range)
    if (at === undefined) continue
    if (shards > 0 && shards + at.shards.length > shardsMax) break
    shards += at.shards.length
    chosen.set(range, at)
  }
  return chosen
}

/** The shards to ask each address about. */
function asked(places: readonly RangePlaces[]): ReadonlyMap<string, readonly ShardId[]> {
  const shardsOf = new Map<string, Set<ShardId>>()
  const ask = (address: string | undefined, shard: ShardId): void => {
    if (address === undefined) return
    const shards = shardsOf.get(address) ?? new Set()
    shardsOf.set(address, shards.add(shard))
  }
  for (const { shards } of places) {
    for (const { shardId, leader, standbys } of shards) {
      ask(leader, shardId)
      for (const replicas of standbys.values()) for (const replica of replicas) ask(replica, shardId)
    }
  }
  return new Map([...shardsOf].map(([address, shards]) => [address, [...shards]]))
}

/** Undefined if no leader answered. */
export function sampleOf(
  { generation, shards, isPooled }: RangePlaces,
  heard: Heard,
  atMs: number,
  before: Sample | undefined,
): Sample | undefined {
  const commits = new Map<ShardId, bigint>()
  for (const { shardId, leader } of shards) {
    const told = leader === undefined ? undefined : heard.get(leader)?.get(shardId)
    if (told !== undefined) commits.set(shardId, told.commitIndex)
  }
  if (commits.size === 0) return undefined
  if (isPooled === true) return { atMs, generation, commits, lagEntries: new Map(), writesPerS: 0 }
  const regions = new Set(shards.flatMap(({ standbys }) => [...standbys.keys()]))
  const lagEntries = new Map<RegionId, bigint>()
  for (const region of regions) {
    const lag = lagOf(region, shards, commits, heard)
    if (lag !== undefined) lagEntries.set(region, lag)
  }
  const writesPerS = before?.generation === generation ? rateOf(before, commits, atMs) : undefined
  return { atMs, generation, commits, lagEntries, writesPerS: writesPerS ?? before?.writesPerS ?? 0 }
}

function rateOf(before: Sample, commits: ReadonlyMap<ShardId, bigint>, atMs: number): number | undefined {
  const seconds = (atMs - before.atMs) / 1000
  if (seconds <= 0) return undefined
  let entries = 0
  for (const [shard, commit] of commits) {
    const old = before.commits.get(shard)
    if (old !== undefined && commit > old) entries += Number(commit - old)
  }
  return entries / seconds
}

/**
 * Entries that a quorum of the region's replicas lacks, over all shards. Undefined if too few nodes of a shard
 * answered.
 */
function lagOf(
  region: RegionId,
  shards: readonly ShardPlaces[],
  commits: ReadonlyMap<ShardId, bigint>,
  heard: Heard,
): bigint | undefined {
  let lag = 0n
  for (const { shardId, standbys } of shards) {
    const commit = commits.get(shardId)
    const replicas = standbys.get(region) ?? []
    const held = replicas
      .flatMap((address) => {
        const told = address === undefined ? undefined : heard.get(address)?.get(shardId)
        return told === undefined ? [] : [told.lastIndex]
      })
      .toSorted((a, b) => Number(b - a))
    const quorum = held[Math.floor(replicas.length / 2)]
    if (commit === undefined || quorum === undefined) return undefined
    if (commit > quorum) lag += commit - quorum
  }
  return lag
}

/** Finds the places of a range in the pages of its generation. */
export function placesIn(
  sightOf: (region: RegionId) => RegionSight,
): (range: RangeDescriptor) => RangePlaces | undefined {
  return ({ rangeId, generation, owner, standbys, pool }) => {
    const home = sightOf(owner)
    const own = home.page(rangeId)
    const copies = standbys.flatMap((region) => {
      const sight = sightOf(region)
      const copy = sight.page(rangeId)
      if (copy?.role !== 'standby' || copy.generation !== generation) return []
      return [{ region, sight, copy, replicas: new Map(copy.shards.map((shard) => [shard.shardId, shard.replicas])) }]
    })
    // The owner may be lost before it has written its page.
    const page = own?.role === 'owner' && own.generation === generation ? own : copies[0]?.copy
    if (page === undefined) return undefined
    return {
      generation,
      ...(pool !== undefined && { isPooled: true }),
      shards: page.shards.map((shard) => ({
        shardId: shard.shardId,
        leader: shard.status === 'assigned' ? home.addressOf(shard.leader) : undefined,
        standbys: new Map(
          copies.map(({ region, sight, replicas }) => [
            region,
            (replicas.get(shard.shardId) ?? []).map((node) => sight.addressOf(node)),
          ]),
        ),
      })),
    }
  }
}
