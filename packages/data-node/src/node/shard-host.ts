import { checkLeader, highestTold, withLeaderOf } from '@meridian/agent/fence'
import type { ReplicaAddress, ShardRecord, ShardRole, ShardView, ToldLeaders } from '@meridian/agent/fence'
import type { Clock, Logger } from '@meridian/loop'
import {
  compareTokens,
  designatedLeader,
  epoch,
  formatToken,
  MeridianError,
  nodeId,
  rangeContains,
  tokensEqual,
  ZERO_TOKEN,
} from '@meridian/topology'
import type { Key, KeyRange, NodeEpoch, NodeId, OperationId, ShardId, Token } from '@meridian/topology'
import { mergePieces } from '../replica/absorb.ts'
import type { ReplicaBounds } from '../replica/bounds.ts'
import type { ConfirmedIndex } from '../replica/freshness.ts'
import { foreignSpans } from '../replica/foreign-writes.ts'
import { historiesOf } from '../replica/key-history.ts'
import type { KeyHistory } from '../replica/key-history.ts'
import { samePosition } from '../replica/lineage.ts'
import type { LogEntry, LogPosition, WriteItem } from '../replica/log-entry.ts'
import type { MergePiece } from '../replica/merge-piece.ts'
import { leftBehind } from '../replica/quarantine.ts'
import type { Comparison } from '../replica/quarantine.ts'
import type { ReplicaRequest, ReplicaResponse } from '../replica/replica-message.ts'
import { openReplica } from '../replica/replica-state.ts'
import type { Effect, ReplicaEvent, ReplicaState } from '../replica/replica-state.ts'
import type { Rules } from '../replica/rules.ts'
import type { ItemOutcome, ShardState } from '../replica/shard-state.ts'
import { barrierOf, isEarly, step, wantsTicks } from '../replica/step.ts'
import { roleName } from '../replica/turn.ts'
import type { NodeStorage, ShardKeys } from '../storage/node-storage.ts'
import { backlogBytes, stateBytes } from './copy-budget.ts'
import type { CopyBudget } from './copy-budget.ts'
import { HeldRequests } from './held-requests.ts'
import { NODE_LIMITS } from './node-config.ts'
import type { ReplicaPeers } from './replica-peers.ts'
import { RequestCounter } from './request-counter.ts'
import type { RetryPacer } from './retry-pacer.ts'
import type { ShardPosition, ShardStatus } from './shard-status.ts'
import { StaleReads } from './stale-reads.ts'
import { SyncMeter } from './sync-meter.ts'
import type { ReplicaSync } from './sync-meter.ts'

export interface ShardHostOptions {
  readonly shardId: ShardId
  readonly self: NodeId
  readonly storage: NodeStorage
  readonly peers: Pick<ReplicaPeers, 'ask' | 'confirmedIndex'> & Partial<Pick<ReplicaPeers, 'prepare'>>
  readonly clock: Clock
  readonly log: Logger
  readonly bounds: ReplicaBounds | undefined
  readonly rules: Rules | undefined
  /** Absent: copies are not paced. */
  readonly budget?: CopyBudget
  /** Absent: appends that got no answer are not paced. */
  readonly retries?: RetryPacer
  /** `confirmedIndex` of a shard that this node leads, with a check of the region lease, as for a quorum read. */
  readonly confirm: (host: ShardHost) => Promise<ConfirmedIndex>
  /** Called for a broken invariant. It must end the process. */
  readonly onBroken: (error: unknown) => void
}

interface Waiting {
  readonly acknowledge: (outcomes: readonly ItemOutcome[]) => void
  readonly answerRead: () => void
  readonly reject: (error: MeridianError) => void
}

/** A request of a leader that came before the record that names it. */
interface EarlyRequest {
  readonly request: ReplicaRequest
  readonly handle: () => void
  readonly untilMs: number
}

/** One shard: its replica core, with disk access, calls to other replicas, and waiting callers. */
export class ShardHost {
  readonly shardId: ShardId
  readonly requests = new RequestCounter()
  readonly held: HeldRequests
  readonly #options: ShardHostOptions
  readonly #state: ReplicaState
  #newest: ShardRecord | undefined
  #leaders: ToldLeaders = []
  /**
   * Since when this node has data of the shard that its region did not assign to it, and that nobody asked for. The data
   * stays until `Leftovers` deletes it. Undefined while the node has the shard.
   */
  #unusedSinceMs: number | undefined
  #ended = false
  #storedKeys: ShardKeys | undefined
  #quarantined: number
  /** Where the log ended when it was compared with its successors, and whether they lacked writes. */
  #compared: { readonly last: LogPosition; readonly hasLost: boolean } | undefined
  /** Rises whenever entries are put into quarantine. */
  #quarantineVersion = 0
  /** Addresses from the requests of other nodes. A leader of another region is in no record of this region. */
  readonly #addresses = new Map<string, string>()
  /** The node that sends appends to this replica, with its token, the highest so far. */
  #feeder: { readonly nodeId: string; readonly token: Token } | undefined
  readonly #staleReads: StaleReads
  readonly #sync: SyncMeter
  /** The node to which a replica moves, with what it can take: see `CopyBudget.receives`. */
  #joining: { readonly node: NodeId; readonly copyRate: number; isLate: boolean } | undefined
  /** The last part of a state that had its turn, for each node. */
  readonly #granted = new Map<NodeId, string>()
  #ids = 0
  readonly #waiting = new Map<number, Waiting>()
  readonly #replies = new Map<number, (response: ReplicaResponse) => void>()
  #early: readonly EarlyRequest[] = []
  #start: (PromiseWithResolvers<void> & { readonly untilMs: number }) | undefined

  constructor(options: ShardHostOptions) {
    this.shardId = options.shardId
    this.held = new HeldRequests(options.clock)
    this.#options = options
    const { bounds, rules } = options
    this.#storedKeys = options.storage.keysOf(options.shardId)
    this.#state = openReplica(options.self, options.storage.load(options.shardId), {
      ...(this.#storedKeys && { keys: this.#storedKeys }),
      ...(bounds && { bounds }),
      ...(rules && { rules }),
    })
    this.#quarantined = options.storage.quarantined(options.shardId)
    this.#unusedSinceMs = options.clock.nowMs()
    this.#sync = new SyncMeter(this.#state)
    this.#staleReads = new StaleReads({
      clock: options.clock,
      ask: () => this.#askLeader(),
      state: () => ({ agreed: this.agreed, appliedIndex: this.#state.shard.appliedIndex }),
    })
  }

  /** The role of this node for the shard now, for the request check. */
  get view(): ShardView | undefined {
    if (this.#newest === undefined) return undefined
    return { role: this.#role(), newest: this.#newest }
  }

  get newest(): ShardRecord | undefined {
    return this.#newest
  }

  /** The highest token whose leader's log agrees with everything applied here. */
  get agreed(): Token | undefined {
    return this.#state.agreed
  }

  /** The committed state. Only a leader may return it, after the request check. */
  get shard(): ShardState {
    return this.#state.shard
  }

  get status(): ShardStatus {
    const { promised, log, commitIndex, shard } = this.#state
    return {
      shardId: this.shardId,
      rangeId: this.#newest?.rangeId,
      role: this.#role(),
      token: this.#newest === undefined ? undefined : formatToken(this.#newest.token),
      promised: formatToken(promised),
      lastIndex: log.lastIndex,
      commitIndex,
      keys: shard.size,
      installing: this.#state.incoming !== undefined,
      quarantined: this.#quarantined,
      replicas: this.replicas,
    }
  }

  /** How far the other replicas are. Empty unless this node leads the shard. */
  get replicas(): readonly ReplicaSync[] {
    return this.#sync.report(this.#options.clock.nowMs())
  }

  get position(): ShardPosition {
    const { promised, log, commitIndex, incoming } = this.#state
    const installing = incoming !== undefined
    return { promised, last: log.last, commitIndex, installing, quarantined: this.#quarantined, role: this.#role() }
  }

  /**
   * The end of all acknowledged writes under this leader, if it is frozen for `operation` and no write is undecided.
   */
  barrier(operation: OperationId): LogPosition | undefined {
    return this.#role() === 'serving' ? barrierOf(this.#state, operation) : undefined
  }

  /** The designated leader of a standby shard connects to the other replicas, so that its first seal waits for no handshake. */
  prepareToLead(): void {
    if (this.#newest?.role !== 'standby') return
    const { self, peers } = this.#options
    const { replicas } = this.#newest
    if (designatedLeader({ shardId: this.shardId, replicas: replicas.map((each) => each.nodeId) }) !== self) return
    for (const replica of replicas) if (replica.nodeId !== self) peers.prepare?.(replica.address)
  }

  /** True if the log has exactly this entry, or had it before it was trimmed. */
  holds(position: LogPosition): boolean {
    return this.#state.log.matches(position)
  }

  /** Call this when another part changed the quarantine. */
  countQuarantine(): void {
    this.#quarantined = this.#options.storage.quarantined(this.shardId)
  }

  get quarantineVersion(): number {
    return this.#quarantineVersion
  }

  /** What this log has of the logs that had its keys before. */
  get histories(): readonly KeyHistory[] {
    const { log, shard } = this.#state
    return this.keys === undefined ? [] : historiesOf(log, shard.sessions.bare, this.keys)
  }

  /** The entries of clients that are not trimmed. */
  get writes(): readonly LogEntry[] {
    const { log } = this.#state
    return log.above(log.base.index).filter(({ session }) => session !== '')
  }

  /** Whether all that the successors of this log lack is in quarantine. */
  get isCompared(): boolean {
    return this.#compared !== undefined && samePosition(this.#compared.last, this.#state.log.last)
  }

  /** Puts into quarantine what the successors lack, if the log still ends at `last` and is still unused (L11). */
  async keepLeftBehind(last: LogPosition, comparison: Comparison): Promise<void> {
    const { keys } = this
    const isSame = (): boolean => !this.#ended && this.#role() === 'none' && samePosition(last, this.#state.log.last)
    if (keys === undefined || !isSame()) return
    const lost = leftBehind(this.#state, keys, comparison)
    for (let at = 0; at < lost.length; at += NODE_LIMITS.quarantineRowsMax) {
      if (!isSame()) return
      const { promised, commitIndex } = this.#state
      const quarantine = lost.slice(at, at + NODE_LIMITS.quarantineRowsMax)
      const write = { promised, commitIndex, quarantine, install: undefined, truncateFrom: undefined, append: [] }
      await this.#options.storage.write(this.shardId, write)
    }
    if (lost.length > 0) this.#noteQuarantine()
    this.#compared = { last, hasLost: lost.length > 0 }
  }

  /** @param address the address that `from` reports for itself; may be empty */
  fedBy(from: string, address: string, token: Token): void {
    // A leader sends more appends, and then its record has come.
    if (isEarly(this.#state, { kind: 'append', token })) return
    if (address !== '') this.#addresses.set(from, address)
    if (this.#feeder === undefined || compareTokens(token, this.#feeder.token) >= 0)
      this.#feeder = { nodeId: from, token }
  }

  /** The committed index and its token, after a quorum has confirmed the token. @throws MeridianError */
  confirmedIndex(): Promise<ConfirmedIndex> {
    const { role } = this.#state
    if (role.kind !== 'leading') return Promise.reject(new MeridianError('NOT_LEADER', 'not the leader'))
    const { token } = role
    return this.quorumRead((state) => ({ token, index: state.appliedIndex }))
  }

  /**
   * Calls `evaluate` in a turn in which the state contains every write that was acknowledged more than `maxMs` ago.
   *
   * @throws MeridianError TOO_STALE
   */
  async staleRead<T>(
    maxMs: number,
    evaluate: (state: ShardState) => T,
  ): Promise<{ readonly value: T; readonly stalenessMs: number; readonly token: Token }> {
    const stalenessMs = await this.#staleReads.within(maxMs)
    return { value: evaluate(this.#state.shard), stalenessMs, token: this.agreed ?? this.#state.promised }
  }

  /** The clock may have been wrong, so the age of the state is unknown. */
  forgetFreshness(): void {
    this.#staleReads.forget()
  }

  /** True if this replica may need to act because of time alone. */
  get wantsTicks(): boolean {
    return this.#early.length > 0 || this.#start !== undefined || wantsTicks(this.#state)
  }

  /** True if others asked for the shard, but the region never told of it, and nothing of it is here. */
  get isUnheardOf(): boolean {
    const { promised, log } = this.#state
    const isEmpty = log.lastIndex === 0 && tokensEqual(promised, ZERO_TOKEN)
    return this.#newest === undefined && isEmpty && this.#replies.size === 0
  }

  /** True if the record makes this node, with this epoch, leader of a shard that it does not lead yet. */
  wouldStartLeading(record: ShardRecord, life: NodeEpoch): boolean {
    return this.#state.role.kind === 'follower' && this.#leads(record, life)
  }

  /** Stores a record, unless a newer one is known. The node leads only if the record has its current epoch. */
  learn(record: ShardRecord, life: NodeEpoch): void {
    const order = this.#newest === undefined ? 1 : compareTokens(record.token, this.#newest.token)
    if (order < 0) return
    // A record with an equal token is the same decision, perhaps with newer addresses and learners. If it is older,
    // learners may be missing for a while, but nothing else: a freeze is fixed with the token.
    this.#newest = record
    this.#leaders = withLeaderOf(this.#leaders, record)
    if (!record.learners.some((learner) => learner.nodeId === this.#joining?.node)) this.#joining = undefined
    this.#unusedSinceMs = undefined
    const ids = (replicas: readonly ReplicaAddress[]): NodeId[] => replicas.map((replica) => replica.nodeId)
    this.#step({
      kind: 'assign',
      token: record.token,
      leads: this.#leads(record, life),
      members: { replicas: ids(record.replicas), prior: record.prior === undefined ? undefined : ids(record.prior) },
      freeze: record.freeze,
      learners: ids(record.learners),
      told: highestTold(record),
    })
    this.#retryEarly()
  }

  /**
   * Begins with what this node has of the shard that this one was cut out of, if there is nothing here yet. That one
   * ends first: it accepts nothing any more, so the copy has all that it ever accepted here.
   */
  inherit(origin: ShardHost, record: ShardRecord): void {
    if (this.#state.log.lastIndex > 0) return
    origin.#retire({ generation: record.token.generation, epoch: epoch(0) })
    this.#storeKeys(record)
    this.#step({ kind: 'inherit', origin: origin.#state, originId: origin.shardId, keys: record })
  }

  /** The state at the barrier `index`. @throws MeridianError NOT_SERVING if that is not the barrier for `operation` */
  mergePieces(operation: OperationId, index: number): readonly MergePiece[] {
    if (this.#newest === undefined || this.barrier(operation)?.index !== index) throw this.#notFrozen(operation)
    return mergePieces(this.#state, this.#newest)
  }

  /**
   * Appends the state that another shard has at its barrier `index`. Returns the new end of the log.
   *
   * @throws MeridianError NOT_SERVING unless this leader has a barrier for `operation`, at `index` or above
   */
  absorb(operation: OperationId, index: number, pieces: readonly (readonly WriteItem[])[]): LogPosition {
    if (this.#newest === undefined || (this.barrier(operation)?.index ?? -1) < index) throw this.#notFrozen(operation)
    this.#step({ kind: 'absorb', keys: this.#newest, pieces })
    return this.#state.log.last
  }

  #notFrozen(operation: OperationId): MeridianError {
    return new MeridianError('NOT_SERVING', `shard ${this.shardId} changed during ${operation}; try again`)
  }

  #retire(token: Token): void {
    const members = { replicas: [], prior: undefined }
    this.#step({ kind: 'assign', leads: false, token, members, freeze: undefined, learners: [] })
  }

  /** Whether each key of which there is data lies in one of these intervals. */
  isWithin(parts: readonly KeyRange[]): boolean {
    const { shard } = this.#state
    const isKept = (key: Key): boolean => parts.some((part) => rangeContains(part, key))
    const own = this.keys
    // The log may also have keys of neighbours, from earlier cuts. So the bounds decide, if they are known.
    if (own !== undefined)
      return [own.start, ...parts.map(({ end }) => end)].every((key) => !rangeContains(own, key) || isKept(key))
    return (
      shard.full().values.every(([key]) => isKept(key)) &&
      this.writes.every(({ items }) => items.every(({ key }) => isKept(key)))
    )
  }

  remove(): void {
    this.#unusedSinceMs ??= this.#options.clock.nowMs()
    this.stepDown()
  }

  /** Present while a leadership has just begun. Resolves when it serves, ends, or takes longer than usual. */
  get starting(): Promise<void> | undefined {
    return this.#start?.promise
  }

  /** Whether there is data here that nobody has used for `ms`. Entries in quarantine keep it until the log is compared. */
  isLeftover(ms: number): boolean {
    // A copy that broke off has no log, but its parts are on disk.
    const { log, installs } = this.#state
    if (this.#unusedSinceMs === undefined || (this.#quarantined > 0 && !this.isCompared)) return false
    const isListed = this.isCompared && this.#compared?.hasLost === true
    const waitMs = isListed ? Math.min(ms, NODE_LIMITS.deleteListedAfterMs) : ms
    return this.#options.clock.nowMs() - this.#unusedSinceMs >= waitMs && (log.lastIndex > 0 || installs > 0)
  }

  /** Whether something is stored of a shard that is not assigned here: a log, a part of a copy, or lost writes. */
  get hasRemains(): boolean {
    const { log, installs } = this.#state
    return this.#unusedSinceMs !== undefined && (log.lastIndex > 0 || installs > 0 || this.#quarantined > 0)
  }

  /** Whether a log or a part of a copy is stored. */
  get hasData(): boolean {
    return this.#state.log.lastIndex > 0 || this.#state.installs > 0
  }

  /** See `foreignSpans`. */
  get foreignSpans(): readonly KeyRange[] {
    return this.keys === undefined ? [] : foreignSpans(this.#state.log, this.keys)
  }

  /** Undefined if the region has never told them. */
  get keys(): ShardKeys | undefined {
    return this.#newest ?? this.#storedKeys
  }

  /** After a restart, only its keys tell what has become of a shard that has ended. They share the fsync of the first write. */
  #storeKeys(keys: ShardKeys | undefined): void {
    if (keys === undefined || this.#storedKeys !== undefined) return
    this.#storedKeys = keys
    void this.#options.storage.storeKeys(this.shardId, keys)
  }

  /** A key of this shard, if one is known. */
  get someKey(): Key | undefined {
    return this.keys?.start ?? this.#state.shard.someKey
  }

  /** Waits anew before the data counts as a leftover. */
  used(): void {
    if (this.#unusedSinceMs !== undefined) this.#unusedSinceMs = this.#options.clock.nowMs()
  }

  /** Ends the leadership, if there is one, at once. */
  stepDown(): void {
    const { role } = this.#state
    if (role.kind === 'follower') return
    const { token, members, freeze, learners } = role
    this.#step({ kind: 'assign', leads: false, token, members, freeze, learners })
  }

  /** @throws MeridianError OUTCOME_UNKNOWN if the write may be in the log; other codes if it surely is not */
  write(
    session: string,
    items: readonly WriteItem[],
    acknowledged: () => MeridianError | undefined,
  ): Promise<readonly ItemOutcome[]> {
    const { clock, budget } = this.#options
    const arrivedMs = clock.nowMs()
    return new Promise((resolve, reject) => {
      const id = this.#await({
        acknowledge: (outcomes) => {
          budget?.wrote(clock.nowMs() - arrivedMs)
          const refused = acknowledged()
          if (refused === undefined) resolve(outcomes)
          else reject(refused)
        },
        answerRead: () => {},
        reject,
      })
      this.#step({ kind: 'write', id, session, items })
    })
  }

  /** Calls `evaluate` in the turn in which a quorum has confirmed the token. */
  quorumRead<T>(evaluate: (state: ShardState) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const id = this.#await({
        acknowledge: () => {},
        answerRead: () => {
          try {
            resolve(evaluate(this.#state.shard))
          } catch (error) {
            reject(error)
          }
        },
        reject,
      })
      this.#step({ kind: 'read', id })
    })
  }

  /**
   * A seal or append of a node that says that it leads.
   *
   * @param address see `fedBy`
   * @throws MeridianError FORBIDDEN if it does not
   */
  leaderRequest(from: string, request: ReplicaRequest, address = ''): Promise<ReplicaResponse> {
    this.used()
    const answer = this.#answer(from === '' ? undefined : nodeId(from), request, () => {
      checkLeader({ newest: this.#newest, leaders: this.#leaders, promised: this.#state.promised }, from, request.token)
      if (request.kind === 'append') this.fedBy(from, address, request.token)
    })
    return answer.then((response) =>
      response.kind === 'append' && this.#isJoining
        ? { ...response, copyRate: this.#options.budget?.receives(from, backlogBytes(request)) }
        : response,
    )
  }

  replicaRequest(from: NodeId | undefined, request: ReplicaRequest): Promise<ReplicaResponse> {
    this.used()
    const answer = this.#answer(from, request)
    if (request.kind !== 'state' || from === undefined) return answer
    this.#sync.fetches(from, request.part)
    return answer.then(async (response) => {
      // A call ends after 5 s and is repeated. If the turn came in between, the part must not wait for another one.
      const part = response.kind === 'state' ? `${response.base.index} ${response.part}` : undefined
      if (part === undefined || this.#granted.get(from) === part) return response
      await this.#turnToCopy(from, stateBytes(response))
      this.#granted.set(from, part)
      return response
    })
  }

  /** See `CopyBudget.take`. Writes may be waiting for a replica that votes, or for the copy of a frozen shard. */
  #turnToCopy(to: NodeId, bytes: number): Promise<void> | undefined {
    const { replicas = [], prior = [], freeze } = this.#newest ?? {}
    const isUrgent = freeze !== undefined || [...replicas, ...prior].some((replica) => replica.nodeId === to)
    if (isUrgent) return undefined
    // A copy begins again if the leader has to trim what the copy still needs. So it hurries to its end once the log has grown long.
    const { log, bounds } = this.#state
    const joining = this.#joining?.node === to ? this.#joining : undefined
    if (joining) joining.isLate ||= 4 * log.length >= bounds.logEntriesHeld || 4 * log.bytes >= bounds.logBytesHeld
    const copyRate = joining?.isLate === false ? joining.copyRate : undefined
    return this.#options.budget?.take({ shard: this.shardId, to, bytes, copyRate })
  }

  /** Whether the replica moves to this node. A standby copy does not count: its lag would be lost in a takeover. */
  get #isJoining(): boolean {
    const { self } = this.#options
    return this.#newest?.role === 'owner' && this.#newest.learners.some((learner) => learner.nodeId === self)
  }

  /** @param admit called just before the request is handled, which may be after a wait; throws to refuse it */
  #answer(from: NodeId | undefined, request: ReplicaRequest, admit?: () => void): Promise<ReplicaResponse> {
    return new Promise((resolve, reject) => {
      const id = ++this.#ids
      this.#replies.set(id, resolve)
      const handle = (): void => {
        try {
          admit?.()
        } catch (error) {
          this.#replies.delete(id)
          reject(error)
          return
        }
        this.#step({ kind: 'request', id, from, request })
      }
      // The record of a new leader reaches the replicas at about the same time as the leader's first request.
      if (isEarly(this.#state, request) && this.#early.length < NODE_LIMITS.earlyRequestsMax)
        this.#early = [
          ...this.#early,
          { request, handle, untilMs: this.#options.clock.nowMs() + NODE_LIMITS.earlyMsMax },
        ]
      else handle()
    })
  }

  tick(): void {
    this.#retryEarly()
    this.#step({ kind: 'tick' })
  }

  /** Handles the early requests whose record has come, and refuses those that have waited too long. */
  #retryEarly(): void {
    const early = this.#early
    if (early.length === 0) return
    const nowMs = this.#options.clock.nowMs()
    const waits = ({ request, untilMs }: EarlyRequest): boolean => nowMs < untilMs && isEarly(this.#state, request)
    this.#early = early.filter(waits)
    for (const each of early) if (!this.#early.includes(each)) each.handle()
  }

  /** Stops all work. Callers that still wait get "unknown". */
  end(): void {
    this.#ended = true
    this.#start?.resolve()
    this.held.releaseAll()
    for (const waiting of this.#waiting.values())
      waiting.reject(new MeridianError('OUTCOME_UNKNOWN', 'the node is shutting down'))
    this.#waiting.clear()
  }

  #await(waiting: Waiting): number {
    const id = ++this.#ids
    this.#waiting.set(id, waiting)
    return id
  }

  #leads({ leader }: ShardRecord, life: NodeEpoch): boolean {
    return leader?.nodeId === this.#options.self && leader.nodeEpoch === life
  }

  #role(): ShardRole {
    if (this.#unusedSinceMs !== undefined) return 'none'
    const name = roleName(this.#state.role)
    if (name === 'serving' || name === 'follower') return name
    return 'sealing'
  }

  #step(event: ReplicaEvent): void {
    if (this.#ended) return
    let effects: Effect[]
    try {
      effects = step(this.#state, event, this.#options.clock.nowMs())
    } catch (error) {
      // After a broken invariant, the core must not run another step, and nobody may get an answer from it.
      this.#ended = true
      this.#options.log.error({ err: error, shard: this.shardId }, 'invariant broken')
      this.#options.onBroken(error)
      return
    }
    for (const effect of effects) this.#perform(effect)
    this.#staleReads.moved()
    this.held.look()
    if (
      this.#start !== undefined &&
      (this.#role() !== 'sealing' || this.#options.clock.nowMs() >= this.#start.untilMs)
    ) {
      this.#start.resolve()
      this.#start = undefined
    }
  }

  #perform(effect: Effect): void {
    const { storage, log } = this.#options
    switch (effect.kind) {
      case 'persist':
        this.#storeKeys(this.#newest)
        // The log already looks like that of the new leader. A report must not show it without its quarantine.
        if (effect.write.quarantine.length > 0) {
          this.#quarantined ||= effect.write.quarantine.length
          this.#quarantineVersion += 1
        }
        void storage
          .write(this.shardId, effect.write)
          .then(() => this.#persisted(effect.ticket, effect.write.quarantine.length > 0))
        return
      case 'stage':
        void storage.stage(this.shardId, effect.id, effect.piece)
        return
      case 'inherit':
        void storage.inherit(this.shardId, effect)
        return
      case 'trim':
        void storage.checkpoint(this.shardId, this.#state.shard.takeDirty(), effect.base)
        return
      case 'send':
        this.#send(effect.to, effect.request)
        return
      case 'reply': {
        const resolve = this.#replies.get(effect.id)
        this.#replies.delete(effect.id)
        if (resolve === undefined) return
        if (effect.durable) void storage.settled().then(() => resolve(effect.response))
        else resolve(effect.response)
        return
      }
      case 'acknowledge':
        this.#take(effect.id)?.acknowledge(effect.outcomes)
        return
      case 'unknown':
        this.#take(effect.id)?.reject(new MeridianError('OUTCOME_UNKNOWN', effect.why))
        return
      case 'refuse':
        this.#take(effect.id)?.reject(new MeridianError(effect.code, effect.why))
        return
      case 'answer-read':
        this.#take(effect.id)?.answerRead()
        return
      case 'role':
        if (effect.from === 'follower')
          this.#start ??= {
            ...Promise.withResolvers(),
            untilMs: this.#options.clock.nowMs() + NODE_LIMITS.holdWritesMs,
          }
        log.info(
          { shard: this.shardId, token: formatToken(effect.token), from: effect.from, to: effect.to, why: effect.why },
          'shard role',
        )
        return
    }
  }

  #persisted(ticket: number, quarantined: boolean): void {
    if (quarantined) this.#noteQuarantine()
    this.#step({ kind: 'persisted', ticket })
  }

  #noteQuarantine(): void {
    if (this.#ended) return
    this.countQuarantine()
    this.#quarantineVersion += 1
    this.#options.log.warn(
      { shard: this.shardId, entries: this.#quarantined },
      'entries missing from the log of a higher generation were put in quarantine',
    )
  }

  #take(id: number): Waiting | undefined {
    const waiting = this.#waiting.get(id)
    this.#waiting.delete(id)
    return waiting
  }

  #send(to: NodeId, request: ReplicaRequest): void {
    const bytes = backlogBytes(request)
    const retry = request.kind === 'append' ? this.#options.retries?.turn(this.shardId, to) : undefined
    const isSlowInstall =
      request.kind === 'append' && request.install && this.#joining?.node === to && this.#joining.copyRate < Infinity
    const pause = isSlowInstall ? this.#options.budget?.pause() : undefined
    const turn = retry ?? pause ?? (bytes === 0 ? undefined : this.#turnToCopy(to, bytes))
    if (turn === undefined) this.#ask(to, request)
    else void turn.then(() => this.#ask(to, request))
  }

  #ask(to: NodeId, request: ReplicaRequest): void {
    if (this.#ended) return
    const settle = (event: ReplicaEvent): void => {
      this.#options.retries?.note(this.shardId, to, event.kind === 'response')
      this.#step(event)
      if (request.kind === 'append') this.#sync.appended(to, event.kind === 'response', this.#options.clock.nowMs())
    }
    const address = this.#addressOf(to)
    this.#options.peers.ask(address, this.shardId, request).then(
      (response) => {
        this.#noteCopy(to, response)
        settle({ kind: 'response', from: to, request, response })
      },
      (error: unknown) => {
        this.#options.log.debug(
          { shard: this.shardId, to, request: request.kind, err: error },
          'replica did not answer',
        )
        settle({ kind: 'unanswered', from: to, request })
      },
    )
  }

  #noteCopy(from: NodeId, response: ReplicaResponse): void {
    if (response.kind === 'state' && this.#isJoining) this.#options.budget?.receives(from, stateBytes(response))
    if (response.kind !== 'append') return
    const { copyRate } = response
    const before = this.#joining?.node === from ? this.#joining : undefined
    if (copyRate !== undefined) this.#joining = { node: from, copyRate, isLate: before?.isLate ?? false }
    else if (before !== undefined) this.#joining = undefined
  }

  #askLeader(): Promise<ConfirmedIndex> {
    const { self, peers, confirm } = this.#options
    const leader = this.#newest?.leader?.nodeId ?? this.#feeder?.nodeId
    if (leader === undefined)
      return Promise.reject(new MeridianError('NO_ROUTE', 'this node knows no leader of the shard'))
    if (leader === self) return confirm(this)
    return peers.confirmedIndex(this.#addressOf(nodeId(leader)), this.shardId)
  }

  #addressOf(node: NodeId): string {
    const { replicas = [], prior = [], learners = [] } = this.#newest ?? {}
    const named = [...replicas, ...prior, ...learners].find((replica) => replica.nodeId === node)
    return named === undefined || named.address === '' ? (this.#addresses.get(node) ?? '') : named.address
  }
}
