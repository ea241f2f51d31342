import { Findings, NS_PER_MS } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import { registerOf } from './lanes.ts'
import type { Operation, WriteLedger } from './write-ledger.ts'

// The checks of what sessions have read. A write that a takeover has lost excuses the reads that miss it.

/** The default of `meridian.max_age`. */
const AGE_NS_MAX = 2000 * NS_PER_MS

const answered = (ledger: WriteLedger, wanted: Operation['operation']): Operation[] =>
  ledger.measured.filter(({ operation, status }) => operation === wanted && status === 'ok')

export function checkTotal(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const { total, restricted } = ledger.plan
  const sums = answered(ledger, 'sum')
  for (const sum of sums)
    if (sum.value !== total) findings.violation(`${ledger.describe(sum)} read ${sum.value} instead of ${total}`)
  if (sums.length === 0) findings.gap('no sum was read')
  const forwarded = sums.filter(({ region }) => restricted?.regions.includes(region) === false).length
  return findings.verdict(`all ${sums.length} sums are right, and ${forwarded} of them were forwarded`, {
    sums: sums.length,
    forwarded,
  })
}

export function checkNextRequests(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const counts = { seen: 0, warned: 0 }
  for (const read of answered(ledger, 'next-request')) {
    const write = ledger.write(read.subject)
    const fate = write && ledger.fateOf(write)
    if (read.value === 1) counts.seen += 1
    else if (write?.warned === true) counts.warned += 1
    else if (write === undefined || fate === 'unread') findings.gap(`it is not known whether ${read.subject} was kept`)
    else if (fate === 'present')
      findings.violation(`${ledger.describe(read)} missed ${ledger.describe(write)}, whose commit had no warning`)
  }
  if (counts.seen === 0) findings.gap('no request saw a row')
  return findings.verdict(`${counts.seen} requests saw the row, and ${counts.warned} missed it after a warning`, counts)
}

/** The highest value among the operations that had ended by a time. @param operations in the order in which they ended */
function highestBy(operations: readonly Operation[]): (t: number) => number {
  let highest = 0
  const highs = operations.map(({ value = 0 }) => (highest = Math.max(highest, value)))
  return (t) => {
    let [low, high] = [0, operations.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((operations[middle]?.t ?? Infinity) <= t) low = middle + 1
      else high = middle
    }
    return highs[low - 1] ?? 0
  }
}

/** Each register has one writer, whose numbers rise. */
export function checkRegisters(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const nameOf = ({ subject, range }: Operation): string => `${subject} for ${range}`
  const writesTo = Map.groupBy(
    ledger.writes.filter(({ operation }) => operation === 'register'),
    nameOf,
  )
  const all = answered(ledger, 'register-read')
  for (const [name, reads] of Map.groupBy(all, nameOf)) {
    const writes = writesTo.get(name) ?? []
    if (writes.some((write) => ledger.fateOf(write) === 'unread')) {
      findings.gap(`it is not known which writes to the ${name} were kept`)
      continue
    }
    const kept = writes.filter((write) => ledger.fateOf(write) === 'present')
    const keptValues = new Set(kept.map(({ value }) => value))
    const sentAt = new Map(writes.flatMap(({ status, value, t0 }) => (status === 'failed' ? [] : [[value, t0]])))
    const acknowledgedBy = highestBy(kept.filter(({ status }) => status === 'ok'))
    for (const [region, own] of Map.groupBy(reads, (read) => read.region)) {
      const readBy = highestBy(own.filter(({ value }) => keptValues.has(value)))
      for (const read of own) {
        const { value = -1, t0, t, subject } = read
        const tell = (what: string): void => findings.violation(`${ledger.describe(read)} read ${value}, ${what}`)
        if (value !== 0 && (sentAt.get(value) ?? Infinity) > t) tell('which nobody had committed')
        else if (subject === registerOf(region) && value < acknowledgedBy(t0))
          tell(`after its own region had written ${acknowledgedBy(t0)}`)
        else if (value < acknowledgedBy(t0 - AGE_NS_MAX))
          tell(`more than 2 s after the write of ${acknowledgedBy(t0 - AGE_NS_MAX)}`)
        else if (value < readBy(t0)) tell(`after its region had read ${readBy(t0)}`)
      }
    }
  }
  if (all.length === 0) findings.gap('no register was read')
  return findings.verdict(`all ${all.length} reads were recent enough, and none went back`, { reads: all.length })
}
