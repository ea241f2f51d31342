import { untilView } from '@meridian/global'
import type { GlobalView, OwnershipService } from '@meridian/global'
import { backoffMs, withTimeLimit } from '@meridian/loop'
import type { Clock, DutyReport, Logger } from '@meridian/loop'
import { unchanged } from '@meridian/store'
import type { Store, StoreRecord } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import { isMeridianError, PAYLOAD_PREFIX, referencedDigest, referenceTo } from '@meridian/topology'
import type { Payloads } from './payloads.ts'

const RETRY = { delayMsMin: 500, delayMsMax: 30_000 }
/** A value that no record names may be on its way to a commit, or be read for a backup of an earlier revision, ms. */
const UNUSED_KEPT_MS = 3_600_000
const COLLECT_EVERY_MS = 600_000

export interface PayloadMeans {
  readonly payloads: Payloads
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly regionStore: Store
  readonly regionMirror: Mirror
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly clock: Clock
  readonly random: () => number
  readonly log: Logger
}

/**
 * For the leader of the global tier: replaces values by their digests. They are those of earlier releases, of a recovery from a
 * backup, and those that were written while no second region answered.
 */
export function movePayloads(means: PayloadMeans, signal: AbortSignal, report: DutyReport): Promise<void> {
  const { payloads, globalStore, globalView } = means
  const move = async (record: StoreRecord): Promise<void> => {
    // The value is safe where it is, so a region that does not answer is no failure of this duty.
    if (!(await payloads.spread(record.value, signal))) return
    const operations = [{ kind: 'put', key: record.key, value: referenceTo(record.value) } as const]
    const { revision } = await globalStore.txn(
      { guards: [unchanged(record.key, record)], operations, audited: [] },
      signal,
    )
    await globalView.mirror.waitFor(revision, signal)
  }
  return forEachDue(means, (record) => payloads.wantsDigest(record), move, signal, report)
}

/** For every server: copies the values that its region lacks. It deletes a record whose value every region has lost. */
export function copyPayloads(means: PayloadMeans, signal: AbortSignal, report: DutyReport): Promise<void> {
  const { payloads, globalStore, globalView, regionMirror, log } = means
  const isLacking = ({ value }: StoreRecord): boolean => {
    const digest = referencedDigest(value)
    return digest !== undefined && regionMirror.get(PAYLOAD_PREFIX + digest) === undefined
  }
  const copy = async (record: StoreRecord): Promise<void> => {
    const value = await payloads.find(record, signal)
    if (value !== undefined) return payloads.keep(value, signal)
    const why = 'no region has the value of this record any more'
    const operations = [{ kind: 'delete', key: record.key } as const]
    const { committed, revision } = await globalStore.txn(
      { guards: [unchanged(record.key, record)], operations, why },
      signal,
    )
    if (committed) log.error({ key: record.key }, `record deleted: ${why}`)
    await globalView.mirror.waitFor(revision, signal)
  }
  return forEachDue(means, isLacking, copy, signal, report)
}

/** Works on each record for as long as it is due, until `signal` aborts. Without any, there is no timer. */
async function forEachDue(
  { globalView, clock, random }: PayloadMeans,
  isDue: (record: StoreRecord) => boolean,
  work: (record: StoreRecord) => Promise<void>,
  signal: AbortSignal,
  report: DutyReport,
): Promise<void> {
  const due = (): StoreRecord[] => globalView.payloads.stored.filter(isDue)
  for (let attempt = 0; ; attempt += 1) {
    if (due().length === 0) {
      attempt = 0
      report.worked()
    }
    await untilView(globalView, () => due().length > 0, signal)
    signal.throwIfAborted()
    const round = due()
    const results = await Promise.allSettled(round.map(work))
    signal.throwIfAborted()
    const errors = results.flatMap((each): unknown[] => (each.status === 'rejected' ? [each.reason] : []))
    for (const error of errors) if (!isMeridianError(error)) throw error
    if (errors.length === 0) report.worked()
    else report.failed(errors[0])
    // A record that stays due must not delay a new one.
    const hasNews = (): boolean => due().length === 0 || due().some((record) => !round.includes(record))
    if (hasNews()) continue
    const pauseMs = backoffMs(RETRY, attempt, random)
    await withTimeLimit(clock, pauseMs, (over) => untilView(globalView, hasNews, over), signal)
  }
}

/** For the controller of the region: deletes the values that no record has named for an hour. */
export async function collectPayloads(means: PayloadMeans, signal: AbortSignal, report: DutyReport): Promise<void> {
  const { globalView, regionStore, regionMirror, ownership, clock } = means
  const unused = (): StoreRecord[] => {
    const named = new Set(globalView.payloads.stored.map(({ value }) => referencedDigest(value)))
    return [...regionMirror.list(PAYLOAD_PREFIX)].filter(({ key }) => !named.has(key.slice(PAYLOAD_PREFIX.length)))
  }
  // The mirror makes a new record of a value that is stored again, so its time begins anew.
  let sinceMs = new Map<StoreRecord, number>()
  const isOld = (record: StoreRecord): boolean => clock.nowMs() - (sinceMs.get(record) ?? Infinity) >= UNUSED_KEPT_MS
  for (;;) {
    await clock.sleep(COLLECT_EVERY_MS, signal)
    sinceMs = new Map(unused().map((record) => [record, sinceMs.get(record) ?? clock.nowMs()]))
    try {
      if (sinceMs.keys().some(isOld)) await ownership.catchUp(signal)
      for (const record of unused().filter(isOld))
        await regionStore.txn(
          { guards: [unchanged(record.key, record)], operations: [{ kind: 'delete', key: record.key }] },
          signal,
        )
      report.worked()
    } catch (error) {
      if (signal.aborted || !isMeridianError(error)) throw error
      report.failed(error)
    }
  }
}
