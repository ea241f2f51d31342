import type { CommandContext } from '@meridian/cli'
import type { SqlTable } from '@meridian/history'
import { homeTenant, rows, value } from '@meridian/postgres'
import type { Database, KeyType } from '@meridian/postgres'
import { atOwner } from '../at-owner.ts'
import { deleteLedger } from '../ledger.ts'
import type { LostRow } from '../ledger.ts'
import { restrictedTenant } from '../proxies.ts'
import type { Proxies } from '../proxies.ts'

// The tables that every kind of write needs, beside that of the transfers. A row belongs to one run of the workload, and its
// name is the id of the write that inserted it, or the name of a counter or register.

export const TABLE_NAMES: Readonly<Record<SqlTable, string>> = {
  entries: 'meridian_drill_entries',
  values: 'meridian_drill_values',
  users: 'meridian_drill_users',
}
export const [ENTRIES, VALUES, USERS] = [
  `public.${TABLE_NAMES.entries}`,
  `public.${TABLE_NAMES.values}`,
  `public.${TABLE_NAMES.users}`,
]
export const VALUES_INDEX = `${TABLE_NAMES.values}_value_key`

/** The manual has the same statements. */
export const TABLES_SQL = `
CREATE TABLE ${USERS} (run text, name text, n bigint, PRIMARY KEY (run, name));
CREATE TABLE ${ENTRIES} (tenant bigint, run text, name text, n bigint, member text,
  PRIMARY KEY (tenant, run, name), FOREIGN KEY (run, member) REFERENCES ${USERS});
CREATE INDEX ON ${ENTRIES} (run, member);
CREATE TABLE ${VALUES} (tenant bigint, run text, name text, value text UNIQUE, PRIMARY KEY (tenant, run, name));`

/** Whether the database has all three tables, each of the right kind. */
export const hasAllTables = async (db: Database): Promise<boolean> =>
  (await value(
    db,
    `select count(*) = 3 from meridian.listed_table
     where (relation, tenant_column) in ((to_regclass($1), 'tenant'), (to_regclass($2), 'tenant'), (to_regclass($3), ''))`,
    [ENTRIES, VALUES, USERS],
  )) === true

/** The name of each row, with its number or unique value. The table of global rows ignores `tenant`. */
export async function readRows(
  db: Database,
  table: SqlTable,
  run: string,
  tenant: string,
): Promise<[string, string | null][]> {
  const found = await rows<{ name: string; held: string | null }>(
    db,
    {
      entries: `select name, n as held from ${ENTRIES} where run = $1 and tenant = $2`,
      values: `select name, value as held from ${VALUES} where run = $1 and tenant = $2`,
      users: `select name, n as held from ${USERS} where run = $1`,
    }[table],
    table === 'users' ? [run] : [run, tenant],
  )
  return found.map(({ name, held }) => [name, held])
}

/** Keeps the lost rows of these tables. */
export const listedRows = (lost: readonly LostRow[]): [SqlTable, string][] =>
  (['entries', 'values', 'users'] as const).flatMap((table) =>
    lost.filter((row) => row.table === TABLE_NAMES[table]).map(({ name }): [SqlTable, string] => [table, name]),
  )

/** Deletes the rows of one run. Does nothing if the keyspace lacks the tables. */
export async function removeAllRows(
  context: CommandContext,
  { all: proxies, ofLab }: Proxies,
  keyType: KeyType,
  run: string,
): Promise<void> {
  const home = homeTenant(keyType)
  if (!(await atOwner(context, proxies, proxies[0]?.tenant, hasAllTables))) return
  const restricted = restrictedTenant(ofLab)
  for (const tenant of [...proxies.map((proxy) => proxy.tenant), ...(restricted === undefined ? [] : [restricted])]) {
    await atOwner(context, proxies, tenant, async (db) => {
      if (tenant === restricted) await deleteLedger(db, { tenant, run })
      for (const table of [ENTRIES, VALUES])
        await db.query(`delete from ${table} where tenant = $1 and run = $2`, [tenant, run])
    })
  }
  // The home refuses this until its copies have lost the rows that refer to these.
  await atOwner(context, proxies, home, (db) => db.query(`delete from ${USERS} where run = $1`, [run]))
}
