import type { HybridClock, Timestamp } from '@meridian/hlc'
import { backoffMs, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { StampedWriter } from '@meridian/store'
import type { Guard, Operation, Store, StoreRecord, TxnOutcome } from '@meridian/store'
import {
  decideOwnership,
  deletedKey,
  encodeOpening,
  encodeRange,
  INCARNATION_KEY,
  isDeletedBy,
  isMeridianError,
  MeridianError,
  openingKey,
  operationKey,
  rangeKey,
  schemaSubject,
  STAMP_KEY,
  subjectKey,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  OperationId,
  OwnershipChange,
  OwnershipCommand,
  OwnershipContext,
  OwnershipDecision,
  RangeDescriptor,
  Revision,
} from '@meridian/topology'
import { budgetHoldKey, encodeBudgetHold, holdAfter } from '../region-lease/budget-hold.ts'
import type { GlobalView } from '../global-view.ts'
import { unmetered } from './operation-meter.ts'
import type { OperationMeter } from './operation-meter.ts'
import { RangeIds } from './range-ids.ts'
import type { IdClaim } from './range-ids.ts'
import { resentTxn } from './resent-txn.ts'
import type { LeaderChanges } from './resent-txn.ts'
import { heirsOf, schemaRefusal, unfinishedObstacle } from './schema-guard.ts'
import type { HeirObjection } from './schema-guard.ts'
import { encodeOperation, fingerprintOf, repeatedOutcome } from './operation-record.ts'
import type { OperationRecord } from './operation-record.ts'

/** How often one mutation is decided again because another one came first. */
const ATTEMPTS_MAX = 16
/** How often the outcome of a transaction without an answer is looked up. */
const READ_BACK_ATTEMPTS_MAX = 5
const BACKOFF = { delayMsMin: 5, delayMsMax: 500 }
/** How long a mutation waits for this server to apply the change that refused it, ms. */
const CATCH_UP_MS = 10_000
/**
 * How long a mutation is sent again if G does not answer, ms. This is longer than a change of G's leader takes, so such
 * a change delays a request but does not fail it.
 */
const UNANSWERED_MS_MAX = 5000
const UNANSWERED_BACKOFF = { delayMsMin: 50, delayMsMax: 1000 }

const NONE = 0n as Revision

export interface OwnershipOutcome {
  /** The range descriptors after the operation. */
  readonly ranges: readonly RangeDescriptor[]
  /** Revision of G at which they were committed. For a repeated call, the revision at which they were found. */
  readonly revision: Revision
}

/**
 * Further guards and writes in the one transaction of a mutation. Examples are a leadership, a region's lease, and the
 * journal entry of an operation that the mutation is a step of.
 */
export interface Company {
  /** Guards by revision. If one fails, the mutation is refused for good and not decided again. */
  readonly guards: readonly RevisionGuard[]
  readonly operations: (change: OwnershipChange) => readonly Operation[]
  /** The error for a failed guard. */
  readonly refusal: (key: string) => MeridianError
  /** Sends the transaction in place of the store. */
  readonly via?: Pick<Store, 'txn'>
  /** Refuses by throwing. It runs before each decision, so it sees the ranges that the commit compares. */
  readonly check?: () => void
  /** See `OperationRecord`. */
  readonly isAsked?: true
}

export type RevisionGuard = Extract<Guard, { kind: 'mod-revision' | 'create-revision' }>

/** A guard that fails unless the record is as the view shows it, or absent in both. */
export const asApplied = (view: Pick<GlobalView, 'record'>, key: string): RevisionGuard => ({
  kind: 'mod-revision',
  key,
  equals: view.record(key)?.modRevision ?? NONE,
})

export const ALONE: Company = {
  guards: [],
  operations: () => [],
  refusal: (key) => new MeridianError('INTERNAL', `assertion: an unexpected comparison of ${key}`),
}

/** For the request of a person or an application. */
export const ASKED: Company = { ...ALONE, isAsked: true }

function objectionOf({ check }: Company): OwnershipDecision | undefined {
  try {
    check?.()
    return undefined
  } catch (error) {
    if (isMeridianError(error)) return { ok: false, error }
    throw error
  }
}

/** Names of operations in measurements, where they differ from the kind of the command. */
const METER_NAMES: Partial<Record<OwnershipCommand['kind'], string>> = {
  'commit-transfer': 'transfer-commit',
  'take-over': 'takeover',
}

export interface OwnershipOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly hlc: HybridClock
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
  /** Gets each mutation, by the kind of its command, and each linearizable read as `lookup`. */
  readonly meter?: OperationMeter
  /**
   * Reports a new leader of G. Then requests that the old one dropped are sent again at once, and not only after
   * seconds.
   */
  readonly leaderChanges?: LeaderChanges
  /** Absent: every region has every schema version. */
  readonly heirObjection?: HeirObjection
  readonly shardsOf?: OwnershipContext['shardsOf']
}

/**
 * Ownership of ranges, decided in the global tier. Any server of any region may decide, because each mutation is one
 * guarded transaction. The guards: every range descriptor that was read is unchanged, the keyspace was not deleted since, and the operation id is new.
 * So changes of different ranges do not refuse each other: see `RangeIds` for new ids, and `StampedWriter` for the stamp.
 *
 * The decision uses this server's mirror of G, which costs no round trip. If the mirror was behind, a guard refuses,
 * and the mutation is decided again on the newer state. So a mutation costs one WAN commit, and one more for each other
 * change of its ranges that comes first.
 */
export class OwnershipService {
  readonly #options: OwnershipOptions
  readonly #writer: StampedWriter
  readonly #ids: RangeIds
  /**
   * Revision that the view must hold before the next mutation. So own earlier writes do not cause a refused attempt.
   */
  #appliedNeeded: Revision = NONE

  constructor(options: OwnershipOptions) {
    this.#options = options
    this.#writer = new StampedWriter(options.store, options.hlc, 'global')
    this.#ids = new RangeIds(options.view)
  }

  /**
   * Changes ownership.
   *
   * @throws MeridianError of `decideOwnership`; OPERATION_REUSED; CLOCK_OFFSET; OUTCOME_UNKNOWN when the transaction
   * was not answered and its outcome could not be read. It is safe to call again with the same operation id.
   */
  async mutate(
    operation: OperationId,
    command: OwnershipCommand,
    signal: AbortSignal,
    company: Company = ALONE,
  ): Promise<OwnershipOutcome> {
    const { view, clock, meter = unmetered } = this.#options
    const startedMs = clock.nowMs()
    const unanswered = new Unanswered(clock)
    let outcome: OwnershipOutcome
    try {
      outcome = await this.#mutate(operation, command, company, unanswered, signal)
    } catch (error) {
      throw unanswered.verdict(error)
    }
    this.#need(outcome.revision)
    const deleted = view.deleted.get(command.keyspace)
    if (deleted?.finished === true && outcome.ranges.some((range) => isDeletedBy(deleted, range.generation))) {
      const message = `operation ${operation} changed a keyspace ${command.keyspace} that was deleted since: use a new operation id`
      throw new MeridianError('OPERATION_REUSED', message)
    }
    meter(METER_NAMES[command.kind] ?? command.kind, clock.nowMs() - startedMs)
    return outcome
  }

  async #mutate(
    operation: OperationId,
    command: OwnershipCommand,
    company: Company,
    unanswered: Unanswered,
    signal: AbortSignal,
  ): Promise<OwnershipOutcome> {
    const { view, clock, random, heirObjection, shardsOf } = this.#options
    const fingerprint = fingerprintOf(command)
    this.#ids.expect(command)
    await this.seeOwnChanges(signal)
    let caughtUp = false
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      await this.#writer.ready(signal)
      const stamp = this.#writer.stamp()
      const tombstone = deletedKey(command.keyspace)
      const deleted = view.deleted.get(command.keyspace)
      if (deleted === undefined && view.record(tombstone) !== undefined)
        throw new MeridianError('VERSION_MISMATCH', `${tombstone} cannot be read: see meridian status`)
      const { decided, claim } = this.#ids.decide(
        command,
        (nextRangeId) =>
          objectionOf(company) ??
          decideOwnership(view.ranges, command, {
            operation,
            stamp,
            deleted,
            nextRangeId,
            shardsOf,
            clusterVersion: view.clusterVersion,
          }),
      )
      const heirs = decided.ok ? heirsOf(command, decided) : []
      const unfinished = command.kind === 'begin-transfer' && unfinishedObstacle(view.subjects, command.keyspace)
      const behind = unfinished
        ? new MeridianError('SCHEMA_BEHIND', unfinished)
        : heirObjection && schemaRefusal(heirs, heirObjection)
      const decision = behind === undefined ? decided : ({ ok: false, error: behind } as const)
      if (!decision.ok) {
        // The mirror may be behind. Also, a repeated split finds the bound that it made itself. So the error is thrown
        // only if the operation was not committed before, and the refusal remains on a view that has caught up with G.
        if (caughtUp) throw decision.error
        const [done] = await Promise.all([this.#readBack(operation, fingerprint, signal), this.catchUp(signal)])
        if (done !== undefined) return done
        caughtUp = true
        continue
      }
      // So no gate comes between the decision and its commit.
      const schema = heirs.length === 0 ? [] : [asApplied(view, subjectKey(schemaSubject(command.keyspace)))]
      const outcome = await this.#commit(
        operation,
        fingerprint,
        stamp,
        decision,
        [...this.#guards(operation, decision), asApplied(view, tombstone), ...schema],
        company,
        claim,
        unanswered,
        signal,
      )
      if (outcome.kind === 'done') return outcome.outcome
      if (outcome.kind === 'unanswered') {
        // Sending it again has no second effect, because the guards compare its operation id.
        const pauseMs = unanswered.pauseMs(outcome.error, random)
        caughtUp = false
        await clock.sleep(pauseMs, signal)
        continue
      }
      if (attempt > 0) await clock.sleep(backoffMs(BACKOFF, attempt, random), signal)
      await this.#applied(outcome.revision, signal)
    }
    throw new MeridianError('RANGE_BUSY', `other changes came first ${ATTEMPTS_MAX} times in a row; try again`)
  }

  /** The range that holds `key`, at some moment after this call began. Costs the round trip of a commit. */
  async lookup(keyspace: KeyspaceName, key: Key, signal: AbortSignal): Promise<RangeDescriptor> {
    await this.catchUp(signal)
    return this.lookupLocal(keyspace, key)
  }

  /** Like `lookup`, but as this server has applied G. Costs nothing. */
  lookupLocal(keyspace: KeyspaceName, key: Key): RangeDescriptor {
    const range = this.#options.view.ranges.find(keyspace, key)
    if (range === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `no keyspace ${keyspace}`)
    return range
  }

  /** Resolves when the view holds everything that was committed in G before this call. */
  async catchUp(signal: AbortSignal): Promise<void> {
    const { store, clock, meter = unmetered } = this.#options
    const startedMs = clock.nowMs()
    const { revision } = await store
      .list(INCARNATION_KEY, { consistency: 'linearizable', signal })
      .catch((cause: unknown) => {
        if (signal.aborted || !isMeridianError(cause, 'UNAVAILABLE')) throw cause
        const message = `this region cannot reach a majority of the global tier: ${cause.message}`
        throw new MeridianError('UNAVAILABLE', message, { cause, details: cause.details })
      })
    await this.#applied(revision, signal)
    meter('lookup', clock.nowMs() - startedMs)
  }

  /** Resolves when the view holds the mutations of this server, which are answered before it does. Costs no round trip. */
  seeOwnChanges(signal: AbortSignal): Promise<void> {
    return this.#applied(this.#appliedNeeded, signal)
  }

  #need(revision: Revision): void {
    if (revision > this.#appliedNeeded) this.#appliedNeeded = revision
  }

  /** Resolves when the view holds `revision`. @throws MeridianError UNAVAILABLE when that takes too long */
  async #applied(revision: Revision, signal: AbortSignal): Promise<void> {
    const { view, clock } = this.#options
    // This is the usual case, and it needs no timer.
    if (view.revision >= revision) return
    await withTimeLimit(clock, CATCH_UP_MS, (late) => view.mirror.waitFor(revision, late), signal)
  }

  async #commit(
    operation: OperationId,
    fingerprint: string,
    stamp: Timestamp,
    decision: OwnershipChange,
    own: readonly Guard[],
    company: Company,
    claim: IdClaim | undefined,
    unanswered: Unanswered,
    signal: AbortSignal,
  ): Promise<
    | { readonly kind: 'done'; readonly outcome: OwnershipOutcome }
    | { readonly kind: 'again'; readonly revision: Revision }
    | { readonly kind: 'unanswered'; readonly error: MeridianError }
  > {
    const { store, log, leaderChanges = unseen } = this.#options
    const guards = [...own, ...company.guards, ...(claim ? [claim.guard] : [])]
    const operations = [
      ...this.#operations(operation, { fingerprint, wallMs: stamp.wallMs, isAsked: company.isAsked }, decision),
      ...(claim ? [claim.put] : []),
      ...company.operations(decision),
    ]
    const read = new Set([operationKey(operation), ...company.guards.map(({ key }) => key)])
    let outcome: TxnOutcome
    try {
      const txn = this.#writer.stamped({ guards, operations, onRefusalRead: [...read] }, stamp)
      const answered = await resentTxn(company.via ?? store, txn, leaderChanges, signal)
      if (answered.unanswered > 0) unanswered.left(operation)
      outcome = answered.outcome
    } catch (error) {
      if (isMeridianError(error, 'UNAVAILABLE')) return { kind: 'unanswered', error }
      if (!isMeridianError(error) || !error.isOutcomeUnknown || signal.aborted) throw error
      log.warn({ operation }, 'mutation unanswered, reading back')
      const done = await this.#readBack(operation, fingerprint, signal).catch((failure: unknown) => {
        if (isMeridianError(failure, 'OUTCOME_UNKNOWN')) return undefined
        throw failure
      })
      if (done !== undefined) return { kind: 'done', outcome: done }
      // A full store would refuse the next attempt too.
      if (error.code === 'STORE_FULL') throw error
      return { kind: 'unanswered', error }
    }
    this.#need(outcome.revision)
    this.#writer.learn(outcome)
    if (outcome.committed) {
      claim?.committed()
      return { kind: 'done', outcome: { ranges: decision.puts, revision: outcome.revision } }
    }
    const before = outcome.records.find(({ key }) => key === operationKey(operation))
    if (before !== undefined) return { kind: 'done', outcome: repeated(before, operation, fingerprint) }
    const failed = company.guards.find((guard) => !holds(guard, outcome.records))
    if (failed !== undefined) throw company.refusal(failed.key)
    claim?.refused()
    return { kind: 'again', revision: outcome.revision }
  }

  #guards(operation: OperationId, decision: OwnershipChange): Guard[] {
    const { view } = this.#options
    const touched = decision.touched.map((range) => asApplied(view, rangeKey(range.keyspace, range.start)))
    const created = decision.puts
      .map((range) => rangeKey(range.keyspace, range.start))
      .filter((key) => view.record(key) === undefined)
      .map((key): Guard => ({ kind: 'create-revision', key, equals: NONE }))
    return [{ kind: 'create-revision', key: operationKey(operation), equals: NONE }, ...touched, ...created]
  }

  #operations(operation: OperationId, record: Omit<OperationRecord, 'ranges'>, decision: OwnershipChange): Operation[] {
    const put = (key: string, value: Uint8Array | string): Operation => ({
      kind: 'put',
      key,
      value: Buffer.from(value),
    })
    const hold = holdAfter(decision)
    return [
      ...(hold === undefined ? [] : [put(budgetHoldKey(operation), encodeBudgetHold(hold))]),
      put(operationKey(operation), encodeOperation({ ...record, ranges: decision.puts })),
      ...decision.removes.map((range): Operation => ({ kind: 'delete', key: rangeKey(range.keyspace, range.start) })),
      ...decision.puts.map((range) => put(rangeKey(range.keyspace, range.start), encodeRange(range))),
      ...[...(decision.openings ?? [])].map(([id, bounds]) => put(openingKey(id), encodeOpening(bounds))),
    ]
  }

  async #readBack(
    operation: OperationId,
    fingerprint: string,
    signal: AbortSignal,
  ): Promise<OwnershipOutcome | undefined> {
    const { store, clock, random } = this.#options
    for (let attempt = 0; attempt < READ_BACK_ATTEMPTS_MAX; attempt += 1) {
      try {
        const record = await store.get(operationKey(operation), { consistency: 'linearizable', signal })
        if (record === undefined) return undefined
        // The commit may have taken a greater stamp than it was sent with.
        const last = await store.get(STAMP_KEY, { consistency: 'linearizable', signal })
        if (last !== undefined) this.#writer.observe(last)
        return repeated(record, operation, fingerprint)
      } catch (error) {
        if (!isMeridianError(error, 'UNAVAILABLE')) throw error
        await clock.sleep(backoffMs(BACKOFF, attempt, random), signal)
      }
    }
    throw new MeridianError('OUTCOME_UNKNOWN', `operation ${operation} was sent and its outcome could not be read back`)
  }
}

const unseen: LeaderChanges = () => () => {}

/** Attempts of one mutation that G did not answer. They may still take effect. */
class Unanswered {
  readonly #clock: Clock
  /** Error of the first attempt that may have taken effect, or may still do so. */
  #unknown: MeridianError | undefined
  #untilMs: number | undefined
  #times = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Pause before the next attempt, ms. @throws `error` when the time is up */
  pauseMs(error: MeridianError, random: () => number): number {
    if (error.code === 'OUTCOME_UNKNOWN') this.#unknown ??= error
    this.#untilMs ??= this.#clock.nowMs() + UNANSWERED_MS_MAX
    if (this.#clock.nowMs() >= this.#untilMs) throw error
    this.#times += 1
    return backoffMs(UNANSWERED_BACKOFF, this.#times - 1, random)
  }

  /** An attempt was sent again before its answer came. */
  left(operation: OperationId): void {
    this.#unknown ??= new MeridianError('OUTCOME_UNKNOWN', `an attempt of operation ${operation} was not answered`)
  }

  /** If the outcome of an attempt is unknown, a later refusal does not prove that there was no effect. */
  verdict(error: unknown): unknown {
    return isMeridianError(error, 'OPERATION_REUSED') ? error : (this.#unknown ?? error)
  }
}

export function holds(guard: RevisionGuard, records: readonly StoreRecord[]): boolean {
  const record = records.find(({ key }) => key === guard.key)
  const revision = guard.kind === 'mod-revision' ? record?.modRevision : record?.createRevision
  return (revision ?? NONE) === guard.equals
}

function repeated(record: StoreRecord, operation: OperationId, fingerprint: string): OwnershipOutcome {
  return { ranges: repeatedOutcome(record.value, operation, fingerprint).ranges, revision: record.modRevision }
}
