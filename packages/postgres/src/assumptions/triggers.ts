import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName, quoteTable } from '../db/quoting.ts'
import { copiedTables } from '../db/tables-file.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import { isSame, WITH_PARTITIONS } from '../setup/catalog.ts'
import { withInstalledVia } from '../setup/children/find-children.ts'
import { allTriggerSql } from '../setup/install/install.ts'
import { agentSql } from '../stored/agent-sql.ts'
import { IS_OUR_TRIGGER } from '../stored/assumptions.ts'
import { tenantTriggerSql } from '../stored/fence/tenant-change-sql.ts'
import { HAS_UNSAFE_UPDATE_OF } from '../stored/fence/update-of-sql.ts'
import { findInstallation } from '../stored/installation.ts'
import type { Installation } from '../stored/installation.ts'
import { compileChildSql, ORIGINAL_NAME } from '../stored/sql/child-compile-sql.ts'
import { CHILD_TRIGGERS, childTriggerSql } from '../stored/sql/child-sql.ts'
import { TABLE_GUARDS_SQL } from '../stored/table-guards.ts'
import { withShortLockWait } from '../stored/table-locks.ts'

// Restores Meridian's triggers after someone has disabled, renamed, replaced or dropped them. After `ALTER TABLE orders
// DISABLE TRIGGER ALL`, for example, nothing would refuse writes to tenants that another region owns. The agent's
// `AssumptionWatch` calls this when `pg_trigger` has changed.
//
// The expected triggers are parsed from the statements that install them, so there is no second list to maintain.

interface Trigger {
  /** The quoted name of the table or partition. */
  readonly table: string
  readonly isOnRoot: boolean
  readonly name: string
  /** `tgenabled`: O (origin), R (replica), A (always) or D (disabled). */
  readonly mode: string
  /** The name of the trigger's function. Null unless that is in the schema `meridian`. */
  readonly action: string | null
}

const TRIGGERS = `select tgrelid::regclass::text as table, (select not relispartition from pg_class where oid = tgrelid) as "isOnRoot",
  tgname as name, tgenabled as mode, (select ${ORIGINAL_NAME} from pg_proc where oid = tgfoid and ${IS_OUR_TRIGGER}) as action from pg_trigger`

const ENABLE: Readonly<Partial<Record<string, string>>> = { O: 'enable', R: 'enable replica', A: 'enable always' }

/** Returns `tgenabled` for each trigger that this SQL enables as REPLICA or ALWAYS. */
const modesIn = (sql: string): Map<string, string> =>
  new Map(
    [...sql.matchAll(/enable (replica|always) trigger "?(\w+)/g)].map(([, mode, name = '']) => [
      name,
      mode === 'replica' ? 'R' : 'A',
    ]),
  )

function modeRepairs(present: readonly Trigger[], modes: ReadonlyMap<string, string>): string[] {
  return present.flatMap(({ table, name, mode, action }) => {
    const wanted = modes.get(name) ?? (mode === 'D' ? 'O' : mode)
    return action === null || mode === wanted ? [] : `alter table ${table} ${ENABLE[wanted]} trigger ${quoteName(name)}`
  })
}

/**
 * Returns the statements that restore a table's triggers. A table with `via` is a child: its parent row has its tenant.
 */
async function repairsOf(
  db: Database,
  installation: Installation,
  table: ShardedTable,
  mayCreate: boolean,
): Promise<string[]> {
  const statements = [
    ...(await allTriggerSql(db, installation.keyType, table)),
    ...(table.via === undefined ? [] : Object.values(childTriggerSql(table))),
  ]
  const wanted = statements.flatMap((sql) => {
    const name = /^create (?:or replace )?(?:constraint )?trigger "?(\w+)/.exec(sql)?.[1]
    const action = [...sql.matchAll(/execute function meridian\.(\w+)/g)].at(-1)?.[1]
    return name === undefined ? [] : { name, action, sql }
  })
  const present = await rows<Trigger>(db, `${TRIGGERS} where tgrelid in ${WITH_PARTITIONS}`, [table.schema, table.name])
  const own = present.filter(({ isOnRoot }) => isOnRoot)
  const missing = wanted.filter(
    ({ name, action }) => mayCreate && !own.some((each) => each.name === name && each.action === action),
  )
  const isRenamed = ({ name, action }: Trigger): boolean =>
    !wanted.some((each) => each.name === name) && missing.some((each) => each.action === action)
  const replaced = own.filter((trigger) => isRenamed(trigger) || missing.some(({ name }) => name === trigger.name))
  const modes = new Map([...wanted.map(({ name }) => [name, 'O'] as const), ...modesIn(statements.join('\n'))])
  const isUnsafe = `select ${HAS_UNSAFE_UPDATE_OF} from pg_class c where oid = to_regclass($1)`
  const missesChanges = mayCreate && (await value(db, isUnsafe, [quoteTable(table)])) === true
  return [
    ...modeRepairs(present, modes),
    ...replaced.map(({ name }) => `drop trigger ${quoteName(name)} on ${quoteTable(table)}`),
    ...missing.map(({ sql }) => sql),
    ...(missesChanges ? Object.values(tenantTriggerSql(table, 'create or replace')) : []),
    ...(missing.some(({ name }) => name === CHILD_TRIGGERS[0]) ? [compileChildSql(table)] : []),
  ]
}

/** Returns the installation and the tables that must have the triggers, or undefined while `uninstall` removes them. */
export async function fencedTables(db: Database): Promise<[Installation, ShardedTable[]] | undefined> {
  const installation = await findInstallation(db)
  if (installation?.complete !== true) return undefined
  const tables = await withInstalledVia(db, installation.tables)
  return [installation, copiedTables({ ...installation, tables })]
}

/**
 * Gives a table Meridian's triggers as `install` creates them.
 *
 * @param mayCreate if false, existing triggers are enabled, but missing ones are not created
 * @returns whether something was wrong
 */
export async function repairTriggers(
  db: Database,
  installation: Installation,
  table: ShardedTable,
  mayCreate: boolean,
): Promise<boolean> {
  const repairs = await repairsOf(db, installation, table, mayCreate)
  if (repairs.length === 0) return false
  const repair = async (): Promise<void> => {
    // A migration may have changed the table before the lock was granted.
    const [now, tables] = (await fencedTables(db)) ?? []
    const same = tables?.find((each) => isSame(each, table))
    if (now && same) await db.query((await repairsOf(db, now, same, mayCreate)).join(';\n'))
  }
  const drops = repairs.some((sql) => sql.startsWith('drop trigger'))
  await withShortLockWait(db, [table], repair, drops ? 'access exclusive' : 'share row exclusive')
  return true
}

const OWN_MODES = modesIn(agentSql('bigint') + TABLE_GUARDS_SQL)

/** Switches on the triggers of the tables in the schema `meridian`. @returns whether one was wrong */
export async function repairOwnTriggers(db: Database): Promise<boolean> {
  const own = `${TRIGGERS} where tgrelid = any(array(select objid from pg_depend
    where refclassid = 'pg_namespace'::regclass and refobjid = 'meridian'::regnamespace and classid = 'pg_class'::regclass))`
  const repairs = modeRepairs(await rows<Trigger>(db, own), OWN_MODES)
  for (const sql of repairs) await withShortLockWait(db, [], () => db.query(sql))
  return repairs.length > 0
}
