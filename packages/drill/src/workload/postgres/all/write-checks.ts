import { eventsOf } from '@meridian/history'
import { Findings } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import { RANGES } from './lanes.ts'
import { COUNTER } from './statements.ts'
import { tablesOf } from './write-ledger.ts'
import type { Operation, WriteLedger } from './write-ledger.ts'

// The checks that compare what the clients were told with the rows of the owners and of the quarantine.

const INCOMPLETE = 'the quarantine is not complete'

/** Checks that each of these writes is whole, and is present or listed as its client was told. */
function checkFates(ledger: WriteLedger, writes: readonly Operation[], findings: Findings): Verdict {
  const counts = { acknowledged: 0, present: 0, listed: 0 }
  const unread = new Set<string>()
  for (const write of writes) {
    const { id, status, range } = write
    const fate = ledger.fateOf(write)
    const tell = (what: string): string => `${ledger.describe(write)} ${what}`
    if (status === 'ok') counts.acknowledged += 1
    if (status === 'ok' && (fate === 'present' || fate === 'listed')) counts[fate] += 1
    if (fate === 'unread') unread.add(range)
    else if (status === 'failed' && fate !== 'absent') findings.violation(tell(`was refused, but is ${fate}`))
    else if (fate === 'torn' || (status === 'ok' && fate === 'absent')) {
      const what = fate === 'torn' ? 'has lost one half' : 'was acknowledged, and is lost'
      if (ledger.isListed) findings.violation(tell(`${what}, but is not listed`))
      else findings.gap(`${INCOMPLETE}: ${tell(what)}`)
    }
    for (const table of tablesOf(write)) {
      const times = ledger.timesListed(table, id)
      if (times > 1) findings.violation(tell('is listed twice'))
      if (times > 0 && ledger.stored(table, range)?.has(id) === true)
        findings.violation(tell('is listed, but its owner has it'))
    }
  }
  for (const range of unread) findings.gap(`the rows for ${range} were not read`)
  if (counts.acknowledged === 0) findings.gap('none was acknowledged')
  return findings.verdict(
    `${counts.acknowledged} acknowledged = ${counts.present} present + ${counts.listed} listed`,
    counts,
  )
}

export function checkWrites(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const cells = new Set(ledger.writes.map(({ subject }) => subject))
  for (const { table, range, rows } of eventsOf(ledger.history, 'sql.stored')) {
    for (const [name] of rows) {
      const write = ledger.write(name)
      const isExpected = write
        ? tablesOf(write).includes(table) && (table === 'users' || write.range === range)
        : cells.has(name)
      if (!isExpected) findings.violation(`no client wrote the row ${name} of ${table} for ${range}`)
    }
  }
  return checkFates(
    ledger,
    ledger.writes.filter(({ operation }) => operation !== 'mixed'),
    findings,
  )
}

/** If only the steps may lose writes, even an unacknowledged transaction must not stay without its global half. */
export function checkMixed(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const writes = ledger.writes.filter(({ operation }) => operation === 'mixed')
  const drill: { objectives?: { lostWrites?: unknown } } = eventsOf(ledger.history, 'drill.begin')[0]?.drill ?? {}
  const steps = eventsOf(ledger.history, 'drill.fault')
  for (const write of drill.objectives?.lostWrites === 'accepted' ? writes : []) {
    const isHalf = ledger.stored('entries', write.range)?.has(write.id) && ledger.timesListed('users', write.id) > 0
    const isAccepted = steps.some(
      ({ accepted, t }) =>
        write.t0 <= t && accepted?.ranges.some((range) => [write.range, RANGES.global].includes(range)),
    )
    if (isHalf && !isAccepted)
      findings.violation(`${ledger.describe(write)} has lost its global half, and no step has accepted that`)
  }
  return checkFates(ledger, writes, findings)
}

export function checkUnique(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const attempts = ledger.writes.filter(({ operation }) => operation === 'unique')
  const holders = [...new Set(attempts.map(({ range }) => range))].flatMap((range) => {
    const rows = ledger.stored('values', range)
    if (rows === undefined) findings.gap(`the rows for ${range} were not read`)
    return [...(rows ?? [])].map(([name, value]) => ({ value, text: `${name} for ${range}` }))
  })
  for (const [value, same] of Map.groupBy(holders, (holder) => holder.value))
    if (same.length > 1) findings.violation(`${value} exists twice: ${same.map(({ text }) => text).join(' and ')}`)
  let races = 0
  for (const racers of Map.groupBy(attempts, ({ subject }) => subject).values()) {
    const loser = racers.find(({ code }) => code === '23505')
    if (loser === undefined) continue
    races += 1
    if (racers.every(({ status }) => status === 'failed'))
      findings.violation(`${ledger.describe(loser)} got 23505, but nobody has had ${loser.subject}`)
  }
  if (races === 0) findings.gap('no race for a value had a loser')
  return findings.verdict(`${holders.length} values exist once each, after ${races} races`, {
    values: holders.length,
    races,
  })
}

/** The increments that are present must have the numbers from 1 to the counter's value, each once. */
export function checkCounters(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const counts = { increments: 0, late: 0 }
  const attempts = ledger.writes.filter(({ operation }) => operation === 'counter')
  for (const [range, own] of Map.groupBy(attempts, (write) => write.range)) {
    const rows = ledger.stored(range === RANGES.global ? 'users' : 'entries', range)
    if (rows === undefined) {
      findings.gap(`the rows for ${range} were not read`)
      continue
    }
    const byNumber = Map.groupBy(
      own.filter(({ id }) => rows.has(id)),
      ({ id }) => Number(rows.get(id)),
    )
    const final = Number(rows.get(COUNTER))
    if (final !== byNumber.size || byNumber.keys().some((number) => number < 1 || number > final))
      findings.violation(`the counter for ${range} is ${final} after increments to ${byNumber.size} different numbers`)
    for (const [number, same] of byNumber) {
      // The manual allows a commit to succeed after its session has ended and lost the lock. Its client gets no answer.
      const acknowledged = same.filter(({ status }) => status !== 'unknown')
      if (acknowledged.length > 1)
        findings.violation(`${acknowledged.map((write) => ledger.describe(write)).join(' and ')} both wrote ${number}`)
      counts.increments += same.length
      counts.late += same.length - Math.max(1, acknowledged.length)
    }
  }
  if (counts.increments === 0) findings.gap('no increment is present')
  const late = counts.late === 0 ? '' : `, except ${counts.late} that committed after their session had ended`
  return findings.verdict(`each of ${counts.increments} increments counts once${late}`, counts)
}
