import { Findings } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import type { Operation, WriteLedger } from './write-ledger.ts'

// The checks of what sessions have read. A write that a takeover has lost excuses the reads that miss it.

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

/** Each of these reads was sent after its write was acknowledged, in any region. */
function checkSeen(ledger: WriteLedger, operation: 'next-request' | 'search'): Verdict {
  const findings = new Findings()
  const counts = { seen: 0, elsewhere: 0 }
  for (const read of answered(ledger, operation)) {
    const write = ledger.write(read.subject)
    const fate = write && ledger.fateOf(write)
    if (read.value === 1) {
      counts.seen += 1
      if (write?.region !== read.region) counts.elsewhere += 1
    } else if (write === undefined || fate === 'unread')
      findings.gap(`it is not known whether ${read.subject} was kept`)
    else if (fate === 'present') findings.violation(`${ledger.describe(read)} missed ${ledger.describe(write)}`)
  }
  if (counts.seen === 0) findings.gap('no read saw a row')
  return findings.verdict(`${counts.seen} reads saw the row, ${counts.elsewhere} of them in another region`, counts)
}

export const checkNextRequests = (ledger: WriteLedger): Verdict => checkSeen(ledger, 'next-request')

export const checkSearches = (ledger: WriteLedger): Verdict => checkSeen(ledger, 'search')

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
    for (const own of Map.groupBy(reads, (read) => read.region).values()) {
      const readBy = highestBy(own.filter(({ value }) => keptValues.has(value)))
      for (const read of own) {
        const { value = -1, t0, t } = read
        const tell = (what: string): void => findings.violation(`${ledger.describe(read)} read ${value}, ${what}`)
        if (value !== 0 && (sentAt.get(value) ?? Infinity) > t) tell('which nobody had committed')
        else if (value < acknowledgedBy(t0)) tell(`after the write of ${acknowledgedBy(t0)} was acknowledged`)
        else if (value < readBy(t0)) tell(`after its region had read ${readBy(t0)}`)
      }
    }
  }
  if (all.length === 0) findings.gap('no register was read')
  return findings.verdict(`all ${all.length} reads saw every earlier write, and none went back`, { reads: all.length })
}
