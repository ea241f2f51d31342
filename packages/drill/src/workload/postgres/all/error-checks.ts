import { eventsOf } from '@meridian/history'
import { Findings } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import { laneName } from './lanes.ts'
import type { Operation, WriteLedger } from './write-ledger.ts'

/** After these, the manual tells an application to try again, or to connect again. */
const PASSING = ['08006', '08007', '28P01', '40001', '40P01', '53300', '53400', '57014', '57P01', '57P03']
/** These say that the application is wrong. */
const FINAL = '08P01 0A000 22023 23001 23502 23503 23505 23514 23P01 25001 25P02 28000 3D000 42501 54000 55000'.split(
  ' ',
)

/** The table of errors in docs/postgres/proxy.md, without the warning 01000, and without XX000, which it calls a bug. */
export const DOCUMENTED_SQLSTATES: readonly string[] = [...PASSING, ...FINAL]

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
  const says = `the manual has the SQLSTATE of all ${errors} errors, apart from lost races for a unique value; ${broken} more got no answer`
  return findings.verdict(says, { errors, broken })
}

/** An application does not try again after an error such as 0A000. But each statement of the workload has worked before. */
export function checkSupported(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  for (const { code, text } of failuresOf(ledger)) if (FINAL.includes(code)) findings.violation(`${code} for ${text}`)
  return findings.verdict('each error was one after which an application tries again', {})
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
