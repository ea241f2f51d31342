import { eventsOf } from '@meridian/history'
import type { EventOf } from '@meridian/history'
import { Findings } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import type { WriteLedger } from './write-ledger.ts'

// The checks of what `inspect.ts` has found in the databases.

const notAsked = (region: string): string => `the database of ${region} could not be asked directly`
const NOT_ALL_ASKED = 'not every database could be asked directly'

export function checkResidency({ history, plan, writes }: WriteLedger): Verdict {
  const findings = new Findings()
  const { restricted, regions } = plan
  const written = writes.filter(({ operation, status }) => operation === 'restricted' && status === 'ok')
  const looks = eventsOf(history, 'sql.residency')
  const forbidden = regions.filter((region) => restricted?.regions.includes(region) === false)
  if (restricted === null) findings.gap('the workload has no restricted tenant')
  else if (written.length === 0) findings.gap('the restricted tenant wrote nothing')
  for (const region of forbidden) {
    const own = looks.filter((look) => look.region === region)
    const found = own.find(({ rows }) => rows > 0)
    if (found !== undefined) findings.violation(`${region} had ${found.rows} rows of tenant ${restricted?.tenant}`)
    else if (!own.some(({ t }) => t >= (written.at(-1)?.t ?? 0))) findings.gap(notAsked(region))
  }
  return findings.verdict(`${forbidden.join(', ')} had none of its ${written.length} rows, in ${looks.length} looks`, {
    rows: written.length,
    looks: looks.length,
  })
}

function checkNoneLeft(
  { history, plan }: WriteLedger,
  leftIn: (found: EventOf<'sql.leftovers'>) => readonly string[],
): Verdict {
  const findings = new Findings()
  for (const region of plan.regions) {
    const found = eventsOf(history, 'sql.leftovers').findLast((each) => each.region === region)
    if (found === undefined) findings.gap(notAsked(region))
    else for (const text of leftIn(found)) findings.violation(`${region}: ${text}`)
  }
  return findings.verdict(`none of ${plan.regions.length} databases has one`, { databases: plan.regions.length })
}

export const checkPrepared = (ledger: WriteLedger): Verdict =>
  checkNoneLeft(ledger, ({ prepared }) => prepared.map((name) => `the transaction ${name} is still prepared`))

export const checkLocks = (ledger: WriteLedger): Verdict =>
  checkNoneLeft(ledger, ({ locks }) => locks.map((holder) => `${holder} still holds a lock`))

export function checkClaims({ history }: WriteLedger): Verdict {
  const findings = new Findings()
  const tenants = eventsOf(history, 'sql.claims').at(-1)?.tenants ?? []
  if (tenants.length === 0) findings.gap(NOT_ALL_ASKED)
  for (const { tenant, claims, values } of tenants)
    if (claims !== values) findings.violation(`tenant ${tenant} has ${claims} claims for ${values} unique values`)
  const claims = tenants.reduce((sum, each) => sum + each.claims, 0)
  return findings.verdict(`the home has ${claims} claims, one for each value`, { claims })
}

/** A row may refer to a global row that a takeover of the home has lost, if the quarantine lists that row. */
export function checkCopies(ledger: WriteLedger): Verdict {
  const findings = new Findings()
  const verified = eventsOf(ledger.history, 'sql.verified').at(-1)
  const { rows = 0, differences = [], orphans = [], unchecked = [] } = verified ?? {}
  if (verified === undefined) findings.gap(NOT_ALL_ASKED)
  else if (rows === 0) findings.gap('no rows were compared')
  for (const text of differences) findings.violation(text)
  for (const text of unchecked) findings.gap(`not checked: ${text}`)
  for (const key of orphans) {
    const text = `${key} refers to a global row that is gone`
    if (ledger.timesListed('users', /\bop-\d+/.exec(key)?.[0] ?? '') > 0) continue
    if (ledger.isListed) findings.violation(text)
    else findings.gap(text)
  }
  const rest = orphans.length === 0 ? '' : `, and ${orphans.length} refer to a global row in the quarantine`
  return findings.verdict(`${rows} rows of standbys equal their owner's${rest}`, { rows, orphans: orphans.length })
}
