import { OF_APPLICATION } from '../../agent/migration/enter.ts'
import type { Before } from '../../agent/migration/enter.ts'
import type { Decision } from '../../agent/migration/settle.ts'
import { rows, value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { formatTable, quoteTable } from '../../quoting.ts'
import type { QualifiedName } from '../../quoting.ts'
import type { Tables } from '../../tables-file.ts'

/** Where migration tools record what they have applied. */
const HISTORY_TABLES = new Set([
  '__drizzle_migrations',
  '_prisma_migrations',
  '_sqlx_migrations',
  'alembic_version',
  'ar_internal_metadata',
  'atlas_schema_revisions',
  'databasechangelog',
  'databasechangeloglock',
  'django_migrations',
  'flyway_schema_history',
  'goose_db_version',
  'gorp_migrations',
  'knex_migrations',
  'knex_migrations_lock',
  'schema_migrations',
  'schema_version',
  'sequelizemeta',
])

export const isHistory = ({ name }: QualifiedName): boolean => HISTORY_TABLES.has(name.toLowerCase())

/** What the user says about tables that do not exist yet. */
export type Wishes = Partial<Pick<Tables, 'tables' | 'global' | 'local' | 'shared'>>

interface Candidate extends QualifiedName {
  /** Else it is a global table that has gained these columns. */
  readonly isNew: boolean
  readonly isUnlogged: boolean
  readonly columns: readonly string[]
  /** Those of one column that is never NULL. */
  readonly keys: readonly { readonly column: string; readonly target: QualifiedName; readonly targetColumn: string }[]
}

const CANDIDATES = `
select nspname as schema, relname as name, old is null as "isNew", relpersistence = 'u' as "isUnlogged",
  array(select attname::text from pg_attribute where attrelid = c.oid and attnum > coalesce(old, 0) and not attisdropped) as columns,
  array(select json_build_object('column', a.attname, 'targetColumn', b.attname, 'target', (
          select json_build_object('schema', nspname, 'name', relname) from pg_class t join pg_namespace m on m.oid = relnamespace where t.oid = confrelid))
        from pg_constraint join pg_attribute a on a.attrelid = conrelid and array[a.attnum] = conkey
          join pg_attribute b on b.attrelid = confrelid and b.attnum = confkey[1]
        where conrelid = c.oid and contype = 'f' and conparentid = 0 and a.attnotnull and a.attnum > coalesce(old, 0) order by a.attnum) as keys
from pg_class c join pg_namespace n on n.oid = relnamespace,
  lateral (select case when $1::jsonb -> c.oid::text ->> 2 = 'false' then ($1::jsonb -> c.oid::text ->> 1)::int end as old) before
where relkind in ('r', 'p') and not relispartition and ${OF_APPLICATION}
  and (old is null or relnatts > old and c.oid in (select relation from meridian.listed_table where tenant_column = ''))
order by c.oid`

const TENANT_TABLES = `select nspname as schema, relname as name, tenant_column as column
  from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace where tenant_column <> ''`

/**
 * Finds the kinds of the tables that the transaction has made. Tools often add a table's foreign keys later. So a global
 * table is judged again when it gains columns, if it is empty or this login has made it.
 *
 * @param made the tables that this login has made global
 */
export async function decideKinds(
  db: Database,
  before: Before,
  wishes: Wishes,
  made: ReadonlySet<string>,
): Promise<Decision[]> {
  const open = []
  for (const table of await rows<Candidate>(db, CANDIDATES, [JSON.stringify(before.tables)])) {
    const isOpen = table.isNew || made.has(quoteTable(table)) || named(wishes.tables, table) !== undefined
    if (isOpen || (await value(db, `select true from ${quoteTable(table)} limit 1`)) === undefined) open.push(table)
  }
  if (open.length === 0) return []
  const tenants = await rows<QualifiedName & { column: string }>(db, TENANT_TABLES)
  // The tenants' own table has its key as the tenant column, and most tables have a column of that name.
  const columns = new Set(
    [...tenants, ...(wishes.tables ?? [])].map(({ column }) => column).filter((name) => name !== 'id'),
  )
  return open.flatMap((table) => {
    const { schema, name } = table
    const decision = { schema, name, ...kindOf(table, wishes, columns, tenants) }
    return table.isNew || decision.kind === 'tenant' ? [decision] : []
  })
}

const named = <T extends QualifiedName>(all: readonly T[] | undefined, table: QualifiedName): T | undefined =>
  all?.find((each) => quoteTable(each) === quoteTable(table))

function kindOf(
  table: Candidate,
  wishes: Wishes,
  columns: ReadonlySet<string>,
  tenants: readonly (QualifiedName & { column: string })[],
): Omit<Decision, 'schema' | 'name'> {
  const why = 'you said so'
  for (const kind of ['global', 'local', 'shared'] as const) if (named(wishes[kind], table)) return { kind, why }
  const wish = named(wishes.tables, table)
  if (wish !== undefined && table.columns.includes(wish.column)) return { kind: 'tenant', column: wish.column, why }
  if (isHistory(table)) return { kind: 'shared', why: 'it is the history of a migration tool' }
  if (table.isUnlogged) return { kind: 'local', why: 'it is unlogged' }
  const column = table.columns.find((each) => columns.has(each))
  if (column !== undefined) return { kind: 'tenant', column, why: `it has ${column}` }
  const key = table.keys.find(({ target, targetColumn }) => named(tenants, target)?.column === targetColumn)
  if (key !== undefined)
    return {
      kind: 'tenant',
      column: key.column,
      why: `${key.column} refers to the tenant of ${formatTable(key.target)}`,
    }
  return { kind: 'global', why: 'it has no tenant' }
}
