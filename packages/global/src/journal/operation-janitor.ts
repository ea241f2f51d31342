import { setImmediate as turn } from 'node:timers/promises'
import { WorkMeter } from '@meridian/loop'
import type { Clock, DutyReport, Logger } from '@meridian/loop'
import { TXN_OPERATIONS_MAX, unchanged } from '@meridian/store'
import type { Store, StoreRecord } from '@meridian/store'
import {
  decodeStamp,
  EVACUATION_PREFIX,
  JOB_PREFIX,
  JOURNAL_PREFIX,
  STAMP_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import { decodeEvacuation } from '../evacuation/evacuation-record.ts'
import { decodeJob, isRunning } from '../job/job-record.ts'
import { decodeJournal, hasEnded } from './journal.ts'
import { decodeOperation } from '../ownership/operation-record.ts'

/**
 * How long every outcome is kept, ms. The stamps of G count, not the clock of a server: a clock that is ahead would delete
 * new outcomes.
 */
export const OPERATION_KEPT_MS = 60 * 60 * 1000
/** How long ended entries of the journal, and the outcomes of requests, are kept, ms. */
export const JOURNAL_KEPT_MS = 30 * 24 * 60 * 60 * 1000
/** Most ended entries that are kept, of about 400 bytes each. The oldest are deleted first. */
export const JOURNAL_KEPT_MAX = 2000
/** Most ended jobs that are kept. They count apart, so that a large evacuation does not push them out. */
export const JOBS_KEPT_MAX = 200
/** Room for the older outcomes of requests: about 10,000 changes of one range. The oldest are deleted first. */
export const ASKED_BYTES_MAX = 8 * 1024 * 1024
const SWEEP_EVERY_MS = 5 * 60 * 1000
/** A move of 5,000 tenants leaves 20,000 records. Decoding them in one turn of the event loop would delay renewals. */
const BYTES_PER_TURN = 256 * 1024

/** As `flatMap`, with pauses for other work. */
async function inTurns<T>(records: readonly StoreRecord[], read: (record: StoreRecord) => T[]): Promise<T[]> {
  const work = new WorkMeter(BYTES_PER_TURN)
  const found: T[] = []
  for (const record of records) {
    if (work.isPauseDue(record.value.length)) await turn()
    found.push(...read(record))
  }
  return found
}

/**
 * Deletes outcomes of mutations, and ended journal entries, evacuations and jobs that are old by the last stamp of G. Each
 * deletion compares the mod revision that was read, so two servers may sweep at once. A record that cannot be read stays.
 */
export async function sweepOperations(store: Store, signal: AbortSignal): Promise<number> {
  const [operations, journal, evacuations, jobs] = await Promise.all(
    ['/op/', JOURNAL_PREFIX, EVACUATION_PREFIX, JOB_PREFIX].map((prefix) =>
      store.list(prefix, { consistency: 'local', signal }),
    ),
  )
  const stamp = await store.get(STAMP_KEY, { consistency: 'local', signal })
  if (stamp === undefined) return 0
  const { wallMs } = decodeStamp(stamp.value)
  const unreadable = new UnreadableRecords()
  const regions = (evacuations?.records ?? []).flatMap((record) => {
    const evacuation = unreadable.read(record.key, record.value, decodeEvacuation)
    return evacuation === undefined ? [] : [{ record, evacuation }]
  })
  const running = new Set(
    regions.flatMap(({ evacuation: { phase, operation } }) => (phase === 'running' ? [operation] : [])),
  )
  const ended = await inTurns(journal?.records ?? [], (record) => {
    const entry = unreadable.read(record.key, record.value, decodeJournal)
    if (entry === undefined || !hasEnded(entry)) return []
    // The transfers of a running evacuation show its progress.
    if (entry.kind === 'transfer' && entry.evacuation !== undefined && running.has(entry.evacuation)) return []
    return [{ record, atMs: entry.updatedWallMs }]
  })
  const endedJobs = (jobs?.records ?? []).flatMap((record) => {
    const job = unreadable.read(record.key, record.value, decodeJob)
    return job === undefined || isRunning(job) ? [] : [{ record, atMs: job.updatedWallMs }]
  })
  const beyond = (keptMax: number, all: typeof ended) =>
    all
      .toSorted((a, b) => b.atMs - a.atMs)
      .filter(({ atMs }, place) => place >= keptMax || atMs < wallMs - JOURNAL_KEPT_MS)
      .map(({ record }) => record)
  const outcomes = await inTurns(operations?.records ?? [], (record) => {
    const outcome = unreadable.read(record.key, record.value, decodeOperation)
    if (outcome === undefined || outcome.wallMs >= wallMs - OPERATION_KEPT_MS) return []
    return [
      {
        record,
        atMs: outcome.wallMs,
        isWanted: outcome.isAsked === true && outcome.wallMs >= wallMs - JOURNAL_KEPT_MS,
      },
    ]
  })
  let room = ASKED_BYTES_MAX
  const old = [
    ...outcomes
      .toSorted((a, b) => b.atMs - a.atMs)
      .filter(({ record, isWanted }) => !isWanted || (room -= record.value.length) < 0)
      .map(({ record }) => record),
    ...beyond(JOURNAL_KEPT_MAX, ended),
    ...beyond(JOBS_KEPT_MAX, endedJobs),
    ...regions
      .filter(({ evacuation: { phase, updatedWallMs } }) => {
        return phase !== 'running' && updatedWallMs < wallMs - JOURNAL_KEPT_MS
      })
      .map(({ record }) => record),
  ]
  const half = TXN_OPERATIONS_MAX / 2
  for (let at = 0; at < old.length; at += half) {
    const batch = old.slice(at, at + half)
    await store.txn(
      {
        guards: batch.map((record) => unchanged(record.key, record)),
        operations: batch.map((record) => ({ kind: 'delete', key: record.key })),
      },
      signal,
    )
  }
  return old.length
}

/** Sweeps every five minutes until `signal` aborts. */
export async function runJanitor(
  store: Store,
  clock: Clock,
  log: Logger,
  signal: AbortSignal,
  report?: DutyReport,
): Promise<void> {
  while (!signal.aborted) {
    await clock.sleep(SWEEP_EVERY_MS, signal).catch(() => {})
    if (signal.aborted) return
    try {
      const swept = await sweepOperations(store, signal)
      if (swept > 0) log.debug({ swept }, 'old operation records deleted')
      report?.worked()
    } catch (error) {
      if (signal.aborted) return
      log.warn({ err: error }, 'old operation records not deleted')
      report?.failed(error)
    }
  }
}
