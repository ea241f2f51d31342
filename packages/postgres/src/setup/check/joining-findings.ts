import { counted, EMPTY_KEY } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { rangesCondition } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import { fencedShards, unclaimedRanges } from '../../stored/fence/fence.ts'
import { findInstallation } from '../../stored/installation.ts'
import type { Installation } from '../../stored/installation.ts'
import { isSame } from '../catalog.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { hasReadableTenant, tenantOf } from '../children/tenant-of.ts'
import { needing, refused } from './finding.ts'
import type { Finding } from './finding.ts'
import type { WithTables } from './sequence-findings.ts'

// The part of `meridian postgres check` for tables that are about to be replicated. Such a table may have rows only in the
// database that owns them, because any other row would stop the initial copy. For example, `plans` was filled by hand in
// every region, and now becomes global: copying it would fail with duplicate keys.
//
// A database owns ranges of tenants. The owner of the first range is the home, which also owns the rows of global tables.
// Shared and local tables are not replicated.

/** About this many row hashes are sent from one database to another in one query. */
const SLICE_ROWS = 500_000

interface Joined extends WithTables {
  readonly installed: boolean
  readonly hasRows: boolean
  readonly hasTenants?: boolean
}

/** Adds a finding to each database for the tables in which it has rows that it does not own. */
export async function addJoiningFindings(all: readonly Joined[]): Promise<void> {
  const databases = []
  for (const each of all.filter(({ copied }) => copied.length > 0)) {
    const installation = await findInstallation(each.db)
    const owned = installation === undefined || installation.isFirstRelease ? [] : await ownedRanges(each.db)
    databases.push({ ...each, installation, owned })
  }
  // If no database owns the first range yet, the one with the application's rows will become the home. That is assumed only
  // while no installed database has rows.
  const adoptable = all.some(({ installed, hasRows }) => installed && hasRows) ? [] : databases
  const home =
    databases.find(({ owned }) => owned.some(({ start }) => start === EMPTY_KEY)) ??
    adoptable.find(({ hasTenants }) => hasTenants) ??
    adoptable.find(({ hasRows }) => hasRows)
  for (const each of databases) {
    const { db, installation, owned, findings } = each
    for (const table of each.copied.filter(hasReadableTenant)) {
      if (table.tenant !== undefined) {
        if (installation !== undefined && !installation.isFirstRelease)
          findings.push(...(await unownedRowFindings(db, installation, table, owned)))
      } else if (each !== home && !installation?.global?.some((global) => isSame(global, table)))
        findings.push(...(await rowsOutsideHomeFindings(db, table, home)))
    }
  }
}

async function ownedRanges(db: Database): Promise<KeyRange[]> {
  const open = (await fencedShards(db)).filter(({ state }) => state === 'open')
  return [...open.map(({ range }) => range), ...(await unclaimedRanges(db))]
}

/** Refuses the rows of other databases' tenants in a shared or local table that becomes a tenant table. */
async function unownedRowFindings(
  db: Database,
  { keyType, shared, local = [] }: Installation,
  table: ReplicatedTable,
  owned: readonly KeyRange[],
): Promise<Finding[]> {
  const column = table.tenant?.name
  if (column === undefined || ![...shared, ...local].some((each) => isSame(each, table))) return []
  const row = `(select ${tenantOf(table, 'c')} as ${quoteName(column)}) r`
  const from = `${quoteTable(table)} c where not exists (select from ${row} where ${rangesCondition(keyType, column, owned)})`
  const count = Number(await value(db, `select count(*) from ${from}`))
  if (count === 0) return []
  const message = `has ${counted(count, 'row')} of tenants that this database does not own. Copy those that their owners lack, and then run here: ${deletion(from)}`
  return [refused('rows-twice', formatTable(table), message)]
}

/** SQL that deletes rows with `session_replication_role = replica`, so that no foreign key cascades. */
const deletion = (from: string, first = ''): string =>
  `begin; ${first}set local session_replication_role = replica; delete from ${from}; commit`

/** Refuses rows outside the home in a table that becomes global. A fix deletes them only if the home has them all too. */
async function rowsOutsideHomeFindings(
  db: Database,
  table: ReplicatedTable,
  home: WithTables | undefined,
): Promise<Finding[]> {
  const name = quoteTable(table)
  const count = Number(await value(db, `select count(*) from ${name}`))
  if (count === 0) return []
  const refuse = (advice: string, ...fix: string[]): Finding[] => [
    needing(
      refused('rows-twice', formatTable(table), `becomes global, so only the home may have rows. ${advice}`, ...fix),
      'review',
    ),
  ]
  if (home === undefined)
    return refuse(
      'No database of the command owns the first range now. Name all, upgrade them first, and open that range.',
    )
  const original = home.copied.find((each) => isSame(each, table))
  const columnsOf = ({ columns }: ReplicatedTable): string => columns.map((column) => quoteName(column.name)).join(', ')
  if (original?.isReadable !== true || columnsOf(original) !== columnsOf(table))
    return refuse('Check again when the agent can read the same columns there.')
  const digests = `(select left(encode(sha256(convert_to(row(${columnsOf(table)})::text, 'UTF8')), 'hex'), 32) as digest from ${name}) digests`
  const sum = `select sum(hashtextextended(digest, 0))::text from ${digests}`
  const before = (await value<string>(db, sum)) ?? ''
  const slices = Math.ceil(count / SLICE_ROWS)
  let lacking = 0
  for (let slice = 0; slice < slices; slice++) {
    const some = `${digests} where abs(hashtext(digest)::int8) % ${slices} = ${slice}`
    const own = await value<string>(db, `select array_agg(digest)::text from ${some}`)
    const sql = `select count(*) from (select unnest($1::text[]) except select digest from ${some}) lacking`
    lacking += Number(await value(home.db, sql, [own]))
  }
  if (lacking > 0)
    return refuse(
      `It has ${counted(lacking, 'row')} that the home lacks, or has with other values. Copy them to the home, and check again. To give them up, run: ${deletion(name)}`,
    )
  // The digests depend on how values are printed.
  const settings = await value<string>(
    db,
    `select string_agg(format('set local %s = %L; ', name, setting), '' order by name) from pg_settings
     where lower(name) in ('timezone', 'datestyle', 'intervalstyle', 'extra_float_digits', 'bytea_output', 'lc_monetary')`,
  )
  const unchanged = `begin if (${sum}) <> ${quoteText(before)} then raise exception 'the rows have changed: check again'; end if; end`
  return refuse(
    'The home has all of these. The fix deletes them here, without cascades. The table is then empty until install has run and a stream has copied it, which needs this database as a standby of the first range.',
    deletion(name, `lock table ${name} in exclusive mode; ${settings}do ${quoteText(unchanged)}; `),
  )
}
