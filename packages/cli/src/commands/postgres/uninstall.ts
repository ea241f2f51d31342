import {
  findLeftovers,
  formatAddress,
  parseAddress,
  readTraces,
  uninstall,
  uninstallObjections,
  uninstallSteps,
} from '@meridian/postgres'
import type { Database, DatabaseAddress, Leftover } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { storedTopology } from '../cluster/folders.ts'
import { withDatabases } from './databases.ts'
import { stepLines, withTitles } from './setup.ts'
import type { Plan, SetupOptions } from './setup.ts'

interface Outcome extends Plan {
  readonly leftovers: readonly Leftover[]
  /** Whether the state before the adoption is known. If not, some leftovers may be the user's own changes. */
  readonly isRecorded: boolean
}

/** `meridian postgres uninstall` */
export async function runUninstall(
  context: CommandContext,
  named: readonly string[],
  options: SetupOptions,
): Promise<void> {
  const { terminal } = context
  const { dryRun = false } = options
  await withDatabases(context, named, options, async (databases, addresses) => {
    if (options.force !== true) await refuseIfInUse(databases)
    const otherDatabases = otherDatabasesOf(addresses)
    const plans: (Plan & { readonly db: Database })[] = []
    for (const [database, db] of databases) plans.push({ database, db, steps: await uninstallSteps(db) })
    if (!dryRun && plans.some(({ steps }) => steps.length > 0)) {
      const warning =
        'Without the fence, a database accepts writes to every tenant, including those that another region owns.'
      await confirm(context, options.yes === true, warning, 'uninstall')
    }
    const outcomes: Outcome[] = []
    try {
      for (const { database, db, steps } of plans) {
        const traces = steps.length === 0 ? undefined : await readTraces(db)
        if (!dryRun)
          await uninstall(db, {
            timeoutMs: options.lockTimeout,
            onStep: ({ title }) => terminal.progress(`${database}: ${title}`),
          })
        const leftovers = traces === undefined ? [] : await findLeftovers(db, traces, dryRun)
        outcomes.push({ database, steps, leftovers, isRecorded: traces?.original !== undefined })
      }
    } catch (error) {
      // The finished databases have lost their record, so the next run cannot list their leftovers.
      if (!dryRun) for (const line of outcomes.flatMap(outcomeLines)) terminal.note(printable(line))
      throw error
    }
    terminal.show(
      () => ({ dryRun, databases: outcomes.map(withTitles), otherDatabases: otherDatabases ?? null }),
      () =>
        dryRun
          ? [...outcomes.flatMap(leftoverLines).map((line) => printable(`-- ${line}`)), ...stepLines(plans)]
          : [...outcomes.flatMap(outcomeLines), ...closingLines(outcomes, otherDatabases)].map(printable),
    )
  })
}

async function refuseIfInUse(databases: ReadonlyMap<string, Database>): Promise<void> {
  for (const [database, db] of databases) {
    const objections = await uninstallObjections(db, [...databases.values()])
    if (objections.length === 0) continue
    const reasons = objections.map((text) => `- ${text}`)
    throw new MeridianError(
      'RANGE_BUSY',
      [`${database} keeps its fence:`, ...reasons, 'With --force it is removed anyway'].join('\n'),
    )
  }
}

/** The unnamed databases of the same node pools. Undefined if this machine's topology has none of the named ones. */
function otherDatabasesOf(addresses: readonly DatabaseAddress[]): string[] | undefined {
  const placeOf = (address: DatabaseAddress): string => formatAddress(address).replace(/^.*@/, '')
  const named = new Set(addresses.map(placeOf))
  const known = (storedTopology()?.regions ?? [])
    .flatMap(({ postgres = [] }) => postgres)
    .map(({ pool, url }) => ({ pool, place: placeOf(parseAddress(url)) }))
  const pools = new Set(known.filter(({ place }) => named.has(place)).map(({ pool }) => pool))
  if (pools.size === 0) return undefined
  return known.filter(({ pool, place }) => pools.has(pool) && !named.has(place)).map(({ place }) => place)
}

function outcomeLines(outcome: Outcome): string[] {
  if (outcome.steps.length === 0) return [`${outcome.database} has no fence`]
  return [
    `${outcome.database} keeps its rows. Meridian's triggers, streams and schema are removed.`,
    ...leftoverLines(outcome),
  ]
}

const SETTINGS_ORDER = [
  '  -- The settings take effect at the next restart of the server.',
  '  -- A physical standby does not start with lower values than its primary. Lower them there only after it has replayed that restart.',
]

/** The indented lines are a script for psql. */
function leftoverLines({ database, leftovers, isRecorded }: Outcome): string[] {
  if (leftovers.length === 0) return []
  const hasSettings = leftovers.some(({ kind, undo }) => kind === 'setting' && undo.length > 0)
  return [
    `These changes stay in ${database}. Keep this list: an administrator can undo them with its SQL.`,
    'The SQL for a sequence, a table or a function needs a superuser, or a member of the role that owns it.',
    ...(isRecorded ? [] : ['The state before Meridian is not recorded, so some of these may be your own choice.']),
    ...leftovers.flatMap(({ kind, subject, message, undo }) => [
      `  -- The ${kind === 'replica-identity' ? 'table' : kind} ${subject} ${message}`,
      ...undo.map((sql) => `  ${sql};`),
    ]),
    ...(hasSettings ? SETTINGS_ORDER : []),
    '',
  ]
}

function closingLines(outcomes: readonly Outcome[], others: readonly string[] | undefined): string[] {
  if (outcomes.every(({ steps }) => steps.length === 0)) return []
  if (others?.length === 0) return ['Now stop the agents and proxies.']
  return [
    `Before you stop the agents, run uninstall for ${others?.join(', ') ?? 'any other database of the keyspace'} too, unless you have.`,
    'Each has a replication slot that keeps all WAL once its agent has stopped.',
  ]
}
