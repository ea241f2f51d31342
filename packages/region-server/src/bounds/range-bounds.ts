import { decodeRegionLease, isRunning } from '@meridian/global'
import type { GlobalView, OwnershipService } from '@meridian/global'
import { pollUntil } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { ChannelPool } from '@meridian/rpc'
import {
  formatKey,
  getOrInsert,
  homeRangeEnd,
  inability,
  isHomeOnly,
  isLostRange,
  isMeridianError,
  mayVanish,
  MeridianError,
  operationId,
  poolCan,
  rangeIsOpen,
  regionLeaseKey,
  tenantTypeOf,
} from '@meridian/topology'
import type {
  InPool,
  Key,
  KeyspaceName,
  NodeRecord,
  OperationId,
  OwnershipCommand,
  RangeDescriptor,
  RegionId,
} from '@meridian/topology'
import { askLogPositions } from '../nodes/node-positions.ts'
import { currentPage } from '../region-sights.ts'
import type { RegionSight } from '../region-sights.ts'
import { awaitServed } from './await-served.ts'
import { cutBatches, joinBatches } from './batches.ts'
import type { Bound } from './batches.ts'
import { joinObstacles } from './join-obstacles.ts'

const JOIN_EVERY_MS = 2000
/** While no unneeded bound can vanish, the pause doubles up to this, ms. */
const JOIN_EVERY_MS_MAX = 16_000
/** Their shards fit into one question to a node. */
const BOUNDS_ASKED_MAX = 2048
/** One node may lead them all. */
const KEYSPACE_RANGES_MAX = 32_768
/** Commits at a time. Each cuts other ranges. A region's lease is confirmed only after its server has applied them. */
const CUTS_MAX = 3
/** If the owners serve the ranges of one pass within this time, the next pass has one more commit. Otherwise it has one, after a rest. */
const QUICK_MS = 1000
/** A cut or a join at more keys waits for the owners after each pass. */
const UNPACED_KEYS_MAX = 32
/** A move of tenants cuts the global rows off before it begins. After any other change, this waits for the operator's next step, ms. */
const SHARED_HOME_MS = 30_000
const HOME_RANGE = operationId('home-range')
const PAGES_WAIT = { everyMs: 50, limitMs: 10_000 }

interface RangeBoundsOptions {
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'mutate' | 'catchUp'>
  readonly sightOf: (region: RegionId) => RegionSight
  readonly nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined
  readonly pool: ChannelPool
  readonly clock: Clock
  readonly random: () => number
  readonly log: Logger
}

/** Cuts and joins ranges whose nodes have the ability `relabel`. A server of any region may do it. */
export class RangeBounds {
  readonly #options: RangeBoundsOptions
  /** By keyspace: since when its global rows have lacked the range of their own that they need. */
  readonly #sharedSinceMs = new Map<KeyspaceName, number>()

  constructor(options: RangeBoundsOptions) {
    this.#options = options
  }

  /** The nodes of all regions count, because the range may move to any of them. */
  canRelabel(range: InPool): boolean {
    return range.pool !== undefined && poolCan(this.#allNodes(), range, 'relabel')
  }

  #allNodes(): NodeRecord[] {
    const { globalView, nodesOf } = this.#options
    return [...globalView.regions.keys()].flatMap((region) => [...(nodesOf(region) ?? [])])
  }

  /** @throws MeridianError KEYSPACE_UNKNOWN, INVALID_ARGUMENT, TOO_MANY_SHARDS */
  checkCanCut(keyspace: KeyspaceName, keys: readonly Key[] = []): void {
    const { ranges } = this.#options.globalView
    const [range] = ranges.list(keyspace)
    if (range === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
    if (!this.canRelabel(range)) throw inability(range, 'relabel')
    const added = new Set(keys.filter((key) => ranges.get(keyspace, key) === undefined)).size
    const count = ranges.list(keyspace).length + added
    if (added > 0 && count > KEYSPACE_RANGES_MAX)
      throw new MeridianError(
        'TOO_MANY_SHARDS',
        `${keyspace} would have ${count} ranges of at most ${KEYSPACE_RANGES_MAX}: place fewer single tenants, or transfer whole ranges`,
      )
  }

  /**
   * Makes a range start at each key, until the job ends. Its record must be committed before. It is safe to call this again.
   *
   * @throws MeridianError of `checkCanCut` and `mutate`; RANGE_BUSY after all other ranges were cut
   */
  async cut(keyspace: KeyspaceName, keys: readonly Key[], job: OperationId, signal: AbortSignal): Promise<void> {
    const { globalView, ownership, sightOf, clock } = this.#options
    await ownership.catchUp(signal)
    const sorted = [...new Set(keys)].toSorted()
    const holdersOf = (at: readonly Key[]) => at.flatMap((key) => globalView.ranges.find(keyspace, key) ?? [])
    for (let isFirst = true, commits = 1; ; isFirst = false) {
      this.checkCanCut(keyspace, sorted)
      const { wanted, obstacle } = this.#lacking(keyspace, sorted, job)
      if (wanted.size === 0 && obstacle !== undefined)
        throw new MeridianError('RANGE_BUSY', `${obstacle}; try again later`)
      if (wanted.size === 0) break
      // The first commit takes the range ids for all. Then the others do not refuse each other.
      const batches = cutBatches(wanted).slice(0, commits)
      const [points, lacking] = [batches.flat(), [...wanted.values()].flat().length]
      const cuts = batches.map((at) => {
        const later = isFirst ? lacking - at.length : 0
        return this.#mutate({ kind: 'cut', keyspace, at, job, later, ended: this.#ended(holdersOf(at)) }, signal)
      })
      // A failure must not leave others running.
      await Promise.allSettled(cuts)
      await Promise.all(cuts)
      if (sorted.length <= UNPACED_KEYS_MAX) continue
      const committedMs = clock.nowMs()
      await awaitServed(this.#options, () => holdersOf(points), signal)
      const lateMs = clock.nowMs() - committedMs - QUICK_MS
      if (lateMs > 0) await clock.sleep(lateMs, signal)
      // The first pass may have only a few points, and then says nothing about the owner's speed.
      commits = !isFirst && lateMs <= 0 ? Math.min(CUTS_MAX, commits + 1) : 1
    }
    const hasPage = (range: RangeDescriptor) =>
      !rangeIsOpen(range) || currentPage(sightOf(range.owner), range) !== undefined
    await pollUntil(() => holdersOf(sorted).every(hasPage), Boolean, { clock, signal, ...PAGES_WAIT })
  }

  /** Removes a bound, whoever made it. @returns the range afterwards, except in a dry run @throws MeridianError NOT_SERVING, which may pass */
  async join(bound: Bound, dryRun: boolean, signal: AbortSignal): Promise<RangeDescriptor | undefined> {
    const { keyspace } = bound.right
    this.checkCanCut(keyspace)
    const [obstacle] = await this.#obstacles([bound], signal)
    if (obstacle !== undefined) throw new MeridianError('NOT_SERVING', `${obstacle}: see meridian status`)
    return dryRun ? undefined : this.#mutate(joinOf(keyspace, [bound]), signal)
  }

  /** Removes the bounds that nobody needs any more, and makes the one that global rows need, until `signal` aborts. */
  async keepJoining(signal: AbortSignal): Promise<void> {
    const { globalView, clock } = this.#options
    for (let pauseMs = JOIN_EVERY_MS; ;) {
      await clock.sleep(pauseMs, signal)
      let [found, joined] = [0, 0]
      for (const keyspace of globalView.isRestoring ? [] : globalView.ranges.keyspaces()) {
        await this.#separateHome(keyspace, signal)
        const bounds = this.#unneeded(keyspace)
        found += bounds.length
        // The bound between two questions is left out: its left range changes.
        for (let at = 0; at < bounds.length; at += BOUNDS_ASKED_MAX + 1)
          joined += await this.#joinReady(keyspace, bounds.slice(at, at + BOUNDS_ASKED_MAX), signal)
      }
      pauseMs = found > 0 && joined === 0 ? Math.min(JOIN_EVERY_MS_MAX, 2 * pauseMs) : JOIN_EVERY_MS
    }
  }

  /** Whether another region could take the global rows over, which needs a range of their own. */
  #needsHomeRange(keyspace: KeyspaceName): boolean {
    const { globalView } = this.#options
    const ranges = globalView.ranges.list(keyspace)
    return globalView.readers(keyspace) !== undefined && ranges.some(({ owner }) => owner !== ranges[0]?.owner)
  }

  /** Cuts the global rows off in a keyspace that has got its second owner by an upgrade, a takeover or the transfer of a range. */
  async #separateHome(keyspace: KeyspaceName, signal: AbortSignal): Promise<void> {
    const { globalView, clock, log } = this.#options
    const [first] = globalView.ranges.list(keyspace)
    const type = first && !isHomeOnly(first) && this.#needsHomeRange(keyspace) && tenantTypeOf(this.#allNodes(), first)
    if (!type) return void this.#sharedSinceMs.delete(keyspace)
    if (clock.nowMs() - getOrInsert(this.#sharedSinceMs, keyspace, () => clock.nowMs()) < SHARED_HOME_MS) return
    await this.cut(keyspace, [homeRangeEnd(type)], HOME_RANGE, signal).catch((error: unknown) => {
      if (!isMeridianError(error) || signal.aborted) throw error
      log.info({ err: error, keyspace }, 'the global rows have no range of their own yet')
    })
  }

  /** The keys that are no bounds of the job yet, and why some of them cannot become one now. */
  #lacking(keyspace: KeyspaceName, keys: readonly Key[], job: OperationId) {
    const wanted = new Map<RangeDescriptor, Key[]>()
    const unrest = this.#unrest()
    let obstacle: string | undefined
    for (const key of keys) {
      const range = this.#options.globalView.ranges.find(keyspace, key)
      if (range === undefined)
        throw new MeridianError('RANGE_UNKNOWN', `no range has ${keyspace}/${formatKey(key)}: see meridian status`)
      if (range.start === key && range.cutFor?.includes(job) !== false) continue
      const why = range.start === key ? undefined : unrest(range)
      if (why === undefined) getOrInsert(wanted, range, () => []).push(key)
      obstacle ??= why
    }
    return { wanted, obstacle }
  }

  /** Why a range must keep its generation now. A new one would delay its takeover, or hide that it is lost. */
  #unrest(): (range: RangeDescriptor) => string | undefined {
    const { globalView } = this.#options
    const live = new Map<RegionId, boolean>()
    const isLive = (region: RegionId): boolean => {
      const stored = globalView.record(regionLeaseKey(region))
      return stored !== undefined && decodeRegionLease(stored.value).status === 'live'
    }
    return (range) => {
      const { rangeId, status, owner } = range
      if (status === 'vacant') return undefined
      if (status !== 'active') return `range ${rangeId} is ${status} for ${range.operation}`
      if (isLostRange(globalView.regionStores.get(owner), range))
        return `range ${rangeId} was lost with the store of ${owner}`
      return getOrInsert(live, owner, isLive) ? undefined : `${owner}, the owner of range ${rangeId}, has no lease`
    }
  }

  #unneeded(keyspace: KeyspaceName): Bound[] {
    const { ranges } = this.#options.globalView
    const all = ranges.list(keyspace)
    const bounds: Bound[] = []
    if (!this.canRelabel(all[0] ?? {})) return bounds
    let left: RangeDescriptor | undefined
    for (const right of all) {
      if (
        left?.end === right.start &&
        mayVanish(left, right, this.#hasEnded) &&
        !(isHomeOnly(left) && this.#needsHomeRange(keyspace))
      )
        bounds.push({ key: right.start, left, right })
      left = right
    }
    return bounds
  }

  /** @returns how many bounds have vanished */
  async #joinReady(keyspace: KeyspaceName, bounds: readonly Bound[], signal: AbortSignal): Promise<number> {
    const obstacles = await this.#obstacles(bounds, signal)
    let joined = 0
    for (const batch of joinBatches(bounds.filter((_, at) => obstacles[at] === undefined))) {
      try {
        await this.#mutate({ ...joinOf(keyspace, batch), ended: this.#ended(batch.map(({ right }) => right)) }, signal)
        joined += batch.length
        const holders = () => batch.flatMap(({ key }) => this.#options.globalView.ranges.find(keyspace, key) ?? [])
        if (batch.length > UNPACED_KEYS_MAX) await awaitServed(this.#options, holders, signal)
      } catch (error) {
        if (!isMeridianError(error) || signal.aborted) throw error
        this.#options.log.info({ err: error, keyspace }, 'ranges not merged yet')
      }
    }
    return joined
  }

  async #obstacles(bounds: readonly Bound[], signal: AbortSignal): Promise<(string | undefined)[]> {
    const { sightOf, pool } = this.#options
    const told = await joinObstacles(bounds, sightOf, (address, shards) =>
      askLogPositions(pool, address, shards, signal),
    )
    const unrest = this.#unrest()
    return bounds.map(({ left, right }, at) => unrest(left) ?? unrest(right) ?? told[at])
  }

  readonly #hasEnded = (job: OperationId): boolean => !isRunning(this.#options.globalView.jobs.get(job))

  #ended(ranges: readonly RangeDescriptor[]): OperationId[] {
    return [...new Set(ranges.flatMap(({ cutFor = [] }) => cutFor))].filter(this.#hasEnded)
  }

  /** @returns the first range that changed, once the view shows it */
  async #mutate(command: OwnershipCommand, signal: AbortSignal): Promise<RangeDescriptor | undefined> {
    const { ownership, globalView, random } = this.#options
    const operation = operationId(
      `${command.kind}.${globalView.revision}.${Math.floor(random() * 2 ** 48).toString(16)}`,
    )
    const { ranges, revision } = await ownership.mutate(operation, command, signal)
    await globalView.mirror.waitFor(revision, signal)
    return ranges[0]
  }
}

/** What the nodes have told holds only for these generations. */
function joinOf(keyspace: KeyspaceName, bounds: readonly Bound[]) {
  const ranges = new Set(bounds.flatMap(({ left, right }) => [left, right]))
  const expected = Array.from(ranges, ({ start, generation }) => ({ start, generation }))
  return { kind: 'join', keyspace, at: bounds.map(({ key }) => key), expected } as const
}
