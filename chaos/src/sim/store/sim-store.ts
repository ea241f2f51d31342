import { ZERO_TIMESTAMP } from '@meridian/hlc'
import { AnswerNotNeeded, checkTxn } from '@meridian/store'
import type {
  LeaseId,
  Listing,
  ListOptions,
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
} from '@meridian/store'
import { encodeStamp, MeridianError, STAMP_KEY, SUBJECT_PREFIX } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import type { Life } from '../kernel/process.ts'
import type { SimRandom } from '../kernel/random.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import { rttMs } from '../net/geography.ts'
import type { Links } from '../net/links.ts'
import type { Bends } from '../cluster/bends.ts'
import { asWrittenBy } from '../cluster/next-release.ts'
import type { EtcdMember, SimEtcd } from './sim-etcd.ts'
import { SimWatch } from './sim-watch.ts'

/** Timeouts of the program's etcd client for an answer and for a connection. */
const REQUEST_MS_MAX = 5000
const CONNECT_MS_MAX = 1500
/** How long a member without an answer is used only as a last choice. */
const AVOIDED_MS = 500

/** A request of one process to a store, with its answer; for the recorder. */
export interface StoreTap {
  sent(life: Life, txn: Txn): void
  /** The store has decided; `txn` is the requested transaction. */
  decided(store: string, txn: Txn, outcome: TxnOutcome): void
  answered(life: Life, store: string, txn: Txn, outcome: TxnOutcome, sentLocalMs: number): void
  read(life: Life, store: string, key: string, record: StoreRecord | undefined): void
}

export interface SimStoreOptions {
  readonly etcd: SimEtcd
  readonly life: Life
  readonly scheduler: Scheduler
  readonly links: Links
  readonly random: SimRandom
  readonly tap: StoreTap | undefined
  readonly bends: Bends
  /** False: nothing is ever rolled out in this cluster. */
  readonly hasRollouts: boolean
}

/** A process's client of a simulated etcd. */
export class SimStore implements Store {
  readonly #options: SimStoreOptions
  readonly #closed = new AbortController()
  /** Until when each member without an answer is used only as a last choice. */
  readonly #avoidedUntilMs = new Map<string, number>()

  constructor(options: SimStoreOptions) {
    this.#options = options
  }

  async get(key: string, options: ReadOptions = {}): Promise<StoreRecord | undefined> {
    const { etcd, life, tap, bends } = this.#options
    const record = await this.#read(options, (applied) => etcd.cluster.history.at(key, applied))
    if (options.consistency !== 'local') tap?.read(life, etcd.name, key, record)
    if (record === undefined) return undefined
    const deaf = bends.deafTo?.includes('stores') === true && key === STAMP_KEY
    if (deaf) return { ...record, value: encodeStamp(ZERO_TIMESTAMP) }
    return options.consistency === 'local' ? record : this.#seen(record)
  }

  async list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    const { etcd, life, tap, bends, hasRollouts } = this.#options
    // A request would change the run of every seed, and tests and mutants rely on what their seeds do.
    if (!hasRollouts && prefix === SUBJECT_PREFIX && options.revision !== undefined)
      return { records: [], revision: options.revision, raftTerm: etcd.term }
    const listing = await this.#read(options, (applied, member) => {
      const revision = options.revision ?? applied ?? etcd.cluster.settled().revision
      if (applied !== undefined && revision > applied) throw new MeridianError('UNAVAILABLE', 'not applied here yet')
      const raftTerm = bends.termOf?.(etcd) ?? etcd.statusOf(member).raftTerm
      return { records: etcd.cluster.settled().list(prefix, revision), revision, raftTerm }
    })
    if (options.consistency === 'local') return listing
    for (const record of listing.records) tap?.read(life, etcd.name, record.key, record)
    return { ...listing, records: listing.records.map((record) => this.#seen(record)) }
  }

  #seen(record: StoreRecord): StoreRecord {
    const { etcd, life, bends } = this.#options
    return bends.read?.(life, etcd.name, record) ?? record
  }

  async txn(asked: Txn, signal?: AbortSignal): Promise<TxnOutcome> {
    checkTxn(asked)
    const { etcd, life, tap, bends } = this.#options
    const txn = asWrittenBy(life, asked)
    const sentLocalMs = life.clock.nowMs()
    tap?.sent(life, txn)
    const delayMs = bends.txnDelayMs?.(life, etcd.name, txn) ?? 0
    if (delayMs > 0) await life.clock.sleep(delayMs, signal)
    const bent = bends.txn?.(life, etcd.name, txn) ?? txn
    const apply = (): TxnOutcome => {
      const decided = etcd.cluster.apply(bent)
      tap?.decided(etcd.name, txn, decided)
      return decided
    }
    const outcome = bends.outcome?.(life, etcd, txn) ?? (await this.#write(apply, signal))
    tap?.answered(life, etcd.name, txn, outcome, sentLocalMs)
    if (outcome.committed) life.heard.hear(outcome.kept ? Buffer.from(outcome.kept).toString() : stampOf(txn))
    return outcome
  }

  watch(options: WatchOptions): AsyncIterable<WatchEvent> {
    const { etcd, life, scheduler, links, random, bends } = this.#options
    const deaf = bends.deafTo?.includes('stores') === true
    const prefixes = options.prefixes.filter((prefix) => !deaf || prefix !== STAMP_KEY)
    return new SimWatch({ ...options, prefixes, etcd, life, scheduler, links, random, closed: this.#closed.signal })
  }

  grantLease(ttlMs: number, signal?: AbortSignal): Promise<StoreLease> {
    return this.#write(() => this.#options.etcd.cluster.grantLease(ttlMs), signal)
  }

  renewLease(id: LeaseId, signal?: AbortSignal): Promise<number | undefined> {
    return this.#write(() => this.#options.etcd.cluster.renewLease(id), signal)
  }

  revokeLease(id: LeaseId, signal?: AbortSignal): Promise<void> {
    return this.#write(() => this.#options.etcd.cluster.endLease(id), signal)
  }

  status(signal?: AbortSignal): Promise<StoreStatus> {
    const { etcd } = this.#options
    return this.#read({ consistency: 'local', ...(signal && { signal }) }, (_, member) => etcd.statusOf(member))
  }

  members(signal?: AbortSignal): Promise<readonly StoreMember[]> {
    const { etcd, links, life } = this.#options
    return this.#read({ consistency: 'local', ...(signal && { signal }) }, () =>
      etcd.listMembers((member) => links.connected(life.process, member)),
    )
  }

  moveLeader(memberId: string, signal?: AbortSignal): Promise<void> {
    return this.#write(() => this.#options.etcd.moveLeader(memberId), signal)
  }

  changeMembers(): Promise<void> {
    return Promise.reject(new MeridianError('UNAVAILABLE', 'The members of a simulated etcd do not change.'))
  }

  makeRoom(revision: Revision, signal?: AbortSignal): Promise<void> {
    return this.#write(() => this.#options.etcd.cluster.compact(revision), signal)
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort(new Error('closed'))
    return Promise.resolve()
  }

  /** @param answer called when and where the read happens; for a local read with the member's applied state */
  #read<T>(
    { consistency, signal }: ReadOptions,
    answer: (applied: ReturnType<SimEtcd['appliedAt']> | undefined, member: EtcdMember) => T,
  ): Promise<T> {
    const { etcd, life, bends } = this.#options
    return this.#call(signal, 'UNAVAILABLE', (member, reply) => {
      if (consistency === 'local') {
        if (etcd.isUp(member)) reply(() => answer(etcd.appliedAt(member), member), member)
        return
      }
      const at = bends.readAt?.(life, etcd) as Revision | undefined
      if (etcd.leader === undefined && bends.readsWithoutLeader === true) reply(() => answer(at, member), member)
      this.#atLeader(member, (leader) => reply(() => answer(at, member), leader))
    })
  }

  #write<T>(effect: () => T, signal: AbortSignal | undefined): Promise<T> {
    return this.#call(signal, 'OUTCOME_UNKNOWN', (member, reply) => {
      this.#atLeader(member, (leader) => reply(effect, leader))
    })
  }

  /**
   * Runs `then` at the leader when a majority has the request. If the leader was lost meanwhile, the next leader has
   * the request or not, at random. If there is no leader at that time, `then` never runs.
   */
  #atLeader(member: EtcdMember, then: (leader: EtcdMember) => void): void {
    const { etcd, scheduler, links, random } = this.#options
    const { leader } = etcd
    if (leader === undefined || !etcd.isUp(member) || !links.passes(member, leader)) return
    const quorumMs = etcd.quorumMs(leader)
    if (quorumMs === undefined) return
    const wayMs = member === leader ? 0 : links.delayMs(member, leader)
    const { term } = etcd
    scheduler.after(wayMs + quorumMs, `commit at ${etcd.name}`, () => {
      // The leader was lost during the write: the next leader's log may or may not have it.
      if (etcd.leader !== leader || etcd.term !== term) {
        if (etcd.leader === undefined || random.chance(0.5)) return
      }
      then(etcd.leader)
    })
  }

  #call<T>(
    signal: AbortSignal | undefined,
    unanswered: 'UNAVAILABLE' | 'OUTCOME_UNKNOWN',
    run: (member: EtcdMember, reply: (effect: () => T, from: EtcdMember) => void) => void,
  ): Promise<T> {
    const { etcd, life, scheduler, links } = this.#options
    const { process, clock } = life
    return new Promise<T>((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(signal.reason)
        return
      }
      if (this.#closed.signal.aborted) {
        reject(new MeridianError('UNAVAILABLE', 'The store is closed.'))
        return
      }
      let settled = false
      const settle = (end: () => void): void => {
        if (settled) return
        settled = true
        cutTimer()
        signal?.removeEventListener('abort', abort)
        end()
      }
      const member = this.#nearest()
      const avoid = (): void => {
        if (member !== undefined) this.#avoidedUntilMs.set(member.name, scheduler.nowMs + AVOIDED_MS)
      }
      const wait = member === undefined ? CONNECT_MS_MAX : REQUEST_MS_MAX
      const code = member === undefined ? 'UNAVAILABLE' : unanswered
      const cutTimer = process.machine.wakeAt(clock.nowMs() + wait, () =>
        life.deliver(() =>
          settle(() => {
            avoid()
            reject(new MeridianError(code, `The store of ${etcd.name} did not answer in time.`))
          }),
        ),
      )
      const abort = (): void =>
        settle(() => {
          if (!(signal?.reason instanceof AnswerNotNeeded)) avoid()
          reject(
            unanswered === 'OUTCOME_UNKNOWN' && member !== undefined
              ? new MeridianError('OUTCOME_UNKNOWN', 'The caller gave up on a write that was sent.')
              : signal?.reason,
          )
        })
      signal?.addEventListener('abort', abort, { once: true })
      if (member === undefined || !life.alive || links.loses(process, member)) return
      const reply = (effect: () => T, from: EtcdMember): void => {
        let answer: () => void
        try {
          const value = effect()
          answer = () => resolve(value)
        } catch (error) {
          answer = () => reject(error instanceof Error ? error : new Error(String(error)))
        }
        const ways: readonly (readonly [typeof from, EtcdMember | Life['process']])[] =
          from === member
            ? [[member, process]]
            : [
                [from, member],
                [member, process],
              ]
        if (!etcd.isUp(member) || !ways.every(([a, b]) => links.passes(a, b) && !links.loses(a, b))) return
        const ms = ways.reduce((sum, [a, b]) => sum + links.delayMs(a, b), 0)
        scheduler.after(ms, `answer of ${etcd.name}`, () => life.deliver(() => settle(answer)))
      }
      scheduler.after(links.delayMs(process, member), `to ${etcd.name}`, () => run(member, reply))
    })
  }

  /**
   * The nearest member that the client can reach, that has answered recently and does not refuse. A member that has
   * lost its leader without noticing accepts requests but never answers them.
   */
  #nearest(): EtcdMember | undefined {
    const { etcd, links, life, scheduler, bends } = this.#options
    const { process } = life
    const reachable = etcd.members
      .filter((member) => etcd.isUp(member) && links.connected(process, member))
      .toSorted((a, b) => rttMs(process.region, a.region) - rttMs(process.region, b.region))
    if (bends.asksNearestOnly === true) return reachable[0]
    const willing = reachable.filter((member) => !etcd.lacksLeader(member))
    const isSound = ({ name }: EtcdMember) => (this.#avoidedUntilMs.get(name) ?? 0) <= scheduler.nowMs
    return willing.find(isSound) ?? willing[0] ?? reachable[0]
  }
}

/** The stamp of the commit; empty: it has none. */
function stampOf({ operations }: Txn): string {
  const put = operations.find(({ key }) => key === STAMP_KEY)
  return put?.kind === 'put' ? Buffer.from(put.value).toString() : ''
}
