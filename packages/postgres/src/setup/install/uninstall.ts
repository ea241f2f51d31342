import { counted, EVERY_KEY } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT, rangesCondition } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { DROP_ROLE_FUNCTIONS } from '../../roles/functions.ts'
import { agentSql } from '../../stored/agent-sql.ts'
import { fenceSql, openFenceSql } from '../../stored/fence/fence-sql.ts'
import { fencedShards, unclaimedRanges } from '../../stored/fence/fence.ts'
import { DROP_UPDATE_OF_EVENT } from '../../stored/fence/update-of-sql.ts'
import { PARAMETERS_SQL } from '../../stored/held-parameters.ts'
import { countStreams, findInstallation } from '../../stored/installation.ts'
import { findOriginalState } from '../../stored/original-state.ts'
import { removeStreams } from '../../stored/remove-streams.ts'
import { DROP_END_BLOCKER } from '../../stored/sql/blocker-sql.ts'
import { ORIGINAL_NAME } from '../../stored/sql/child-compile-sql.ts'
import { CHILD_SQL } from '../../stored/sql/child-sql.ts'
import { childRemovalSteps } from '../children/removal-steps.ts'
import { isOldObject } from '../migrate/migrate.ts'
import { findAgentLogin, removeAgentLoginSql } from '../leave/agent-login.ts'
import { DROP_DDL_GUARD } from './ddl-guard.ts'
import { runSteps } from './steps.ts'
import type { Step, StepOptions } from './steps.ts'

// `meridian postgres uninstall` turns a database back into a plain one. It removes the fence (the triggers that refuse
// writes to tenants that the database does not own), the streams (logical replication with other regions), the tenant
// columns that were added to child tables, and the schema `meridian`. It also disconnects the agent, the process that
// manages the database, and drops the agent's role if Meridian has created it.

/** How long `pg_terminate_backend` waits for each session of the agent to end. */
const AGENT_END_MS = 5_000
/** Matches the names of the sequences in which the fence keeps its state, such as which ranges of tenants are open for writes. */
const FENCE_SEQUENCE = /^lease_\d+$/

/**
 * Returns the reasons not to uninstall, which `--force` overrides: the database still has streams, has rows that it does not
 * own, or has the list of transactions that a failover has lost. Without its fence, a database takes writes for all its rows.
 *
 * @param leaving the databases that are uninstalled with this one. If this one owns nothing, as a former standby, it may keep
 *   its outdated rows as long as their owner is among them
 */
export async function uninstallObjections(db: Database, leaving: readonly Database[] = []): Promise<string[]> {
  const installation = await findInstallation(db)
  // An interrupted uninstall has passed these checks, and an interrupted install has served nothing.
  if (installation?.complete !== true) return []
  const { keyspace } = installation
  const objections: string[] = []
  const streams = await countStreams(db)
  if (streams > 0) {
    objections.push(
      `it has ${counted(streams, 'stream')} to or from other regions, and a standby could take over. ` +
        `If \`meridian residency show ${keyspace}\` lists a restricted tenant that has to move, first run \`meridian tenant restrict ${keyspace}/TENANT --lift\`. ` +
        `Move all ranges to one region, and remove their standbys with \`meridian replication set ${keyspace} --standbys none\`. ` +
        'A removed standby ends its streams within a minute, if its agent runs',
    )
  }
  const own = await ownedRanges(db)
  if (own.length === 0) {
    for (const other of leaving)
      if ((await findInstallation(other))?.keyspace === keyspace) own.push(...(await ownedRanges(other)))
  }
  // Look in each replicated table for a row of a tenant outside the owned ranges. `EVERY_KEY` is the range of all valid
  // tenants. Global rows have no tenant, and count as rows of the lowest one.
  for (const table of copiedTables(installation)) {
    const within = (ranges: typeof own): string => rangesCondition(installation.keyType, table.column, ranges)
    const [unowned] = await rows<{ tenant: string | null }>(
      db,
      `select ${table.column === NO_TENANT ? 'null' : quoteName(table.column)}::text as tenant from ${quoteTable(table)} where (${within([EVERY_KEY])}) and ${within(own)} is not true limit 1`,
    )
    if (unowned === undefined) continue
    const what = unowned.tenant === null ? 'global rows' : `rows of tenant ${unowned.tenant}`
    objections.push(`${formatTable(table)} has ${what}, which this database does not own now`)
    break
  }
  // `meridian.lost`, the quarantine, lists the commits of this database that never reached the region that took over from it.
  const lost =
    (await value(db, `select to_regclass('meridian.lost')`)) &&
    (await value(db, 'select true from meridian.lost limit 1'))
  if (lost === true)
    objections.push(
      'it has a list of lost transactions. Review it with `meridian quarantine list`, and drop it, which deletes their last copy',
    )
  return objections
}

/** Returns the ranges of tenants whose writes the fence admits now. */
async function ownedRanges(db: Database): Promise<KeyRange[]> {
  const open = (await fencedShards(db)).filter(({ state }) => state === 'open').map(({ range }) => range)
  // Unclaimed ranges have never been assigned an owner, and the application's original database takes their writes.
  return [...open, ...(await unclaimedRanges(db))]
}

const hasInstallation = async (db: Database): Promise<boolean> =>
  (await value(db, `select to_regclass('meridian.installation')`)) !== undefined

/**
 * Removes all that `install` and the agent have made. The first step makes the fence admit everything, so no write fails. The
 * rows stay. It can be repeated.
 */
export async function uninstall(db: Database, options: StepOptions = {}): Promise<void> {
  const steps = await uninstallSteps(db)
  if (!(await hasInstallation(db))) return runSteps(db, steps, options)
  const children = await childRemovalSteps(db)
  // First run all steps but those of child tables and the last, which must wait until the streams are gone.
  await runSteps(db, steps.slice(0, -1 - children.length), options)
  // A connected agent would create new streams. It cannot start again, because the installation is now marked incomplete.
  await db.query(`select pg_terminate_backend(pid, ${AGENT_END_MS}) from pg_stat_activity
    where datname = current_database() and application_name = 'meridian agent'`)
  await removeStreams(db)
  // The last step is planned again, because the agent may have added a range to the fence meanwhile, with new sequences.
  await runSteps(db, [...children, await dropSchema(db)], options)
}

/**
 * Plans the removal, or no steps if nothing is installed. Streams must be removed before the steps of child tables and the
 * last step.
 */
export async function uninstallSteps(db: Database): Promise<Step[]> {
  // If `meridian postgres adopt` has stopped before the installation, it has left only the agent's role and the empty schema,
  // whose comment records the database's original state.
  if (!(await hasInstallation(db))) return (await findOriginalState(db)) === undefined ? [] : [await dropSchema(db)]
  const keyType = (await findInstallation(db))?.keyType
  // Find Meridian's triggers on the application's tables. Those that fill a child's tenant column (`follow_parent`) are left to
  // the steps of child tables. `ORIGINAL_NAME` is a function's name, also for the numbered copies that Meridian generates.
  const fenced = await rows<QualifiedName & { triggers: string[] }>(
    db,
    `select n.nspname as schema, c.relname as name, array_agg(t.tgname::text order by t.tgname) as triggers
     from pg_trigger t join pg_proc p on p.oid = t.tgfoid join pg_class c on c.oid = t.tgrelid
       join pg_namespace n on n.oid = c.relnamespace
     where p.pronamespace = 'meridian'::regnamespace and n.nspname <> 'meridian' and t.tgparentid = 0
       and ${ORIGINAL_NAME} <> 'follow_parent' group by 1, 2 order by 1, 2`,
  )
  return [
    {
      title: 'admit all writes',
      sql: `update meridian.installation set complete = false;${keyType ? openFenceSql(keyType) : ''}`,
    },
    ...fenced.map((table) => ({
      title: `remove the fence from ${formatTable(table)}`,
      sql: table.triggers.map((name) => `drop trigger ${quoteName(name)} on ${quoteTable(table)};`).join('\n'),
      locks: quoteTable(table),
    })),
    ...(await childRemovalSteps(db)),
    await dropSchema(db),
  ]
}

/**
 * Drops Meridian's objects by name, without CASCADE. So a user's table in the schema, or a view on one of Meridian's
 * tables, makes the step fail instead of vanishing.
 */
async function dropSchema(db: Database): Promise<Step> {
  // The names of Meridian's objects are read from the SQL that creates them. They are the same for every key type.
  const ours = new Set(
    [
      ...(fenceSql('bigint') + PARAMETERS_SQL + CHILD_SQL + agentSql('bigint')).matchAll(
        / (?:not exists|function) meridian\.(\w+)/g,
      ),
    ].map(([, name]) => name),
  )
  const objects = await rows<{ kind: string; name: string; id: string }>(
    db,
    `select case relkind when 'r' then 'table' else 'sequence' end as kind, relname as name, oid::regclass::text as id
       from pg_class where relnamespace = 'meridian'::regnamespace and relkind in ('r', 'S')
     union all select 'function', ${ORIGINAL_NAME}, oid::regprocedure::text from pg_proc where pronamespace = 'meridian'::regnamespace
     order by 3`,
  )
  const drop = (kind: string, which: (name: string) => boolean = () => true): string[] => {
    const ids = objects.filter(
      (each) =>
        each.kind === kind &&
        (ours.has(each.name) || isOldObject(each.name) || FENCE_SEQUENCE.test(each.name)) &&
        which(each.name),
    )
    return ids.length === 0 ? [] : [`drop ${kind} ${ids.map(({ id }) => id).join(', ')};`]
  }
  // These functions depend on a table, so they are dropped before the tables. The others come after, because the tables'
  // triggers depend on them.
  const isFirst = (name: string): boolean =>
    ['open_token', 'next_mark', 'await_news', 'apply_news', 'assign_claim', 'follow_value', 'settle_claim'].includes(
      name,
    )
  const drops = [
    ...drop('function', isFirst),
    ...drop('table'),
    ...drop('function', (name) => !isFirst(name)),
    ...drop('sequence'),
  ]
  const title = 'drop the schema meridian'
  // The first four drop the functions that belong to a superuser: those of the event triggers, the one that ends sessions that
  // block a stream, and those that manage roles.
  const sql = [
    DROP_DDL_GUARD,
    DROP_UPDATE_OF_EVENT,
    DROP_END_BLOCKER,
    DROP_ROLE_FUNCTIONS,
    ...drops,
    'drop schema meridian;',
  ].join('\n')
  const login = await findAgentLogin(db)
  // The agent's role stays if Meridian has not created it, or if there is a reason, such as objects in another database.
  if (login === undefined || login.keptBecause !== undefined) return { title, sql }
  return { title: `${title} and the role ${login.name}`, sql: `${sql}\n${removeAgentLoginSql(login)}` }
}
