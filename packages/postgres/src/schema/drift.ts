import { createHash } from 'node:crypto'
import { firstOf } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { rows, value, withDatabase } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'

// Detects drift: table definitions that were changed outside Meridian's migrations, or that differ between regions. Each
// completed schema version stores a digest of every managed table in `meridian.schema`, and the digests are compared before
// the next one.

/** The digest of each table, by its name. */
export type TableDigests = Readonly<Partial<Record<string, string>>>

const NAMES_MAX = 10

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex')

/**
 * Hashes the definition of each managed table: its columns with their types and defaults, constraints, indexes and replica
 * identity. Column order, partitions, privileges, triggers and functions do not count.
 */
export async function tableDigests(db: Database): Promise<TableDigests> {
  const tables = await rows<QualifiedName & { parts: string[] }>(
    db,
    `select nspname as schema, relname as name, array(
       select format('%I %s %s %s %s', attname, format_type(atttypid, atttypmod), attnotnull, attidentity, pg_get_expr(adbin, adrelid))
         from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum
         where attrelid = c.oid and attnum > 0 and not attisdropped
       union all select format('%I %s', conname, pg_get_constraintdef(oid))
         from pg_constraint where conrelid = c.oid and contype in ('c', 'f', 'p', 'u', 'x') and conparentid = 0
       union all select format('%s %s %s', pg_get_indexdef(indexrelid), indisvalid, indisreplident) from pg_index where indrelid = c.oid
       union all select relreplident::text) as parts
     from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid in (select relation from meridian.listed_table)
       -- Switching claims on is no change of the application's schema.
       and (nspname, relname) <> ('meridian', 'claim')`,
  )
  return Object.fromEntries(
    tables.map((table) => [formatTable(table), sha256(JSON.stringify(table.parts.toSorted())).slice(0, 16)]),
  )
}

/** Names the tables whose digests `now` differ from those of the last completed version. Undefined if there are none. */
export async function driftOf(db: Database, address: DatabaseAddress, now: TableDigests): Promise<string | undefined> {
  const recorded = await value<TableDigests>(db, 'select tables from meridian.schema')
  if (recorded === undefined || differing(recorded, now) === undefined) return undefined
  // Digests stored by release 0.4.0 depend on the database's own settings, such as its time zone. So a table also passes if
  // its digest matches in a session without Meridian's settings.
  const plain = await withDatabase(address, tableDigests, { plain: true })
  const same = Object.entries(plain).filter(([name, digest]) => recorded[name] === digest)
  return differing(recorded, { ...now, ...Object.fromEntries(same) })
}

export const digestOfTables = (tables: TableDigests): string =>
  sha256(JSON.stringify(Object.entries(tables).toSorted(([a], [b]) => (a < b ? -1 : 1))))

/** Names the tables whose digests differ, for a message. Undefined if there are none. */
export function differing(a: TableDigests, b: TableDigests): string | undefined {
  const names = Object.keys({ ...a, ...b })
    .filter((name) => a[name] !== b[name])
    .toSorted()
  return names.length === 0 ? undefined : firstOf(names, NAMES_MAX)
}
