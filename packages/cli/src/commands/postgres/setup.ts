// `meridian postgres check` lists what keeps databases from working behind Meridian. `meridian postgres install` runs that
// check, and then installs the fence: triggers that refuse writes to tenants that a database does not own. A database that has
// rows is "adopted": it goes on accepting all writes until the cluster has assigned its tenants.
import {
  assertUpgradable,
  check,
  choicesOf,
  CLAIMS_ON,
  hasDdlGuard,
  installSteps,
  readClaimSettings,
  runSteps,
  switchClaims,
  withChoices,
} from '@meridian/postgres'
import type { Checked, Database, DatabaseAddress, Step } from '@meridian/postgres'
import { EXIT_CODES } from '@meridian/protocol'
import { ROLE_FUNCTIONS_SQL } from '@meridian/postgres/roles'
import { counted, isMeridianError, MeridianError } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { reportLines } from './finding-lines.ts'
import { screenLines } from './finding-screen.ts'
import { showFixScript } from './fix-script.ts'
import { demandClaimsChoice } from './migrate/claims-choice.ts'
import { skippedIndexLines } from './skipped-index-lines.ts'
import { loadTables, withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'

export interface SetupOptions extends DatabaseOptions {
  /** The path of the tables file, which says which tables belong to tenants. Default: the tables that are installed. */
  readonly tables?: string
  readonly dryRun?: boolean
  readonly streams?: boolean
  readonly sql?: boolean
  readonly all?: boolean
  readonly adopt?: boolean
  readonly claims?: 'on' | 'off'
  readonly force?: boolean
  readonly yes?: boolean
  readonly lockTimeout: number
}

type Report = Checked & { readonly database: string }
export interface Plan {
  readonly database: string
  readonly steps: readonly Step[]
}

export const DRY_RUN = '-- dry run: nothing was changed'

export async function runCheck(
  context: CommandContext,
  named: readonly string[],
  options: SetupOptions,
): Promise<void> {
  const file = await loadTables(options.tables)
  await withDatabases(context, named, options, async (databases, addresses) => {
    const checked = await check([...databases.values()], file, trialOf(context, options, addresses))
    const reports = reportsOf(databases, checked.databases)
    if (options.sql === true && !context.terminal.json) showFixScript(context, reports, addresses)
    else showReports(context, reports, checked.streamsTried, options.all)
  })
}

export async function runInstall(
  context: CommandContext,
  named: readonly string[],
  options: SetupOptions,
): Promise<void> {
  const reached = new Map<string, string>()
  try {
    await installAll(context, named, options, reached)
  } catch (error) {
    if (!isMeridianError(error, 'INTERRUPTED')) throw error
    const lines = [...reached].map(([database, state]) => `${database} ${state}.`)
    const last =
      lines.length === 0 ? 'Nothing was changed' : 'No other database was changed. To finish, run the command again'
    throw new MeridianError('INTERRUPTED', [error.message, ...lines, last].join('\n'), { cause: error })
  }
}

/** @param reached gets each database that the command begins to change, and how far it has come there */
async function installAll(
  context: CommandContext,
  named: readonly string[],
  options: SetupOptions,
  reached: Map<string, string>,
): Promise<void> {
  const { terminal } = context
  const { dryRun = false } = options
  const file = await loadTables(options.tables)
  await withDatabases(context, named, options, async (databases, addresses) => {
    // No database may change if a later one would refuse.
    for (const db of databases.values()) await assertUpgradable(db)
    const trial = trialOf(context, options, addresses)
    const { tables, databases: checked, streamsTried } = await check([...databases.values()], file, trial)
    const reports = reportsOf(databases, checked)
    // A finding of the severity `refused` blocks the installation. A `warning` does not.
    if (countOf(reports, 'refused') > 0) return showReports(context, reports, streamsTried)
    const isEmpty = checked.every(({ hasRows, installed }) => !hasRows && !installed)
    if (options.adopt === true && checked[0]?.installed === true)
      terminal.note('--adopt has no effect: only the first installation decides it')
    // A database that is added later gets the claim settings of the others. If they disagree, the safe ones win.
    const stored = await Promise.all([...databases.values()].map(readClaimSettings))
    const chosen = stored.find((each) => each?.isOn) ?? stored.find((each) => each !== undefined)
    if (chosen !== undefined && options.claims !== undefined)
      terminal.note('--claims has no effect: this keyspace has a choice. Change it with meridian postgres claims')
    if (chosen === undefined && options.claims === undefined) await demandClaimsChoice([...databases.values()], checked)
    const claims = chosen ?? (options.claims === 'off' ? { ...CLAIMS_ON, isOn: false, wasOn: false } : CLAIMS_ON)
    const plans: (Plan & Report & { readonly adopted: boolean })[] = []
    for (const [at, [database, db]] of [...databases].entries()) {
      const report = reports[at]
      // `keyType` is the type of the tenant column. `check` refuses a database for which it finds none.
      if (report?.keyType === undefined) throw new Error(`assertion: ${database} passed without a key type`)
      // Only a first installation adopts. If all databases are empty, `--adopt` lets the first one take writes at once.
      const adopted = !report.installed && (report.hasRows || (at === 0 && isEmpty && options.adopt === true))
      const steps = await installSteps(db, tables, { keyType: report.keyType, adopt: adopted, claims })
      plans.push({ ...report, adopted, steps })
      if (dryRun) continue
      const onStep = ({ title }: Step): void => {
        reached.set(database, `is changed in part, up to the step "${title}"`)
        terminal.progress(`${database}: ${title}`)
      }
      reached.set(database, 'was in its first step, which may have committed')
      await runSteps(db, steps, { timeoutMs: options.lockTimeout, onStep })
      await db.query(ROLE_FUNCTIONS_SQL)
      reached.set(database, 'has the fence of this release')
      if (!(await hasDdlGuard(db)))
        terminal.note(
          printable(
            `${database} does not refuse manual DDL that would stop replication, and neither passwords nor pg_hba.conf reach the proxies. To change that, run install again with the URL of a superuser`,
          ),
        )
    }
    // Claims add a replicated table, so all databases must have this release's schema first.
    for (const [at, db] of dryRun ? [] : [...databases.values()].entries())
      if (checked[at]?.installed === true && stored[at]?.isOn !== claims.isOn)
        await switchClaims(db, withChoices(claims, await choicesOf(db, tables)))
    const warnings = countOf(reports, 'warning')
    if (warnings > 0) terminal.note(`${counted(warnings, 'warning')}: see meridian postgres check`)
    const state = ({ installed, adopted }: (typeof plans)[number]): string =>
      adopted
        ? ', and is adopted: it takes all writes until ranges claim their keys'
        : installed
          ? ''
          : ', and takes writes once it owns a range'
    // The keyspace is Meridian's name for these databases' tenants, such as `shop`. The agents each manage one of the databases.
    const { keyspace } = tables
    terminal.show(
      () => ({ ok: true, dryRun, keyspace, streamsTried, databases: plans.map(withTitles) }),
      () =>
        dryRun
          ? stepLines(plans)
          : [
              ...plans.map((plan) =>
                printable(`${plan.database} has the fence on ${counted(tables.tables.length, 'table')}${state(plan)}`),
              ),
              ...(checked.some(({ installed }) => installed)
                ? []
                : [
                    'Next, start the agents, and run:',
                    `  meridian keyspace create ${keyspace} --pool POOL --owner REGION`,
                    `  meridian range open ${keyspace}/`,
                  ]),
            ],
    )
  })
}

/** What `check` needs to try logical replication (a stream) between the databases. Undefined with --no-streams. */
const trialOf = (
  { signal }: CommandContext,
  { streams }: SetupOptions,
  addresses: readonly DatabaseAddress[],
): Parameters<typeof check>[2] => (streams === false ? undefined : { addresses, signal })

const reportsOf = (databases: ReadonlyMap<string, Database>, checked: readonly Checked[]): Report[] =>
  checked.map((each, at) => ({ database: [...databases.keys()][at] ?? '', ...each }))

const countOf = (reports: readonly Report[], wanted: 'refused' | 'warning'): number =>
  reports.flatMap(({ findings }) => findings).filter(({ severity }) => severity === wanted).length

/** Returns a plan for the JSON output, with only the title and the SQL of each step. */
export const withTitles = <T extends Plan>(plan: T): object => ({
  ...plan,
  steps: plan.steps.map(({ title, sql }) => ({ title, sql })),
})

function showReports(context: CommandContext, reports: readonly Report[], streamsTried: boolean, all = false): void {
  const { terminal } = context
  const [refused, warnings] = [countOf(reports, 'refused'), countOf(reports, 'warning')]
  // The unique indexes that get no claims, so that Meridian does not compare their values across regions.
  const skipped = reports.flatMap(({ skippedIndexes = [] }) => skippedIndexes)
  const skippedCount = new Set(skipped.map(({ index }) => index)).size
  const skippedSummary = `Unique indexes that get no claims: ${skippedCount}. meridian postgres check --all names them, and says why.`
  terminal.show(
    () => ({ ok: refused === 0, refused, warnings, streamsTried, databases: reports }),
    () => [
      ...(all ? reportLines : screenLines)(terminal.layout, reports),
      ...(all || skippedCount === 0 ? skippedIndexLines(terminal.layout, skipped) : [skippedSummary]),
      streamsTried
        ? 'A stream was tried from each database to each other one.'
        : 'No stream between the databases was tried.',
      `${refused} refused, ${counted(warnings, 'warning')}. Nothing was changed.`,
      ...(refused > 0
        ? ['Check again after the fixes: with more privileges, the check may find further problems.']
        : []),
    ],
  )
  if (refused > 0) context.exitWith(EXIT_CODES.findings)
}

export function stepLines(plans: readonly Plan[]): string[] {
  const lines = plans.flatMap(({ database, steps }) =>
    steps.flatMap(({ title, sql }) => [`-- ${database}: ${title}`, ...sql.trim().split('\n'), '']),
  )
  return [...lines.map(printable), DRY_RUN]
}
