import { backoffMs, InterruptibleSleep } from '@meridian/loop'
import type { Clock, DutyReport, Logger } from '@meridian/loop'
import type { Store } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import { AUDIT_KEY, isMeridianError } from '@meridian/topology'
import type { AuditRecord } from '@meridian/topology'
import { missingRecords } from '../audit/missing-records.ts'
import { RecentRecords } from '../audit/recent-records.ts'
import { appended, numbered } from './append-events.ts'
import { deriveEvents } from './derive-events.ts'
import type { EventLog } from './event-log.ts'
import { eventCodec, firstHead } from './event-records.ts'
import type { EventFacts, SourceHead } from './event-records.ts'
import { LOST } from './event-types.ts'
import { PendingEvents } from './pending-events.ts'

/** Pause before new audit records are read, ms. It bounds the commits of a source, and lets one take many records. */
const GATHER_MS = 250
/** While owners or leaders keep changing, the time between two events about them doubles from the first to the second, ms. */
const [HOLD_MS_MIN, HOLD_MS_MAX] = [1000, 30_000]
/** Records without events move the head after this time, ms: long before the store drops the history behind them. */
const HEAD_AFTER_MS = 300_000
/** A commit is made at the first number of events. One record can add more, but never more than fit into a transaction. */
const [COMMIT_AT, COMMIT_MAX] = [50, 120]
const RETRY = { delayMsMin: 250, delayMsMax: 5000 }

/** A tier whose audit records become events. */
export interface EventSource {
  /** Of its audit log. */
  readonly name: string
  /** See `SourceHead.store`. */
  readonly storeId: string
  readonly store: Store
  readonly mirror: Pick<Mirror, 'get' | 'subscribe'>
}

export interface PublishOptions {
  readonly source: EventSource
  readonly events: EventLog
  readonly clock: Clock
  readonly wallMs: () => number
  readonly random: () => number
  readonly log: Logger
}

/** Turns the audit records of a tier into events, until `signal` aborts. Two in one region would do no harm: they compare the head. */
export async function publishEvents(options: PublishOptions, signal: AbortSignal, report: DutyReport): Promise<void> {
  const { source, clock, random, log } = options
  let failures = 0
  const worked = (): void => {
    failures = 0
    report.worked()
  }
  while (!signal.aborted) {
    try {
      await new Publisher(options).run(signal, worked)
    } catch (error) {
      if (signal.aborted) return
      if (!isMeridianError(error)) throw error
      report.failed(error)
      log[failures === 0 ? 'warn' : 'debug']({ err: error, source: source.name }, 'events not published yet')
    }
    await clock.sleep(backoffMs(RETRY, failures++, random), signal).catch(() => {})
  }
}

/** Goes on from one stored head, until a commit fails or is refused. */
class Publisher {
  readonly #options: PublishOptions
  readonly #leases: Map<string, string>
  /** As this publisher has last read or written it. */
  #progress: Pick<SourceHead, 'store' | 'revision'>
  /** Of the last audit record that was read. Undefined: none of this store. */
  #read: bigint | undefined
  #pending = new PendingEvents()
  /** Since when records have been read that the head does not count. */
  #unsavedSinceMs: number | undefined
  #publishedMs = -Infinity
  #holdMs = 0

  constructor(options: PublishOptions) {
    this.#options = options
    const head = this.#head()
    this.#progress = head
    this.#leases = new Map(Object.entries(head.leases))
    if (head.store !== options.source.storeId) this.#lose('the store of the region was replaced')
    else if (head.revision > 0n) this.#read = head.revision
  }

  async run(signal: AbortSignal, worked: () => void): Promise<void> {
    const { source, clock } = this.#options
    await this.#checkHistory(signal)
    using recent = new RecentRecords(source.mirror)
    const pause = new InterruptibleSleep(clock)
    const isBehind = (): boolean => (source.mirror.get(AUDIT_KEY)?.modRevision ?? 0n) > (this.#read ?? 0n)
    const unsubscribe = source.mirror.subscribe(() => {
      if (isBehind()) pause.interrupt()
    })
    try {
      for (;;) {
        if (isBehind()) {
          await clock.sleep(GATHER_MS, signal)
          if (!(await this.#readRecords(recent, signal))) return
        }
        if (clock.nowMs() >= this.#dueMs() && !(await this.#commit(signal))) return
        worked()
        if (!isBehind()) await pause.wait(Math.max(0, Math.ceil(this.#dueMs() - clock.nowMs())), signal)
      }
    } finally {
      unsubscribe()
    }
  }

  /** The head may be kept in another store than the audit records, and so outlive them. */
  async #checkHistory(signal: AbortSignal): Promise<void> {
    const last = (await this.#options.source.store.get(AUDIT_KEY, { signal }))?.modRevision
    if ((last ?? 0n) >= (this.#read ?? 0n)) return
    this.#read = last
    this.#lose('the store was recovered from an older copy')
  }

  #head(): SourceHead {
    const { events, source } = this.#options
    return events.heads.get(source.name) ?? firstHead(source.storeId)
  }

  #dueMs(): number {
    if (this.#pending.isUrgent) return -Infinity
    if (this.#pending.events.length > 0) return this.#publishedMs + this.#holdMs
    return (this.#unsavedSinceMs ?? Infinity) + HEAD_AFTER_MS
  }

  /** @returns false if a commit was refused */
  async #readRecords(recent: RecentRecords, signal: AbortSignal): Promise<boolean> {
    const { source, clock } = this.#options
    const last = this.#read === undefined ? undefined : { revision: this.#read, text: '', isInStore: true }
    const { records, gap } = recent.after(last) ?? (await missingRecords(source.store, last, 'local', signal))
    if (gap && last !== undefined) this.#lose('the store dropped its history before they were published')
    for (const { value, modRevision } of records) {
      for (const event of this.#derive(value)) this.#pending.add(event)
      this.#read = modRevision
      this.#unsavedSinceMs ??= clock.nowMs()
      if (this.#pending.events.length < COMMIT_AT) continue
      if (!(await this.#commit(signal))) return false
      await clock.sleep(GATHER_MS, signal)
    }
    return true
  }

  #derive(value: Uint8Array): readonly EventFacts[] {
    try {
      return deriveEvents(JSON.parse(Buffer.from(value).toString()) as AuditRecord, this.#leases).filter(isStorable)
    } catch (error) {
      this.#options.log.warn({ err: error }, 'an audit record cannot be read')
      return [this.#loss('an audit record cannot be read')]
    }
  }

  #lose(note: string): void {
    this.#pending.add(this.#loss(note))
  }

  #loss(note: string): EventFacts {
    return { type: LOST, wallMs: Math.round(this.#options.wallMs()), note }
  }

  /** @returns false if another server has published meanwhile */
  async #commit(signal: AbortSignal): Promise<boolean> {
    const { source, events, clock, wallMs } = this.#options
    const all = this.#pending.events
    const told = all.length <= COMMIT_MAX ? all : [...all.slice(0, COMMIT_MAX), this.#loss('one change made too many')]
    const progress = { store: source.storeId, revision: this.#read ?? 0n, leases: Object.fromEntries(this.#leases) }
    const committed = await events.store.commit(() => {
      const head = this.#head()
      if (head.store !== this.#progress.store || head.revision !== this.#progress.revision) return []
      return appended(events, source.name, { ...head, ...progress }, numbered(events, source.name, told, wallMs()))
    }, signal)
    if (!committed) return false
    if (told.length > 0) this.#noteCommit(clock.nowMs())
    this.#progress = progress
    this.#pending = new PendingEvents()
    this.#unsavedSinceMs = undefined
    return true
  }

  #noteCommit(nowMs: number): void {
    const wasQuiet = nowMs - this.#publishedMs > 2 * this.#holdMs + HOLD_MS_MIN
    // What follows a dead node or a lost region is wanted soon, however busy it was before.
    this.#holdMs = wasQuiet || this.#pending.isUrgent ? HOLD_MS_MIN : Math.min(HOLD_MS_MAX, 2 * this.#holdMs)
    this.#publishedMs = nowMs
  }
}

/** @throws Error if it is not: such an event would stop all later ones */
const isStorable = (event: EventFacts): boolean =>
  eventCodec.decode(eventCodec.encode({ ...event, number: 0 })).type === event.type
