import { eventsOf } from '@meridian/history'
import { Findings } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import { laneName } from './lanes.ts'
import type { Operation, WriteLedger } from './write-ledger.ts'

/** The table of errors in docs/postgres/proxy.md. */
export const DOCUMENTED_SQLSTATES: readonly string[] = [
  '08006',
  '08007',
  '0A000',
  '22023',
  '25001',
  '28P01',
  '3D000',
  '40001',
  '53300',
  '54000',
  '57014',
  '57P01',
  '57P03',
]

/** PostgreSQL's own answer to the loser of a race. It shows that the cluster works, and so is no failure. */
export const hasLostRace = ({ operation, code }: Pick<Operation, 'operation' | 'code'>): boolean =>
  operation === 'unique' && code === '23505'

/** The operations and transfers that got an error. */
function failuresOf(ledger: WriteLedger): { code: string; text: string }[] {
  return [
    ...ledger.measured
      .filter((each) => each.status !== 'ok' && !hasLostRace(each))
      .map((each) => ({ code: each.code, text: `${ledger.describe(each)}: ${each.error}` })),
    ...eventsOf(ledger.history, 'txn')
      .filter(({ status }) => status !== 'ok')
      .map(({ code = '', id, error }) => ({ code, text: `the transfer ${id}: ${error}` })),
  ]
}

/** A connection that breaks, as when its proxy is killed, has no SQLSTATE. */
export function checkErrors(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const failures = failuresOf(ledger)
  const byCode = Map.groupBy(failures, ({ code }) => code)
  for (const [code, { length, 0: first }] of byCode)
    if (code !== '' && !DOCUMENTED_SQLSTATES.includes(code))
      findings.violation(`${length} got ${code}, such as ${first?.text}`)
  const broken = byCode.get('')?.length ?? 0
  const errors = failures.length - broken
  return findings.verdict(`the manual has the SQLSTATE of all ${errors} errors; ${broken} more got no answer`, {
    errors,
    broken,
  })
}

/** 0A000 tells an application that a statement would fail each time. All of the workload's have worked before. */
export function checkSupported(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  for (const { code, text } of failuresOf(ledger)) if (code === '0A000') findings.violation(`0A000 for ${text}`)
  return findings.verdict('no statement got 0A000', {})
}

export function checkHealed(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const { lanes } = ledger.plan
  const end = eventsOf(ledger.history, 'sql.end').at(-1)
  if (end === undefined) findings.gap('the workload did not get to its end')
  else {
    const byLane = Map.groupBy(
      ledger.measured.filter(({ t }) => t >= end.t),
      laneName,
    )
    for (const name of lanes.map(laneName)) {
      const last = byLane.get(name) ?? []
      if (last.some(({ status, t0 }) => status === 'ok' && t0 >= end.t)) continue
      const { code = '', error = 'no answer' } = last.findLast((each) => each.code !== '') ?? last.at(-1) ?? {}
      findings.violation(`${name} does not work: ${`${code} ${error}`.trim()}`)
    }
  }
  return findings.verdict(`all ${lanes.length} sessions worked in the end`, { sessions: lanes.length })
}
