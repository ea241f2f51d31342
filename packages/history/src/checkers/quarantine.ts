import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { finalLogsOf, trimmedTokenAt } from './final-logs.ts'
import type { FinalLog } from './final-logs.ts'
import { wasTaken } from './lost-branches.ts'
import { isAnswered, nameOfRequest, operationsOf } from './operations.ts'
import type { Answered } from './operations.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { shardPartsOf } from './shard-parts.ts'

/**
 * Safety I22: losses are declared. After an unplanned takeover of a shard, the acknowledged writes that the new log lacks are
 * exactly the acknowledged writes in the quarantine report. After a planned move, or without a takeover of the range, no
 * write is lost, whatever is reported.
 * A report may have more entries: writes that were never acknowledged, or that were acknowledged later at another index
 * after a retry. Void without a report, or without a copy of the final
 * log of the shard.
 */
export function checkQuarantine(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const { logs } = finalLogsOf(history)
  const reports = Map.groupBy(eventsOf(history, 'quarantine.report'), ({ shard }) => shard)
  const taken = wasTaken(history)
  const { rangeAt, withParts } = shardPartsOf(history)
  const planned = new Set(eventsOf(history, 'move.commit').map(({ range, gen }) => `${range} ${BigInt(gen) - 1n}`))
  const writes = operationsOf(history)
    .filter(isAnswered)
    .filter(({ tier, f }) => tier === 'data' && f !== 'read')
  let [missing, named] = [0, 0]
  for (const [shard, own] of Map.groupBy(writes, (write) => write.shard)) {
    const log = logs.get(shard)
    if (log === undefined) {
      if (reports.has(shard)) findings.gap(`the log of shard ${shard} was not copied`)
      continue
    }
    const held = new Set(log.items.map(({ request, idx }) => `${request} ${idx}`))
    const reported = [...reports].flatMap(([of, own]) => (withParts(of).includes(shard) ? own : []))
    const inReport = new Map(
      reported.flatMap((report) =>
        report.entries.map((entry) => [`${nameOfRequest(entry)} ${entry.idx}`, report] as const),
      ),
    )
    /** Whether every move from generation `first` to the one after `last` was planned. */
    const onlyPlanned = (first: bigint, last: bigint): boolean => {
      for (let gen = first; gen <= last; gen++) if (!planned.has(`${rangeAt(shard, gen)} ${gen}`)) return false
      return true
    }
    /** The keys may have been in other ranges then, before a cut or a merge. */
    const wasTakenAfter = (first: bigint, report: EventOf<'quarantine.report'>): boolean => {
      for (let gen = first; gen <= BigInt(report.gen); gen++)
        if (taken?.(rangeAt(shard, gen + 1n), gen) === true) return true
      return taken?.(report.range, first) !== false
    }
    for (const write of own) {
      const report = inReport.get(`${write.name} ${write.idx}`)
      const there = write.idx < log.first ? isBelow(log, write) : held.has(`${write.name} ${write.idx}`)
      // Another copy of the same request had this index in a log that was given up, and only that copy was lost.
      const lostToken = report?.entries.find(
        (entry) => nameOfRequest(entry) === write.name && BigInt(entry.idx) === write.idx,
      )?.token
      if (there && lostToken !== undefined && lostToken !== tokenAt(log, write.idx)) continue
      // The answer to a repetition may have a later token than the entry.
      const { generation } = parseToken(lostToken ?? write.token)
      if (!there) missing += 1
      if (report !== undefined) named += 1
      if (!there && report === undefined) findings.violation(`${told(write)} is lost but in no report`)
      else if (there && report !== undefined) findings.violation(`${told(write)} is reported as lost but is present`)
      else if (report !== undefined && onlyPlanned(generation, BigInt(report.gen)))
        findings.violation(`${told(write)} was lost in a planned move of range ${report.range}`)
      else if (report !== undefined && !wasTakenAfter(generation, report))
        findings.violation(`${told(write)} is reported as lost although no region had taken over range ${report.range}`)
      else if (report !== undefined && generation > BigInt(report.gen))
        findings.violation(`${told(write)} is reported as lost with generation ${report.gen}`)
    }
  }
  if (reports.size === 0) findings.gap('no region reported its quarantine')
  return findings.verdict(`${missing} acknowledged writes were lost, and all were declared`, {
    missing,
    named,
    reports: reports.size,
  })
}

/** A trimmed entry was present if the log names its writer at that index, because one leader writes one log. */
function isBelow(log: FinalLog, { idx, token }: Answered): boolean {
  const writer = trimmedTokenAt(log, idx)
  return writer === undefined || writer === token
}

const tokenAt = (log: FinalLog, idx: bigint): string | undefined =>
  log.items.find((item) => item.idx === idx)?.token ?? trimmedTokenAt(log, idx)

const told = ({ name, shard, idx, token }: Answered): string =>
  `${name}, acknowledged at index ${idx} of shard ${shard} under ${token},`
