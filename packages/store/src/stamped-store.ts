import { formatTimestamp } from '@meridian/hlc'
import type { MessageClock, Timestamp } from '@meridian/hlc'
import { callOrigin, currentTrace, isTracing, tracedFrom } from '@meridian/loop'
import { AUDIT_KEY, auditRecord, decodeStamp, ORDERING_PREFIXES, STAMP_KEY, TRACE_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { AnswerFirst } from './answer-first.ts'
import { STORE_OPERATIONS_MAX } from './store.ts'
import type {
  LeaseId,
  Listing,
  ListOptions,
  MemberChange,
  ReadOptions,
  Store,
  StoreLease,
  StoreMember,
  StoreRecord,
  StoreStatus,
  Txn,
  TxnOutcome,
  WatchEvent,
  WatchOptions,
} from './store.ts'

/** What a transaction cannot tell about itself, for the audit log. */
export interface Auditor {
  /** Name of this process. */
  readonly server: string
  /** A record as this process knows it. Undefined if there is none, or if it does not follow such records. */
  readonly known: (key: string) => StoreRecord | undefined
  /** For a transaction without a stamp of its own. */
  readonly stamp: () => Timestamp
}

/**
 * A store for a process that issues stamps. Before an ordering event is delivered, the clock merges its stamp. So all
 * stamps that are issued because of the event are greater, also in another tier (I29).
 *
 * Records do not contain their stamps. The transaction that writes a record also writes the tier's last stamp. So a
 * stamp that is at least as new as the record covers it.
 *
 * If a stamp is too far ahead of this process's clock, it is not merged, but the record is still delivered. Ownership
 * must not depend on a clock.
 *
 * With an `auditor`, each transaction that is no routine also writes what it changes, for whom, and why. It does so here, so that
 * no operation can forget it.
 */
export class StampedStore implements Store {
  readonly #inner: Store
  readonly #hlc: MessageClock
  readonly #auditor: Auditor | undefined
  readonly #answers: AnswerFirst | undefined
  /** The clock has merged the stamps of all revisions up to this one. */
  #merged = 0n as Revision
  #lastStamp: Timestamp | undefined

  /** @param giveWay see {@link AnswerFirst} */
  constructor(inner: Store, hlc: MessageClock, auditor?: Auditor, giveWay?: () => Promise<void>) {
    this.#inner = inner
    this.#hlc = hlc
    this.#auditor = auditor
    this.#answers = giveWay && new AnswerFirst(giveWay)
  }

  /** The last stamp of the tier, as far as reads and watches have shown it. */
  get lastStamp(): Timestamp | undefined {
    return this.#lastStamp
  }

  async get(key: string, options?: ReadOptions): Promise<StoreRecord | undefined> {
    const record = await this.#inner.get(key, options)
    if (record !== undefined) await this.#merge([record], options?.signal)
    return record
  }

  async list(prefix: string, options?: ListOptions): Promise<Listing> {
    const listing = await this.#inner.list(prefix, options)
    await this.#merge(listing.records, options?.signal)
    return listing
  }

  async txn(txn: Txn, signal?: AbortSignal): Promise<TxnOutcome> {
    const [audited, answers] = [this.#audited(txn), callOrigin() && this.#answers]
    const send: Store['txn'] = (sent, until) => this.#traced(sent, until)
    const outcome = await (answers?.commit(audited, signal, send) ?? send(audited, signal))
    if (!outcome.committed) await this.#merge(outcome.records, signal)
    return outcome
  }

  #audited(txn: Txn): Txn {
    const { operations, audited = operations, why } = txn
    const auditor = this.#auditor
    if (auditor === undefined || operations.some(({ key }) => key === AUDIT_KEY)) return txn
    const writes = audited.map((each) => ({
      key: each.key,
      before: auditor.known(each.key)?.value,
      value: each.kind === 'put' ? each.value : undefined,
    }))
    const record = auditRecord(writes, () => {
      const stamp = writes.find(({ key }) => key === STAMP_KEY)?.value
      return {
        stamp: stamp === undefined ? formatTimestamp(auditor.stamp()) : String(Buffer.from(stamp)),
        server: auditor.server,
        ...(why === undefined ? {} : { why }),
        ...callOrigin(),
      }
    })
    if (record === undefined) return txn
    const put = { kind: 'put', key: AUDIT_KEY, value: Buffer.from(JSON.stringify(record)) } as const
    return { ...txn, operations: [...operations, put] }
  }

  #traced(txn: Txn, signal: AbortSignal | undefined): Promise<TxnOutcome> {
    const trace = currentTrace()
    const { operations } = txn
    if (trace === undefined || operations.length === 0 || operations.length >= STORE_OPERATIONS_MAX)
      return this.#inner.txn(txn, signal)
    const records = operations.map(({ key }) => key).join(' ')
    return tracedFrom(trace, 'commit', { records }, () => {
      const put = { kind: 'put', key: TRACE_KEY, value: Buffer.from(currentTrace() ?? trace) } as const
      return this.#inner.txn({ ...txn, operations: [...operations, put] }, signal)
    })
  }

  async *watch(options: WatchOptions): AsyncGenerator<WatchEvent, void> {
    const { prefixes } = options
    if (!prefixes.some(isOrdering)) {
      yield* this.#inner.watch(options)
      return
    }
    const also = isTracing() ? [STAMP_KEY, TRACE_KEY] : [STAMP_KEY]
    for await (const event of this.#inner.watch({ ...options, prefixes: [...prefixes, ...also] })) {
      if (event.kind !== 'changes') {
        yield event
        continue
      }
      const { revision } = event
      const stamp = event.changes.find(({ key }) => key === STAMP_KEY)?.value
      if (stamp !== undefined) this.#learn(stamp, revision)
      const answered = this.#answers?.before(revision, event.changes)
      if (answered !== undefined) await answered
      const trace = event.changes.find(({ key }) => key === TRACE_KEY)?.value
      const changes = event.changes.filter(({ key }) => !also.includes(key))
      if (changes.length === 0) yield { kind: 'progress', revision }
      else yield { kind: 'changes', revision, changes, ...(trace === undefined ? {} : { trace: String(trace) }) }
    }
  }

  grantLease(ttlMs: number, signal?: AbortSignal): Promise<StoreLease> {
    return this.#inner.grantLease(ttlMs, signal)
  }

  renewLease(id: LeaseId, signal?: AbortSignal): Promise<number | undefined> {
    return this.#inner.renewLease(id, signal)
  }

  revokeLease(id: LeaseId, signal?: AbortSignal): Promise<void> {
    return this.#inner.revokeLease(id, signal)
  }

  status(signal?: AbortSignal): Promise<StoreStatus> {
    return this.#inner.status(signal)
  }

  members(signal?: AbortSignal): Promise<readonly StoreMember[]> {
    return this.#inner.members(signal)
  }

  moveLeader(memberId: string, signal?: AbortSignal): Promise<void> {
    return this.#inner.moveLeader(memberId, signal)
  }

  changeMembers(change: MemberChange, signal?: AbortSignal): Promise<void> {
    return this.#inner.changeMembers(change, signal)
  }

  makeRoom(revision: Revision, signal?: AbortSignal): Promise<void> {
    return this.#inner.makeRoom(revision, signal)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#inner[Symbol.asyncDispose]()
  }

  /**
   * Needs a read only for ordering records that no watch has delivered yet. The nearest member answers it, if it has
   * them.
   */
  async #merge(records: readonly StoreRecord[], signal: AbortSignal | undefined): Promise<void> {
    const told = records.find(({ key }) => key === STAMP_KEY)
    if (told !== undefined) this.#learn(told.value, told.modRevision)
    let newest = this.#merged
    for (const { key, modRevision } of records) if (modRevision > newest && isOrdering(key)) newest = modRevision
    if (newest === this.#merged) return
    const abort = signal === undefined ? {} : { signal }
    let last = await this.#inner.get(STAMP_KEY, { ...abort, consistency: 'local' })
    if (last === undefined || last.modRevision < newest) last = await this.#inner.get(STAMP_KEY, abort)
    if (last !== undefined) this.#learn(last.value, last.modRevision)
  }

  #learn(stamp: Uint8Array, revision: Revision): void {
    const learned = decodeStamp(stamp)
    this.#hlc.receive(learned)
    if (revision <= this.#merged) return
    this.#merged = revision
    this.#lastStamp = learned
  }
}

const isOrdering = (key: string): boolean => ORDERING_PREFIXES.some((prefix) => key.startsWith(prefix))
