import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'
import type { Relation } from '../catalog.ts'

/** pg_partman cuts the names that it makes to this length. */
const NAME_CHARS_MAX = 63

/**
 * Finds the template tables of pg_partman. They have the columns of a partitioned table but no rows, so
 * `meridian postgres inspect` proposes not to replicate them. If the role may not read `part_config`, they are recognized
 * by their default names.
 */
export async function partmanTemplates(db: Database, tables: readonly Relation[]): Promise<Relation[]> {
  const [partman] = await rows<{ schema: string; isReadable: boolean | null }>(
    db,
    `select nspname as schema, has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select') as "isReadable"
     from pg_extension join pg_namespace n on n.oid = extnamespace left join pg_class c on relnamespace = n.oid and relname = 'part_config'
     where extname = 'pg_partman'`,
  )
  if (partman === undefined) return []
  const names = partman.isReadable
    ? (
        await rows<{ name: string }>(db, `select template_table as name from ${quoteName(partman.schema)}.part_config`)
      ).map(({ name }) => name)
    : tables
        .filter(({ kind }) => kind === 'p')
        .map(({ schema, name }) => `${partman.schema}.${`template_${schema}_${name}`.slice(0, NAME_CHARS_MAX)}`)
  return tables.filter(({ schema, name, kind }) => kind === 'r' && names.includes(`${schema}.${name}`))
}
