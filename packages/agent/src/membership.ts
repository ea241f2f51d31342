import {
  backoffMs,
  InterruptibleSleep,
  LinkedAbort,
  LoopScope,
  tracedFrom,
  unlessAborted,
  withTimeLimit,
} from '@meridian/loop'
import type { Clock, Logger, SpanFacts } from '@meridian/loop'
import { CONFIRM_RANGES_MAX } from '@meridian/protocol'
import type {
  ConfirmRangesRequest,
  ConfirmRangesResponse,
  RenewNodeRequest,
  WatchAssignmentsResponse,
} from '@meridian/protocol'
import {
  generation,
  isMeridianError,
  keyspaceName,
  meetsSchema,
  MeridianError,
  nodeEpoch,
  rangeId,
} from '@meridian/topology'
import type {
  KeyspaceName,
  KeyspaceSchema,
  NodeEpoch,
  NodeId,
  NodeLabels,
  PoolMember,
  Release,
  SchemaVersion,
  ZoneId,
} from '@meridian/topology'
import type { ClockGuardLoop } from '@meridian/hlc'
import { BudgetGate } from './budget-gate.ts'
import type { LeaseClock, RangeGeneration, RegionLeases } from './fence/lease-clock.ts'
import type { NodeIdentity } from './node-identity.ts'
import type { LagMeter } from './lag-meter.ts'
import { MEMBERSHIP_LIMITS } from './membership-limits.ts'
import { ReadLease } from './read-lease.ts'
import { awaitedBy } from './region-api.ts'
import type { RegionApi } from './region-api.ts'
import { ServerChoice } from './server-choice.ts'

export interface MembershipOptions {
  readonly nodeId: NodeId
  readonly zone: ZoneId
  readonly labels: NodeLabels
  /** `host:port` that clients and replicas connect to. */
  readonly address: string
  /** `host:port` that applications connect to, if it is another one. */
  readonly clientAddress?: string
  /** Absent only for the reference node. */
  readonly member?: PoolMember
  readonly capacity: number
  readonly release: Release
  readonly api: () => RegionApi
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
  /** Returns a unique name for one registration. */
  readonly newAttempt: () => string
  readonly lag: LagMeter
  readonly identity: () => NodeIdentity
  /** Like `probe`, it may wait as long as the disk hangs. Rejects when `signal` aborts. */
  readonly storeIdentity: (identity: NodeIdentity, signal: AbortSignal) => Promise<void>
  /** Writes a test value. Resolves when it is on disk. */
  readonly probe: (signal: AbortSignal) => Promise<void>
  readonly nodeLease: LeaseClock
  /**
   * The node relies on its lease only where `mayReadLocally` allows it. Tokens keep all else correct, also while another node
   * leads its shards. Without lease reads, these get new leaders as soon as its process is dead.
   */
  readonly leasesOnDemand?: boolean
  readonly regionLeases: RegionLeases
  /**
   * No other node can lead its shards, so its region leases do not end with a life. They are confirmed also while it has none,
   * until another disk registers under its id.
   */
  readonly keepsRegionLeases?: boolean
  /** A confirmation that was asked for earlier does not count: see `FaultGate.leasesFromMs`. */
  readonly leasesFromMs?: () => number
  readonly guard: Pick<ClockGuardLoop, 'jumps' | 'cleared'>
  /** (range, generation) of all shards that this node leads. */
  readonly ledPairs: () => readonly RangeGeneration[]
  /** The schema versions on the disk; call `schemasChanged` after each change. Absent: none, so no keyspace with a schema is led. */
  readonly schemas?: () => ReadonlyMap<KeyspaceName, SchemaVersion>
  /** The node has a new epoch, and it is on disk. */
  readonly onLife: (epoch: NodeEpoch) => void
  /** The epoch is no longer valid: stop leading all shards. */
  readonly onLifeLost: () => void
  /** The region refuses the stored epoch, and has last given out this one. If this throws, `run` ends. */
  readonly onOldDisk?: (last: NodeEpoch) => Promise<void>
  /**
   * Applies one message of assignments completely before it returns. Returns true if the node led a shard before and no
   * longer does. A node whose fence takes time to close returns a promise: the region hears of the message after it.
   */
  readonly onAssignments: (message: Assignments) => boolean | Promise<boolean>
}

/** A complete answer of the watch: the whole set, or a change. */
export interface Assignments {
  readonly complete: boolean
  readonly shards: WatchAssignmentsResponse['shards']
  readonly removed: readonly string[]
}

interface Question extends Pick<ConfirmRangesRequest, 'ranges'> {
  readonly isPartial: boolean
}

const FEW_PAIRS_MAX = 256
/** A complete set in several parts may have up to this many shards. */
const PENDING_SHARDS_MAX = 65_536

/**
 * The connection of the node to its region. It registers the node, renews its lease, has the region lease confirmed,
 * and follows the assignments. If the region reports a stale epoch, the node first stops leading all shards and then
 * registers for a new epoch.
 */
export class Membership {
  /** How long the last test write to the disk took, ms. */
  probedMs = 0
  readonly #options: MembershipOptions
  readonly #confirmSleep: InterruptibleSleep
  readonly #renewalSleep: InterruptibleSleep
  readonly #readLease = new ReadLease(() => this.#renewalSleep.interrupt())
  readonly #budgets: BudgetGate
  #appliedRevision = 0n
  /** Of the assignments that this life has applied; 0 if it needs them all. */
  #digest = 0n
  /** When a renewal last brought a confirmation of the region lease, and from where. */
  #confirmedWithRenewal = { atMs: -Infinity, server: '' }
  #confirmAt: string | undefined
  /** The controller extends the lease once this revision is applied. */
  #awaitedRevision: bigint | undefined
  /** From the last renewal. 0 in a small region. */
  #reconnectSpreadMs = 0
  /** By how much the pause between renewals is longer than in a small region, ms. */
  #rarerByMs = 0
  /** The pairs of the last confirmation that have an active schema version. */
  #demands: readonly (RangeGeneration & KeyspaceSchema)[] = []

  constructor(options: MembershipOptions) {
    this.#options = options
    this.#confirmSleep = new InterruptibleSleep(options.clock)
    this.#renewalSleep = new InterruptibleSleep(options.clock)
    this.#budgets = new BudgetGate(options.regionLeases, () => this.#renewalSleep.interrupt())
  }

  /** The clocks disagreed, and every lease was dropped. Renew them; only requests sent from now on count. */
  clockJumped(): void {
    this.#readLease.drop()
    this.#renewalSleep.interrupt()
    this.#confirmSleep.interrupt()
  }

  /** With `leasesOnDemand`, ask in the turn of each lease read. If false, answer it as a quorum read: a lease is asked for. */
  mayReadLocally(): boolean {
    return this.#readLease.use(this.#options.clock.nowMs())
  }

  /** The node leads a new shard: have the region lease confirmed at once. @param server is asked first, since it has just answered */
  confirmRegionLease(server?: string): void {
    this.#confirmAt = server ?? this.#confirmAt
    this.#confirmSleep.interrupt()
  }

  /** Tells the region at once. Ranges whose active version the node no longer has lose their region lease. */
  schemasChanged(): void {
    this.#revokeBelowSchema()
    this.#renewalSleep.interrupt()
  }

  /** As the region last confirmed it. Undefined if there is none, or if the node leads nothing of the keyspace. */
  activeSchema(keyspace: KeyspaceName): SchemaVersion | undefined {
    return this.#demands.find((each) => each.keyspace === keyspace)
  }

  /** @throws MeridianError VERSION_MISMATCH when this release may not take part */
  run(signal: AbortSignal): Promise<void> {
    return this.#options.keepsRegionLeases === true ? this.#liveAndConfirm(signal) : this.#live(signal)
  }

  async #liveAndConfirm(signal: AbortSignal): Promise<void> {
    using over = new LinkedAbort(signal)
    const loops = [this.#confirm(over.signal), this.#live(over.signal)]
    try {
      await Promise.race(loops)
    } finally {
      over.abort(new Error('the node has left its region'))
      await Promise.allSettled(loops)
    }
  }

  async #live(signal: AbortSignal): Promise<void> {
    const { log, onLife, onLifeLost, nodeLease, regionLeases, keepsRegionLeases = false } = this.#options
    for (;;) {
      const epoch = await this.#register(signal)
      log.info({ nodeEpoch: epoch }, 'node registered')
      // The region may have a new store, which counts its revisions from the beginning.
      this.#appliedRevision = 0n
      this.#digest = 0n
      if (!keepsRegionLeases) this.#demands = []
      this.#awaitedRevision = undefined
      onLife(epoch)
      const over = Promise.withResolvers<void>()
      const failed = (_loop: string, error: unknown): void => over.reject(error)
      const life = new LoopScope(log, failed)
      const stop = (): void => over.resolve()
      signal.addEventListener('abort', stop, { once: true })
      const servers = new ServerChoice({ ...this.#options, api: () => this.#api() })
      try {
        life.start('renew', (inner) => this.#renew(servers, epoch, inner, () => over.resolve()))
        if (!keepsRegionLeases) life.start('confirm', (inner) => this.#confirm(inner))
        life.start('watch', (inner) => this.#watch(servers, inner))
        life.start('home', (inner) => servers.returnHome(inner))
        await over.promise
      } finally {
        signal.removeEventListener('abort', stop)
        nodeLease.drop()
        this.#readLease.drop()
        if (!keepsRegionLeases) regionLeases.drop()
        onLifeLost()
        await life[Symbol.asyncDispose]()
      }
      if (signal.aborted) return keepsRegionLeases ? undefined : await this.#endLife(epoch)
      log.warn({ nodeEpoch: epoch }, 'the node epoch is no longer valid; registering again')
    }
  }

  /** Lets others lead the shards of this node at once. Otherwise they would wait until its lease has run out. */
  async #endLife(epoch: NodeEpoch): Promise<void> {
    const { nodeId, clock, log } = this.#options
    const request = { nodeId, nodeEpoch: epoch }
    const { regionCallMs: timeoutMs, endLifeMs } = MEMBERSHIP_LIMITS
    try {
      await withTimeLimit(clock, endLifeMs, (signal) =>
        this.#api().ask((client) => client.endNodeLife(request, { timeoutMs, signal })),
      )
    } catch (error) {
      log.warn({ err: error }, 'the region was not told that this node stops: it will wait for the end of its lease')
    }
  }

  /** Returns a new epoch, stored on disk. */
  async #register(signal: AbortSignal): Promise<NodeEpoch> {
    const { nodeId, zone, address, clientAddress, member, capacity, release, log, clock } = this.#options
    const api = this.#api()
    let identity = this.#options.identity()
    const isOwnAttempt = identity.attempt === ''
    if (isOwnAttempt) {
      // Store the attempt first. If this process ends before it stores the answer, the next process repeats the attempt
      // and gets the same epoch. Otherwise it would present an epoch that is not the last one assigned.
      identity = { nodeEpoch: identity.nodeEpoch, attempt: this.#options.newAttempt() }
      await this.#options.storeIdentity(identity, signal)
    }
    const { attempt } = identity
    const labels = Object.entries(this.#options.labels).map(([name, value]) => ({ name, value }))
    for (let failures = 0; ; failures++) {
      try {
        const request = {
          nodeId,
          zone,
          labels,
          address,
          capacity,
          previousEpoch: identity.nodeEpoch,
          attempt,
          isOwnAttempt,
          ...release,
          clientAddress,
          ...this.#heldSchemas(),
          ...(member && {
            pool: {
              name: member.pool,
              abilities: [...member.abilities],
              peers: member.peers && { nodeIds: [...member.peers] },
            },
          }),
        }
        const answer = await api.ask((client) =>
          client.registerNode(request, { timeoutMs: MEMBERSHIP_LIMITS.regionCallMs, signal }),
        )
        const epoch = nodeEpoch(answer.nodeEpoch)
        if (epoch <= identity.nodeEpoch)
          throw new MeridianError(
            'INTERNAL',
            `the region gave node epoch ${epoch}, which is not above the stored one, ${identity.nodeEpoch}`,
          )
        await this.#options.storeIdentity({ nodeEpoch: epoch, attempt: '' }, signal)
        this.#budgets.registered(answer.budgetFloor)
        return epoch
      } catch (error) {
        signal.throwIfAborted()
        if (isMeridianError(error, 'VERSION_MISMATCH')) throw error
        if (isMeridianError(error, 'NODE_ID_TAKEN') || isMeridianError(error, 'NODE_EPOCH_STALE')) {
          log.error(
            { err: error, nodeEpoch: identity.nodeEpoch },
            'node refused: its disk is an old copy or a clone, or it belongs to another node id',
          )
          const last = error.details['last']
          if (last !== undefined) await this.#options.onOldDisk?.(nodeEpoch(BigInt(last)))
          await clock.sleep(MEMBERSHIP_LIMITS.registerRefusedDelayMs, signal)
        } else {
          log.warn({ err: error }, 'node not registered yet; trying again')
          await this.#backOff(failures, signal)
        }
      }
    }
  }

  async #renew(servers: ServerChoice, epoch: NodeEpoch, signal: AbortSignal, stale: () => void): Promise<void> {
    const { nodeId, clock, log, lag, probe, nodeLease, leasesOnDemand = false, random, guard } = this.#options
    const api = servers.renewals
    // At least every second renewal must run to its end, however often shards are lost.
    let mayCut = true
    let askedAllMs = -Infinity
    // The lease counts from the request. So does the pause, or a slow answer would leave less time for retries.
    const pause = (leaseMs: number, spentMs = 0): Promise<void> => {
      const { renewEveryMs, largeRenewEveryMs, renewalsPerLease } = MEMBERSHIP_LIMITS
      const everyMs = Math.min(
        this.#reconnectSpreadMs > 0 ? largeRenewEveryMs : renewEveryMs,
        leaseMs / renewalsPerLease,
      )
      this.#rarerByMs = Math.max(0, everyMs - renewEveryMs)
      return this.#renewalSleep.wait(Math.max(0, everyMs * (0.8 + 0.4 * random()) - spentMs), signal)
    }
    for (let failures = 0; ;) {
      const begunMs = clock.nowMs()
      await probe(signal)
      const probedMs = clock.nowMs() - begunMs
      this.probedMs = probedMs
      const lagMs = lag.lagMs(clock.nowMs())
      if (probedMs > MEMBERSHIP_LIMITS.probeMsMax || lagMs > MEMBERSHIP_LIMITS.loopLagMsMax) {
        log.warn({ probedMs, lagMs }, 'lease not renewed: the disk or the event loop is too slow')
        await clock.sleep(MEMBERSHIP_LIMITS.retryDelayMsMin, signal)
        continue
      }
      try {
        // A renewal waits for the next commit in its region. If its content is old by then, it is not worth waiting
        // for.
        const answered = await this.#renewalSleep.during(signal, (cut) =>
          api.askOverlapping(clock, mayCut ? cut : signal, async (client, unneeded) => {
            void servers.checkStream(signal)
            // Read for each attempt, before sending: the lease counts from here.
            const sentMs = clock.nowMs()
            const { jumps } = guard
            const forgoesLease = leasesOnDemand && !this.#readLease.isWanted(sentMs)
            // Each shard that it gives up causes a renewal.
            const isExtra = sentMs - askedAllMs < MEMBERSHIP_LIMITS.renewEveryMs / 2
            const question = this.#question(isExtra)
            const request = {
              nodeId,
              nodeEpoch: epoch,
              forgoesLease,
              appliedRevision: this.#appliedRevision,
              ranges: question.ranges,
              ...(this.#budgets.shortenedTo > 0n && { shortenedTo: this.#budgets.shortenedTo }),
              ...this.#heldSchemas(),
            }
            const { leaseMs, confirmation, reconnectSpreadMs } = await client.renewNode(request, {
              timeoutMs: MEMBERSHIP_LIMITS.renewalCallMs,
              signal: unneeded,
              isPeriodic: true,
            })
            if (this.#reconnectSpreadMs === 0 && reconnectSpreadMs !== undefined) api.sparePings()
            this.#reconnectSpreadMs = reconnectSpreadMs ?? 0
            return { sentMs, leaseMs, question, confirmation, jumps, forgoesLease, isExtra }
          }),
        )
        signal.throwIfAborted()
        mayCut = answered !== undefined
        if (answered === undefined) continue
        // The request is from before a clock jump. Its answer grants nothing, because the clock was wrong.
        if (answered.jumps !== guard.jumps) continue
        nodeLease.granted(answered.sentMs, answered.leaseMs)
        // A renewal that was refused or cut short has confirmed no range, so the next one asks for all again.
        if (!answered.isExtra) askedAllMs = answered.sentMs
        if (!answered.forgoesLease) this.#readLease.granted(answered.sentMs, answered.leaseMs)
        if (answered.confirmation !== undefined) {
          this.#takeConfirmation(answered.sentMs, answered.question, answered.confirmation)
          this.#confirmedWithRenewal = { atMs: clock.nowMs(), server: api.address }
        }
        guard.cleared(answered.jumps)
        failures = 0
        await pause(answered.leaseMs, clock.nowMs() - answered.sentMs)
      } catch (error) {
        signal.throwIfAborted()
        if (isMeridianError(error, 'NODE_EPOCH_STALE') || isMeridianError(error, 'NODE_UNKNOWN')) {
          stale()
          return
        }
        if (isMeridianError(error, 'VERSION_MISMATCH')) throw error
        log.warn({ err: error }, 'lease not renewed')
        const awaited = awaitedBy(error)
        if (awaited === undefined) await this.#beforeRetry(servers, failures++, signal)
        else if (awaited.revision > this.#appliedRevision) {
          // Only the assignments help. Quick retries of thousands of nodes would keep the server from sending them.
          this.#awaitedRevision = awaited.revision
          servers.noteBehind()
          using paused = new LinkedAbort(signal)
          clock.sleep(MEMBERSHIP_LIMITS.streamOpenMs, paused.signal).then(
            () => servers.followRenewals(),
            () => {},
          )
          await pause(awaited.leaseMs)
          paused.abort()
          this.#awaitedRevision = undefined
        }
      }
    }
  }

  /** A node retries quickly while it has a lease to lose, or a connection. Only the handshakes of a large region need spreading. */
  async #beforeRetry(servers: ServerChoice, failures: number, signal: AbortSignal): Promise<void> {
    const { nodeId, clock, random, nodeLease, keepsRegionLeases = false } = this.#options
    // A database writes until its region lease ends, which can be long after the node lease. A pause would hold up its confirmations.
    const [api, spreadMs] = [servers.renewals, keepsRegionLeases ? 0 : this.#reconnectSpreadMs]
    if (spreadMs === 0 || nodeLease.check(clock.nowMs()) || api.isConnected) {
      // The server to which it has reconnected may reach no controller.
      api.holdOff(0)
      return await this.#backOff(failures, signal)
    }
    const call = { timeoutMs: MEMBERSHIP_LIMITS.reconnectCallMs, signal }
    await api.reconnect(
      () => clock.sleep(spreadMs * random(), signal),
      (client) => client.confirmRanges({ nodeId, ranges: [] }, call),
    )
    servers.followRenewals()
  }

  /** Asks for what renewals do not bring in time. They need the controller and its store, but any server can confirm. */
  async #confirm(signal: AbortSignal): Promise<void> {
    const { nodeId, clock, log, regionLeases, ledPairs, guard, keepsRegionLeases, identity } = this.#options
    const { confirmEveryMs, confirmRetryMs, confirmReserveMs, regionCallMs: timeoutMs } = MEMBERSHIP_LIMITS
    const api = this.#api()
    for (let failures = 0, refusals = 0; ;) {
      const { atMs, server } = this.#confirmedWithRenewal
      const ends = ledPairs().map((pair) => regionLeases.validUntil(pair) - confirmReserveMs)
      const restMs = ends.reduce((a, b) => Math.min(a, b), atMs + confirmReserveMs + this.#rarerByMs) - clock.nowMs()
      if (restMs > 0) {
        failures = refusals = 0
        api.use(server)
        await this.#confirmSleep.wait(Math.ceil(restMs), signal)
        continue
      }
      if (this.#confirmAt !== undefined) api.use(this.#confirmAt)
      this.#confirmAt = undefined
      let isPartial = false
      if (ends.length > 0) {
        try {
          await api.ask(async (client) => {
            const sentMs = clock.nowMs()
            const { jumps } = guard
            const question = this.#question(ends.some((endMs) => endMs <= sentMs))
            isPartial = question.isPartial
            const request = {
              nodeId,
              ranges: question.ranges,
              ...(keepsRegionLeases && { nodeEpoch: identity().nodeEpoch }),
            }
            const answer = await client.confirmRanges(request, { timeoutMs, signal })
            signal.throwIfAborted()
            if (jumps === guard.jumps) this.#takeConfirmation(sentMs, question, answer)
          })
          failures = 0
        } catch (error) {
          signal.throwIfAborted()
          log.warn({ err: error }, 'region lease not confirmed')
          // A database stops writing when its lease ends, so a long pause must not miss a server that is back in time.
          const isUrgent = keepsRegionLeases === true && ends.some((endMs) => endMs + confirmReserveMs > clock.nowMs())
          await this.#backOff(isUrgent ? Math.min(failures, 1) : failures, signal)
          failures += 1
          continue
        }
      }
      const nowMs = clock.nowMs()
      const lacks = isPartial || ledPairs().some((pair) => !regionLeases.check(pair, nowMs))
      refusals = lacks ? refusals + 1 : 0
      // Writes wait, and the server that was asked may be only a moment behind the controller.
      await this.#confirmSleep.wait(lacks ? Math.min(confirmRetryMs, 4 ** refusals) : confirmEveryMs, signal)
    }
  }

  /** All pairs that it leads. A node with many asks for those first whose leases run out, so that they do not wait for the rest. */
  #question(isUrgent: boolean): Question {
    const { ledPairs, regionLeases, clock } = this.#options
    const [led, nowMs] = [ledPairs(), clock.nowMs()]
    const isDue = (pair: RangeGeneration): boolean =>
      !regionLeases.check(pair, nowMs, MEMBERSHIP_LIMITS.confirmReserveMs)
    const pairs = (isUrgent && led.length > FEW_PAIRS_MAX ? led.filter(isDue) : led).slice(0, CONFIRM_RANGES_MAX)
    const ranges = pairs.map((pair) => ({ rangeId: pair.rangeId, generation: pair.generation, remainingMs: 0 }))
    return { ranges, isPartial: pairs.length < led.length }
  }

  #takeConfirmation(sentMs: number, { isPartial }: Question, answer: ConfirmRangesResponse): void {
    if (sentMs < (this.#options.leasesFromMs?.() ?? -Infinity)) return
    const { remainingMs, confirmed } = answer
    const isAdmitted = this.#budgets.admits(sentMs, answer)
    const pairs = confirmed.map((pair) => ({
      rangeId: rangeId(pair.rangeId),
      generation: generation(pair.generation),
      remainingMs: isAdmitted ? pair.remainingMs : 0,
    }))
    const { regionLeases } = this.#options
    regionLeases.confirmed(sentMs, remainingMs, pairs)
    const told = new Set(pairs.map((pair) => pair.rangeId))
    const kept = isPartial
      ? this.#demands.filter((pair) => !told.has(pair.rangeId) && regionLeases.check(pair, sentMs))
      : []
    const demands = pairs.flatMap((pair, at) => {
      const min = confirmed[at]?.minSchema
      return min === undefined ? [] : { ...pair, ...min, keyspace: keyspaceName(min.keyspace) }
    })
    this.#demands = [...demands, ...kept]
    this.#revokeBelowSchema()
  }

  /** Nothing is served without the region lease, so this keeps I38 for every data plane. */
  #revokeBelowSchema(): void {
    const { schemas, regionLeases } = this.#options
    const held = schemas?.()
    for (const demand of this.#demands)
      if (!meetsSchema(held?.get(demand.keyspace), demand)) regionLeases.revoke(demand)
  }

  #heldSchemas(): Pick<RenewNodeRequest, 'schemas'> {
    const held = [...(this.#options.schemas?.() ?? [])].filter(([, { version }]) => version > 0)
    const items = held.map(([keyspace, { version, digest }]) => ({ keyspace, version, digest }))
    return items.length === 0 ? {} : { schemas: { items } }
  }

  async #watch(servers: ServerChoice, signal: AbortSignal): Promise<void> {
    const { nodeId, log } = this.#options
    for (let failures = 0; ;) {
      const server = servers.streamAddress
      try {
        await servers.watch(signal, async (client, cut, heard) => {
          await this.#follow(client.watchAssignments({ nodeId, digest: this.#digest }, { signal: cut }), signal, () => {
            failures = 0
            heard()
          })
          throw new MeridianError('UNAVAILABLE', 'the stream of assignments ended')
        })
      } catch (error) {
        signal.throwIfAborted()
        log.warn({ err: error, server }, 'assignments interrupted')
        await this.#backOff(failures++, signal)
      }
    }
  }

  async #follow(
    stream: AsyncIterable<WatchAssignmentsResponse>,
    signal: AbortSignal,
    heard: () => void,
  ): Promise<void> {
    let pending: { complete: boolean; shards: WatchAssignmentsResponse['shards']; removed: string[] } | undefined
    for await (const message of stream) {
      pending ??= { complete: message.complete, shards: [], removed: [] }
      pending.shards.push(...message.shards)
      pending.removed.push(...message.removed)
      if (pending.shards.length > PENDING_SHARDS_MAX)
        throw new MeridianError('INTERNAL', 'the region assigns more shards than a node can hold')
      // If a set comes in parts, only the last part has a revision; the others have 0.
      if (message.revision === 0n) continue
      if (message.revision < this.#appliedRevision) {
        throw new MeridianError(
          'UNAVAILABLE',
          `this region server is behind: it is at revision ${message.revision}, this node at ${this.#appliedRevision}`,
        )
      }
      const assignments = pending
      // If only a part of them is applied, no digest fits.
      this.#digest = 0n
      const applied = tracedFrom(message.trace, 'adopt tokens', message.trace === '' ? {} : tokensOf(assignments), () =>
        this.#options.onAssignments(assignments),
      )
      const gaveUp = typeof applied === 'boolean' ? applied : await unlessAborted(applied, signal)
      this.#appliedRevision = message.revision
      this.#digest = message.digest
      // The change of a leader waits until the old leader reports that it has stopped. It reports this with its next
      // renewal.
      if (gaveUp || message.revision >= (this.#awaitedRevision ?? Infinity)) this.#renewalSleep.interrupt()
      pending = undefined
      heard()
    }
  }

  #api(): RegionApi {
    return this.#options.api().spreadFor(this.#options.nodeId)
  }

  #backOff(failures: number, signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options
    const policy = { delayMsMin: MEMBERSHIP_LIMITS.retryDelayMsMin, delayMsMax: MEMBERSHIP_LIMITS.retryDelayMsMax }
    return clock.sleep(backoffMs(policy, failures, random), signal)
  }
}

/** The tokens under which the node serves from now on, by shard. */
const tokensOf = ({ shards }: Assignments): SpanFacts => ({
  tokens: shards.map(({ shardId, token }) => `${shardId}: ${token?.generation}.${token?.epoch}`).join(' '),
})
