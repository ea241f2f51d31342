import { MeridianError } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import { formatTable, quoteName } from '../db/quoting.ts'
import { isGlobalRowOf, joinOf, ownColumnsOf, readListedKeys } from '../stored/foreign-keys.ts'
import type { ListedKey } from '../stored/foreign-keys.ts'
import type { TenantTable } from './tenant-rows.ts'

// Checks the foreign keys that `meridian.replay` cannot judge in one database: those from global tables to tenant tables, and
// those from or to directory tables. Example: `domains` has rows for the events of all tenants, but this database has only some
// of these events. So it is wrong to demand a parent for each domain. Only the rows that the command has deleted or written count.

type End = ListedKey['child']

const isGlobal = ({ tenant }: End): boolean => tenant === NO_TENANT
const partOf = (tables: readonly TenantTable[], { table }: End): TenantTable | undefined =>
  tables.find(({ name }) => name === formatTable(table))
const titleOf = ({ name, child }: ListedKey): string => `the constraint ${name} of ${formatTable(child.table)}`
const theirColumnsOf = ({ columns }: ListedKey): string => columns.map(({ theirs }) => quoteName(theirs)).join(', ')

export const readGlobalKeys = async (db: Database): Promise<ListedKey[]> =>
  (await readListedKeys(db)).filter(
    ({ child, parent }) => (isGlobal(child) && !isGlobal(parent)) || child.isDirectory || parent.isDirectory,
  )

/** Tells `meridian.replayed` to leave out those of these keys that have a tenant table at one end. The home can check the others. */
export async function skipInReplay(db: Database, keys: readonly ListedKey[]): Promise<void> {
  const skipped = keys.filter(({ child, parent }) => !isGlobal(child) || !isGlobal(parent))
  await db.query(`select set_config('meridian.skipped_keys', $1, true)`, [
    JSON.stringify(skipped.map(({ child, name }) => [child.relation, name])),
  ])
}

/**
 * Call it before a transaction writes the tenant, and its result while both the tenant's and the directory's rows are written.
 * That throws if a row would lack its parent.
 *
 * @param tables the tenant's part of each table that the transaction writes
 * @param others the other databases. The rows of their tenants may refer to this tenant's directory rows
 */
export async function watchGlobalKeys(
  db: Database,
  tenant: string,
  keys: readonly ListedKey[],
  tables: readonly TenantTable[],
  others: readonly Database[],
): Promise<() => Promise<void>> {
  const referencedOf = (key: ListedKey): string => `pg_temp.meridian_referenced_${keys.indexOf(key)}`
  for (const key of keys) {
    const parent = partOf(tables, key.parent)
    if (parent === undefined) continue
    await db.query(`create temporary table ${referencedOf(key)} on commit drop as
      select ${theirColumnsOf(key)} from ${key.parent.relation} r where ${parent.condition}; analyze ${referencedOf(key)}`)
  }
  const refuse = (text: string): MeridianError => new MeridianError('INVALID_ARGUMENT', `${text}. No row was changed`)
  return async () => {
    for (const key of keys) {
      const [child, parent] = [partOf(tables, key.child), partOf(tables, key.parent)]
      const lacksParent = `not exists (select from ${key.parent.relation} p where ${joinOf(key)})`
      // A row whose age is not above 0 was written by this transaction. `unvalidated-keys.ts` has the rule for a tenant table.
      if (child !== undefined && (key.isValidated || key.child.isDirectory)) {
        const sql = `select row(${ownColumnsOf(key)})::text from (select * from ${key.child.relation} r where ${child.condition} and age(xmin) <= 0) c
          where num_nulls(${ownColumnsOf(key)}) = 0 and ${lacksParent} limit 1`
        const missing = await value<string>(db, sql)
        if (missing !== undefined)
          throw refuse(`${titleOf(key)} would refer to the missing row ${missing}. Add that row first`)
      }
      if (parent === undefined) continue
      const referring = `select true from ${key.child.relation} c
        where exists (select from ${referencedOf(key)} p where ${joinOf(key)}) and ${lacksParent} limit 1`
      if ((await value(db, referring)) || (await isReferredElsewhere(db, tenant, key, referencedOf(key), others)))
        throw refuse(`rows that stay refer to rows that would be deleted, by ${titleOf(key)}. Change those rows first`)
    }
  }
}

/** Whether another database's tenants refer to a directory row that has gone. Only keys of directory rows leave this database. */
async function isReferredElsewhere(
  db: Database,
  tenant: string,
  key: ListedKey,
  referenced: string,
  others: readonly Database[],
): Promise<boolean> {
  const { child, parent, columns } = key
  if (isGlobal(child) || others.length === 0) return false
  const names = columns.map(({ theirs }) => quoteName(theirs))
  const gone = await value<string>(
    db,
    `select jsonb_agg(array[${names.map((name) => `${name}::text collate "C"`).join(', ')}])::text
     from (table ${referenced} except select ${theirColumnsOf(key)} from ${parent.relation}) gone`,
  )
  if (gone === undefined) return false
  const typed = columns.map(({ theirType }, at) => `(given ->> ${at})::${theirType} as ${names[at]}`)
  // OFFSET keeps the planner from calling meridian.owns for every row of the table.
  const sql = `select true from (select c.${quoteName(child.tenant)} as tenant from ${child.relation} c
      join (select ${typed.join(', ')} from jsonb_array_elements($1) given) p on ${joinOf(key)} offset 0) referring
    where tenant::text collate "C" is distinct from $2 and meridian.owns(tenant) limit 1`
  for (const other of others) if (await value(other, sql, [gone, tenant])) return true
  return false
}

/** Counts the global rows that refer to rows of these tables, and are not among them, by table. */
export async function countReferringRows(
  db: Database,
  keys: readonly ListedKey[],
  tables: readonly TenantTable[],
): Promise<Map<string, number>> {
  const queries = keys.flatMap((key) => {
    const parent = partOf(tables, key.parent)
    if (parent === undefined || !key.isOfGlobalRows) return []
    const isOwn = key.child.isDirectory ? partOf(tables, key.child)?.condition : undefined
    const sql = `select meridian_place from (select concat(r.tableoid, r.ctid) as meridian_place, * from ${key.child.relation} r
        where (${isOwn ?? 'false'}) is not true) c
      where ${isGlobalRowOf(key)} and exists (select from (select * from ${key.parent.relation} r where ${parent.condition}) p where ${joinOf(key)})`
    return [{ table: formatTable(key.child.table), sql }]
  })
  const counts = new Map<string, number>()
  for (const [table, some] of Map.groupBy(queries, (query) => query.table)) {
    const all = some.map(({ sql }) => sql).join(' union ')
    counts.set(table, Number(await value(db, `select count(*) from (${all}) referring`)))
  }
  return counts
}
