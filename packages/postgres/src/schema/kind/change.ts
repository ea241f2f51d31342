import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { NO_TENANT } from '../../db/keys.ts'
import { quoteTable, quoteText } from '../../db/quoting.ts'
import { viaOf } from '../../db/tables-file.ts'
import { childRemovalSteps } from '../../setup/children/removal-steps.ts'
import { READ_LEASE } from '../../stored/fence/read-lease.ts'
import { readInstallation } from '../../stored/installation.ts'
import { observe } from '../../stored/observe.ts'
import { rebuildStatistics } from '../../stored/statistics.ts'
import { inAll } from '../run/login/databases.ts'
import type { Databases } from '../run/login/databases.ts'
import type { MigrationLogin } from '../run/login/login.ts'
import { Transaction } from '../run/login/transaction.ts'
import { directorySql, OWN_SETTINGS, unfenceSql } from '../run/settle.ts'
import type { Decision } from '../run/settle.ts'
import type { Wire } from '../run/wire.ts'
import { named, refusal } from './changes.ts'
import type { KindRequest } from './changes.ts'
import { assertPlacement, lackedBy, planKinds } from './plan.ts'
import type { KindPlan } from './plan.ts'
import { assertNoOrphans, assertSameCount, countOwned, divideSql, gatherSql } from './rows.ts'

// Changes the kinds of tables in all databases, for `meridian schema kind`. The kind decides who may write a row, and which
// streams carry it. If one region still took `memberships` for a tenant table, it would write rows that no other accepts.
//
// So the change is one transaction of the migration login (`../run/login/transaction.ts`), which pauses the writes, and which the
// agents finish if the command dies. Its statements take the tables' triggers off, and put the rows where the new kinds need them.
// Its commit then treats the tables like new ones: they get their triggers, publications and claims, and are compared.

/**
 * Asks the proxies to roll back each transaction that has a snapshot. That snapshot would lack the copied rows, and would later be
 * taken for a whole directory table.
 */
const ABORT_SNAPSHOTS = `select count(pg_notify('${READ_LEASE.channel}', 'abort ' || pid)) from pg_stat_activity
  where datname = current_database() and backend_xmin is not null`

/**
 * @returns what was done
 * @throws MeridianError OUTCOME_UNKNOWN if no database has confirmed the commit. After any other error, nothing has changed
 */
export async function changeKinds(login: MigrationLogin, request: KindRequest): Promise<KindPlan> {
  const { databases } = login
  const lead = await databases.connect(databases.members[0])
  const endTurn = await login.takeTurn()
  try {
    // From here on, no tenant moves and no other migration runs, so this plan stays valid.
    const plan = await planKinds(databases, request)
    if (plan.changes.length > 0) await commitPlan(login, lead, plan)
    return plan
  } finally {
    endTurn()
    lead.close()
  }
}

async function commitPlan(login: MigrationLogin, lead: Wire, plan: KindPlan): Promise<void> {
  const { databases } = login
  const { gathered, divided, partial } = plan
  const [listed, removals] = await databases.nearest.control.use((db) =>
    Promise.all([readInstallation(db), childRemovalSteps(db)]),
  )
  const moved = [...gathered, ...divided]
  const decisions = moved.map(({ schema, name, tenant, via }): Decision => {
    const columns = via?.parents.map(({ column }) => column) ?? []
    const kind = named(plan.changes, { schema, name })?.to ?? { kind: 'tenant', column: tenant.name, ...viaOf(columns) }
    return { schema, name, ...kind, why: 'you said so' }
  })
  /** Counts the rows of each divided table at their owners. Only the transaction sees them as they will be. */
  const count = async (isAfter: boolean): Promise<number[]> => {
    const found = await inAll(databases.members, (member) =>
      (isAfter ? (member.follower ?? lead) : member.control).use(async (db) => {
        const counts: number[] = []
        for (const table of divided) {
          const column = isAfter ? table.tenant.name : (named(listed.tables, table)?.column ?? NO_TENANT)
          counts.push(await countOwned(db, member, table, column))
        }
        if (isAfter && divided.length > 0 && partial.includes(member)) await assertNoOrphans(db, member, divided)
        return counts
      }),
    )
    return divided.map((_, at) => found.reduce((sum, counts) => sum + (counts[at] ?? 0), 0))
  }
  let before: number[] = []
  const transaction = new Transaction({
    databases,
    lead,
    settings: [['search_path', 'pg_catalog']],
    async onStep(step) {
      if (step === 'compared') {
        const after = await count(true)
        for (const [at, table] of divided.entries()) assertSameCount(table, before[at] ?? 0, after[at] ?? 0)
      }
      await login.onStep(step)
    },
    onEnd: (ended) => login.pauses.push(ended),
  })
  try {
    const placement = placementOf(databases)
    await transaction.begin()
    await transaction.awaitFollowers()
    // A deletion of a range's rows first takes the lock of the publications, which the transaction now holds in every database.
    // So it either shows in these states, or begins after the commit, and then goes by the new kinds.
    await databases.each(async (db, member) => {
      member.state = await observe(db)
      if (gathered.length > 0 && partial.includes(member)) await db.query(ABORT_SNAPSHOTS)
    })
    if (placementOf(databases) !== placement)
      throw refusal('the standbys have changed meanwhile. Run the command again')
    await assertPlacement(databases, plan)
    before = await count(false)
    const statements = [
      OWN_SETTINGS,
      ...moved.map((table) => `lock table ${quoteTable(table)}; ${unfenceSql(quoteText(quoteTable(table)))}`),
      // Like an apply worker, these statements fire neither the application's triggers nor the actions of foreign keys.
      'set local session_replication_role = replica',
      ...(await gatherSql(databases, plan)),
      ...divideSql(databases, plan),
      'set local session_replication_role = origin',
      ...removals.flatMap(({ locks, sql }) => (gathered.some((table) => quoteTable(table) === locks) ? sql : [])),
      ...gathered.map(
        (table) => `delete from meridian.child_table where relation = ${quoteText(quoteTable(table))}::regclass`,
      ),
      // Between global and directory, only this record changes.
      ...plan.changes.flatMap(({ to, schema, name }) =>
        named(moved, { schema, name }) ? [] : directorySql({ schema, name, ...to }),
      ),
    ]
    transaction.hasWritten = true
    await transaction.run(statements.join(';\n'))
    await transaction.commit(() => Promise.resolve(decisions))
  } catch (error) {
    await transaction.rollBack()
    if (isMeridianError(error, 'OUTCOME_UNKNOWN')) throw error
    const why = login.pauses.at(-1)?.expiry ?? messageOf(error)
    const code = isMeridianError(error) ? error.code : 'UNAVAILABLE'
    throw new MeridianError(code, `no kind was changed: ${why}`, { cause: error })
  }
}

const placementOf = ({ members }: Databases): string => JSON.stringify(members.map(lackedBy))

/**
 * Removes the values of deleted rows from the planner's statistics, in the databases that lack tenants. It may run at any time.
 *
 * @returns a warning for each table whose statistics only a superuser can remove
 */
export async function forgetStatistics({ members }: Databases, tables: KindRequest['tables']): Promise<string[]> {
  const partial = members.filter((member) => lackedBy(member).length > 0)
  const found = await inAll(partial, ({ node, control }) =>
    control.use(async (db) => {
      const stale: string[] = []
      for (const table of new Set(tables.map(quoteTable))) stale.push(...(await rebuildStatistics(db, table)))
      return stale.map(
        (name) =>
          `pg_stats of ${node} may show values of deleted rows. Run there as a superuser: delete from pg_statistic where starelid = ${quoteText(name)}::regclass`,
      )
    }),
  )
  return found.flat()
}
