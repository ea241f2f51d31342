import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { DeclaredLosses } from './declared-losses.ts'
import { finalLogsOf } from './final-logs.ts'
import type { FinalLog } from './final-logs.ts'
import { FinalState } from './final-state.ts'
import { isAnswered, nameOfRequest, operationsOf } from './operations.ts'
import type { Answered, Operation } from './operations.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I20: each write is applied at most once, through retries and failovers. Four kinds of evidence:
 * - an acknowledged write that is sent again is recognised and answered with its original index;
 * - a row has the index at which its write was acknowledged, because applying the write again would change the index;
 * - an index of a shard's log belongs to one session, and each write of a session has one index;
 * - a copied log applies each request once, at the acknowledged index.
 *
 * Writes that a region declared as lost have no index any more and may be applied again.
 */
export function checkAtMostOnce(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const all = operationsOf(history).filter(({ tier, f }) => tier === 'data' && f !== 'read')
  const declared = new DeclaredLosses(history)
  const writes = all.filter(isAnswered).filter((write) => !declared.has(write))
  const resends = eventsOf(history, 'resend')
  const { logs } = finalLogsOf(history)
  checkResends(writes, resends, findings)
  const rows = checkRows(history, all, writes, findings)
  const places = checkPlaces(writes, findings)
  const [entries, repetitions] = checkLogs([...logs.values()], writes, findings)
  const recognised = writes.filter(({ duplicate }) => duplicate).length
  const tried = resends.length + recognised + repetitions
  if (writes.length === 0) findings.gap('no write was acknowledged')
  if (tried === 0) findings.gap('no write was sent again')
  if (rows + entries === 0) findings.gap('the final state and the logs have no acknowledged write')
  const counts = {
    acknowledged: writes.length,
    resends: resends.length,
    recognised,
    repetitions,
    rows,
    entries,
    places,
  }
  return findings.verdict(
    `${tried} writes sent again were recognised as duplicates; ${rows} rows and ${entries} log entries have their acknowledged index`,
    counts,
  )
}

function checkResends(writes: readonly Answered[], resends: readonly EventOf<'resend'>[], findings: Findings): void {
  const indexes = new Map<string, bigint>()
  for (const { name, idx } of writes) {
    const known = indexes.get(name)
    if (known !== undefined && known !== idx)
      findings.violation(`write ${name} was acknowledged twice, at ${known} and at ${idx}`)
    indexes.set(name, idx)
  }
  for (const resend of resends) {
    const name = nameOfRequest({ client: resend.session, cseq: resend.sequence })
    const index = indexes.get(name)
    if (index === undefined) findings.gap(`write ${name} was sent again but was never acknowledged before`)
    else if (!resend.duplicate)
      findings.violation(`write ${name} was sent again and was applied again at ${resend.index}`)
    else if (BigInt(resend.index) !== index)
      findings.violation(`write ${name} was sent again and answered with index ${resend.index} instead of ${index}`)
  }
}

/** Only keys that were written once: others may correctly have another index. Returns the number of checked keys. */
function checkRows(
  history: readonly HistoryEvent[],
  all: readonly Operation[],
  writes: readonly Answered[],
  findings: Findings,
): number {
  const state = new FinalState(history)
  const writesOf = Map.groupBy(all, ({ key }) => key)
  let looked = 0
  for (const { key, idx } of writes) {
    const row = state.at(key)
    if (row === undefined || writesOf.get(key)?.length !== 1) continue
    looked += 1
    if (BigInt(row.index) !== idx) findings.violation(`${key} was acknowledged at index ${idx} but is at ${row.index}`)
  }
  return looked
}

/** The items of one request share one index; no other items may. Returns the number of checked indexes. */
function checkPlaces(writes: readonly Answered[], findings: Findings): number {
  const places = Map.groupBy(writes, ({ shard, idx }) => `${shard} ${idx}`)
  for (const [place, sharing] of places) {
    const sessions = new Set(sharing.map(({ session }) => session))
    if (sessions.size > 1) findings.violation(`index ${place} was used by ${sessions.size} sessions`)
  }
  return places.size
}

/** Returns the number of acknowledged writes in the logs, and the number of duplicates that the logs skipped. */
function checkLogs(logs: readonly FinalLog[], writes: readonly Answered[], findings: Findings): [number, number] {
  const applied = new Map<string, bigint>()
  let repetitions = 0
  for (const { shard, items } of logs) {
    for (const { request, idx, applied: counts } of items) {
      if (request === '') continue
      const name = `${shard} ${request}`
      const before = applied.get(name)
      if (!counts) repetitions += 1
      else if (before !== undefined)
        findings.violation(`${request} was applied at index ${before} of shard ${shard} and again at ${idx}`)
      else applied.set(name, idx)
    }
  }
  let found = 0
  for (const { name, shard, idx, passed = [] } of writes) {
    for (const ended of passed)
      if (applied.has(`${ended} ${name}`))
        findings.violation(`${name} was applied in shard ${ended}, and after a merge again in ${shard}`)
    const at = applied.get(`${shard} ${name}`)
    if (at === undefined) continue
    found += 1
    if (at !== idx)
      findings.violation(`${name} was acknowledged at index ${idx} of shard ${shard} but applied at ${at}`)
  }
  return [found, repetitions]
}
