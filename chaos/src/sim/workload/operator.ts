import type { MeridianClient, Mutated } from '@meridian/client'
import { GLOBAL_TIER, valueMark } from '@meridian/history'
import {
  encodeRange,
  isMeridianError,
  keyOfText,
  keyspaceName,
  operationId,
  rangeKey,
  regionId,
} from '@meridian/topology'
import type { OperationId, RangeDescriptor } from '@meridian/topology'
import { ERROR_TABLE } from '@meridian/protocol'
import type { Life } from '../kernel/process.ts'
import type { SimRandom } from '../kernel/random.ts'
import type { SimRecorder } from '../record/sim-recorder.ts'
import { boundsOf, KEYSPACE, keysOf } from '../cluster/plan.ts'
import type { Profile, RegionPlan } from '../cluster/plan.ts'

/** Ranges without data; they are split, merged and assigned all the time. */
const META = keyspaceName('meta')
const BOUNDS = ['b', 'd', 'f', 'h'] as const
const TIMEOUT_MS = 12_000
const SETUP_PAUSE_MS = 300
/** Mean pause between two changes of the number of replicas. */
const REPLICAS_PAUSE_MS = 10_000
const ABORT_SHARE = 0.4
/** Times for the abort of a transfer: from before the freeze until after the decision. */
const ABORT_MS_MAX = 3000
/** Sometimes the target is a region that has no copy of the range yet. */
const AFAR_SHARE = 0.15

/** An operation that was requested at `at` and has no answer. */
interface Unanswered {
  readonly at: number
  /** The caller has given up and will not learn the outcome. */
  isGivenUp: boolean
  /** Ranges in which a read showed the effect before the caller gave up. */
  readonly seen: RangeDescriptor[]
}

/** Shared by all operators. */
export type UnansweredOperations = Map<OperationId, Unanswered>

/** Prepares the cluster and then changes its metadata: ranges of a keyspace without data, and leaders of shards. */
export class Operator {
  readonly counts = { done: 0, refused: 0, unknown: 0, handOvers: 0, cuts: 0 }
  readonly #client: MeridianClient
  readonly #life: Life
  readonly #recorder: SimRecorder
  readonly #profile: Profile
  readonly #plans: readonly RegionPlan[]
  readonly #random: SimRandom
  readonly #unanswered: UnansweredOperations
  #requests = 0
  #stopped = false
  #running: Promise<void> | undefined
  #idle = true

  constructor(
    client: MeridianClient,
    life: Life,
    recorder: SimRecorder,
    profile: Profile,
    plans: readonly RegionPlan[],
    random: SimRandom,
    unanswered: UnansweredOperations,
  ) {
    this.#client = client
    this.#life = life
    this.#recorder = recorder
    this.#profile = profile
    this.#plans = plans
    this.#random = random
    this.#unanswered = unanswered
  }

  /** Creates one range per region and opens it there with its shards; retries until it succeeds. */
  async setUp(): Promise<void> {
    const { control } = this.#client
    const regions = this.#plans.map(({ region }) => regionId(region))
    const [first] = regions
    if (first === undefined) throw new Error('assertion: a cluster without regions')
    const bounds = regions.map((_, at) => boundsOf(this.#profile, at))
    const policy = this.#profile.isManual === true ? {} : ({ maxLagMs: 'any' } as const)
    await this.#until('create', () => control.createKeyspace(operationId('create'), KEYSPACE, first, [], policy))
    const starts = bounds.slice(1).map(({ start }) => start)
    if (starts.length > 0) await this.#until('split', () => control.split(operationId('split'), KEYSPACE, starts))
    const assignments = regions.map((owner, at) => ({
      start: bounds[at]?.start ?? keyOfText(''),
      owner,
      standbys: [...regions.slice(at + 1), ...regions.slice(0, at)].slice(0, this.#profile.standbys),
    }))
    await this.#until('assign', () => control.assign(operationId('assign'), KEYSPACE, assignments))
    const { loadPolicy } = this.#profile
    if (loadPolicy !== undefined) {
      const all = bounds.map(({ start }) => start)
      await this.#until('policy', () => control.setReplication(operationId('policy'), KEYSPACE, all, loadPolicy))
    }
    for (const [at, { start, shards }] of bounds.entries()) {
      const opening = [{ start, shardBounds: shards }]
      await this.#until('open', () => control.open(operationId(`open${at}`), KEYSPACE, opening))
    }
    const create = operationId('create-meta')
    const at = this.#recorder.nowNs()
    await this.#until('create meta', async () => {
      const { ranges, revision } = await control.createKeyspace(create, META, first, [], policy)
      for (const range of ranges) this.#wrote(range, revision, at, create)
    })
    await this.#until('leaders', () => {
      const keys = bounds.flatMap(({ start, shards }) => [start, ...shards])
      if (keys.every((key) => this.#client.router.route(KEYSPACE, key).ok)) return Promise.resolve()
      return Promise.reject(new Error('not all shards have leaders yet'))
    })
  }

  /** Raises the cluster version; retries until every process is ready for it. Returns the new version. */
  async finalizeUpgrade(): Promise<number> {
    let version = 0
    await this.#until('finalize', async () => {
      const { after } = await this.#client.operations.finalizeUpgrade(false, { timeoutMs: TIMEOUT_MS })
      version = after
    })
    return version
  }

  start(): void {
    this.#idle = false
    this.#running = Promise.all([this.#work(), this.#changeReplicas(), this.#dropStandbys()]).then(() => {
      this.#idle = true
    })
    void this.#running
  }

  stop(): void {
    this.#stopped = true
  }

  get idle(): boolean {
    return this.#idle
  }

  async #until(what: string, attempt: () => Promise<unknown>): Promise<void> {
    for (;;) {
      try {
        await attempt()
        return
      } catch (error) {
        if (!(error instanceof Error)) throw new Error(`assertion: ${what} failed strangely`, { cause: error })
        await this.#life.clock.sleep(SETUP_PAUSE_MS)
      }
    }
  }

  async #work(): Promise<void> {
    while (!this.#stopped) {
      await this.#life.clock.sleep(this.#random.between(0.3, 1.7) * this.#profile.operatorPauseMs)
      if (this.#stopped) return
      if (this.#profile.mergeShare !== undefined && this.#random.chance(this.#profile.mergeShare)) {
        await this.#mergeShards()
        continue
      }
      if (this.#profile.cutShare !== undefined && this.#random.chance(this.#profile.cutShare)) {
        await this.#cutShard()
        continue
      }
      if (this.#random.chance(this.#profile.transferShare)) {
        await this.#transfer()
        continue
      }
      const draw = this.#random.next()
      if (draw < 0.35) await this.#handOver()
      else if (draw < 0.5) await this.#list()
      else await this.#mutate()
    }
  }

  /** Changes how many replicas the range of this region wants, until each number of the profile had its turn. */
  async #changeReplicas(): Promise<void> {
    const at = this.#plans.findIndex(({ client }) => client === this.#life.process.name)
    const { start } = boundsOf(this.#profile, at)
    for (const replicas of this.#profile.replicaCounts ?? []) {
      await this.#life.clock.sleep(this.#random.between(0.5, 1.5) * REPLICAS_PAUSE_MS)
      await this.#until('replicas', () =>
        this.#client.control.setReplication(this.#operation(), KEYSPACE, [start], { replicas }),
      )
    }
  }

  /** In the end the first range has no standbys, so that whole regions have leftovers: perhaps its former owner. */
  async #dropStandbys(): Promise<void> {
    const { upkeep = false, standbys, faultyMs } = this.#profile
    if (!upkeep || standbys === 0 || this.#plans[0]?.client !== this.#life.process.name) return
    await this.#life.clock.sleep(faultyMs)
    await this.#until('drop standbys', () => {
      const ranges = this.#client.router.map.global.ranges.list(KEYSPACE).slice(0, 1)
      const assignments = ranges.map(({ start, owner }) => ({ start, owner, standbys: [] }))
      return this.#client.control.assign(this.#operation(), KEYSPACE, assignments, ranges)
    })
  }

  async #handOver(): Promise<void> {
    const plan = this.#random.int(this.#plans.length)
    const { start, shards } = boundsOf(this.#profile, plan)
    const key = this.#random.pick([start, ...shards])
    const route = this.#client.router.route(KEYSPACE, key)
    if (!route.ok) return
    const { shardId, region } = route.route
    try {
      const operation = this.#operation()
      await this.#client.control.handOver(operation, shardId, undefined, region, { timeoutMs: TIMEOUT_MS })
      this.counts.handOvers += 1
    } catch (error) {
      this.#refused(error)
    }
  }

  /** Starts a transfer, and aborts some of them. */
  async #transfer(): Promise<void> {
    const at = this.#random.int(this.#plans.length)
    const { start: key } = boundsOf(this.#profile, at)
    const options = { timeoutMs: TIMEOUT_MS }
    const afar = this.#random.chance(AFAR_SHARE)
    const gaveUpMs = this.#random.chance(ABORT_SHARE) ? this.#random.between(0, ABORT_MS_MAX) : undefined
    try {
      const range = await this.#client.control.lookup(KEYSPACE, key, true, options)
      const others = this.#plans.map(({ region }) => regionId(region)).filter((region) => region !== range.owner)
      const target = this.#random.pick(afar || range.standbys.length === 0 ? others : range.standbys)
      const operation = this.#operation()
      await this.#client.operations.transfer(operation, { keyspace: KEYSPACE, key, target, reason: 'sim' }, options)
      if (gaveUpMs === undefined) return
      await this.#life.clock.sleep(gaveUpMs)
      await this.#client.operations.abort(operation, 'sim', options)
    } catch (error) {
      this.#refused(error)
    }
  }

  async #cutShard(): Promise<void> {
    const { keysPerRange, shardsPerRange } = this.#profile
    // Not at the first key of a shard: clients would write nothing to the left part, and nobody would notice its failures.
    const key = this.#random.pick(keysOf(this.#profile).filter((_, at) => at % keysPerRange >= shardsPerRange))
    try {
      await this.#client.control.splitShard(this.#operation(), KEYSPACE, key, false, { timeoutMs: TIMEOUT_MS })
      this.counts.cuts += 1
    } catch (error) {
      this.#refused(error)
    }
  }

  async #mergeShards(): Promise<void> {
    const firsts = new Set(this.#plans.map((_, at) => boundsOf(this.#profile, at).start))
    const bounds = keysOf(this.#profile).flatMap((key) => {
      const found = this.#client.router.route(KEYSPACE, key)
      return found.ok && !firsts.has(found.route.start) ? [found.route.start] : []
    })
    if (bounds.length === 0) return
    try {
      await this.#client.control.mergeShards(KEYSPACE, this.#random.pick(bounds), false, { timeoutMs: 2 * TIMEOUT_MS })
    } catch (error) {
      this.#refused(error)
    }
  }

  async #list(): Promise<void> {
    const at = this.#recorder.nowNs()
    try {
      const { ranges, revision } = await this.#client.control.list(META, false, { timeoutMs: TIMEOUT_MS })
      for (const range of ranges) this.#read(range, revision, at)
    } catch (error) {
      this.#refused(error)
    }
  }

  async #mutate(): Promise<void> {
    const { control } = this.#client
    const operation = this.#operation()
    const key = keyOfText(this.#random.pick(BOUNDS))
    const regions = this.#plans.map(({ region }) => regionId(region))
    const options = { timeoutMs: TIMEOUT_MS }
    const change = this.#random.pick([
      () => control.split(operation, META, [key], [], options),
      () => control.merge(operation, META, key, [], options),
      () => {
        const start = this.#random.chance(0.5) ? key : keyOfText('')
        return control.assign(
          operation,
          META,
          [{ start, owner: this.#random.pick(regions), standbys: [] }],
          [],
          options,
        )
      },
    ])
    await this.#ask(operation, change)
  }

  /** Sends a request, and once more with the same operation id if the outcome is unknown. */
  async #ask(operation: OperationId, change: () => Promise<Mutated>): Promise<void> {
    const at = this.#recorder.nowNs()
    const unanswered: Unanswered = { at, isGivenUp: false, seen: [] }
    this.#unanswered.set(operation, unanswered)
    for (let attempt = 0; attempt < 2; attempt++) {
      try {
        const { ranges, revision } = await change()
        this.#unanswered.delete(operation)
        this.counts.done += 1
        for (const range of ranges) this.#wrote(range, revision, at, operation)
        return
      } catch (error) {
        if (!isMeridianError(error)) throw error
        // Refused at the first attempt, so it certainly had no effect.
        if (attempt === 0 && ERROR_TABLE[error.code].retry === 'give-up') {
          this.#unanswered.delete(operation)
          this.counts.refused += 1
          return
        }
        this.counts.unknown += 1
      }
    }
    unanswered.isGivenUp = true
    for (const range of unanswered.seen) this.#mayHaveWritten(range, at)
  }

  #wrote(range: RangeDescriptor, revision: bigint, at: number, op: OperationId): void {
    const request = this.#request(range, at, 'write', op)
    const none = { value: '', token: '', duplicate: false }
    this.#recorder.by(this.#life, { kind: 'req.ok', ...request, idx: String(revision), ...none })
  }

  #read(range: RangeDescriptor, revision: bigint, at: number): void {
    // The effect of an operation with unknown outcome is visible in the range. Its written value is known only now.
    const asked = this.#unanswered.get(range.operation)
    if (asked?.isGivenUp === true) this.#mayHaveWritten(range, asked.at)
    else asked?.seen.push(range)
    const request = this.#request(range, at, 'read', '')
    const answer = { value: valueMark(encodeRange(range)), token: '', duplicate: false }
    this.#recorder.by(this.#life, { kind: 'req.ok', ...request, idx: String(revision), ...answer })
  }

  #mayHaveWritten(range: RangeDescriptor, at: number): void {
    const unknown = this.#request(range, at, 'write', range.operation)
    this.#recorder.by(this.#life, { kind: 'req.info', ...unknown, code: 'OUTCOME_UNKNOWN' })
  }

  #request(range: RangeDescriptor, at: number, f: 'read' | 'write', op: string) {
    const request = { client: `${this.#life.process.name}.operator`, cseq: String(++this.#requests) }
    const value = f === 'read' ? '' : valueMark(encodeRange(range))
    const key = rangeKey(range.keyspace, range.start)
    const call = { tier: 'meta', shard: GLOBAL_TIER, key, mode: '', expected: '' } as const
    this.#recorder.by(this.#life, { kind: 'req.inv', ...request, ...call, f, value, op }, at)
    return request
  }

  #refused(error: unknown): void {
    if (!isMeridianError(error)) throw error
    this.counts.refused += 1
  }

  #operation(): OperationId {
    return operationId(`op-${this.#life.process.name}-${++this.#requests}`)
  }
}
