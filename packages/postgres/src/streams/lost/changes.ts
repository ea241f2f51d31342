import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { homeTenant, NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Relation, RowMessage, Tuple } from './pgoutput.ts'

// After a region failover, the former owner of a tenant decodes from its WAL the commits that never reached the new
// owner, and lists them for the operator. This file turns one pgoutput row message into the JSON form of that list.

/** Values as PostgreSQL prints them, by column. */
export type Row = Readonly<Record<string, string | null>>

/** One changed row, as the list of lost transactions shows it. */
export interface Change {
  readonly operation: RowMessage['kind']
  readonly schema: string
  readonly table: string
  /** The row's tenant. A global row, which has no tenant, counts as the lowest tenant. Null if the tenant is not known. */
  readonly tenant: string | null
  /** Set only if an update moves the row to another tenant. */
  readonly newTenant?: string
  /** The values that identify the row of an update or a delete. */
  readonly key?: Row
  /** The old row, which is known only with `REPLICA IDENTITY FULL`. */
  readonly old?: Row
  /** The new row. An update leaves out TOAST values that it did not change. */
  readonly new?: Row
}

/** What the catalog says about a table. */
export interface TableFacts extends QualifiedName {
  /** The name of the tenant column, or `NO_TENANT` for a global table. */
  readonly tenant: string
  /** The names of all columns that are not generated. */
  readonly columns: readonly string[]
  /** The columns of the primary key. Empty if it is deferrable, because it is then not unique within a transaction. */
  readonly primaryKey: readonly string[]
  /** Identity columns that no UPDATE may set. */
  readonly fixed: readonly string[]
  /** Columns whose type is not built in, so that `=` with a constant may fail. */
  readonly printed: readonly string[]
}

/** Stands in for a table that has been dropped since the change. */
export const DROPPED: TableFacts = {
  schema: '',
  name: '',
  tenant: '',
  columns: [],
  primaryKey: [],
  fixed: [],
  printed: [],
}

/** Reads the facts of all replicated tables, by oid. */
export async function tableFacts(db: Database): Promise<Map<number, TableFacts>> {
  const columns = (condition: string): string =>
    `array(select attname::text from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and ${condition})`
  const key =
    'select unnest((indkey::int2[])[0:indnkeyatts - 1]) from pg_index where indrelid = c.oid and indisprimary and indimmediate'
  const builtIn = `select from pg_type t join pg_type b on b.oid in (t.oid, t.typbasetype)
    where t.oid = atttypid and b.typnamespace = 'pg_catalog'::regnamespace`
  const found = await rows<TableFacts & { oid: number }>(
    db,
    `select c.oid, nspname as schema, relname as name, tenant_column as tenant, ${columns(`attgenerated = ''`)} as columns,
       ${columns(`attnum in (${key})`)} as "primaryKey", ${columns(`attidentity = 'a'`)} as fixed,
       ${columns(`not exists (${builtIn})`)} as printed
     from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
     where tenant_column is not null`,
  )
  return new Map(found.map((table) => [table.oid, table]))
}

export function changeOf(
  { kind, before, after }: RowMessage,
  relation: Relation,
  table: TableFacts,
  type: KeyType,
): Change {
  const rowOf = (values: Tuple, wanted: (column: Relation['columns'][number]) => boolean = () => true): Row =>
    Object.fromEntries(
      relation.columns.flatMap((column, at) => {
        const text = values[at]
        return text !== undefined && wanted(column) ? [[column.name, text]] : []
      }),
    )
  // With REPLICA IDENTITY FULL, pgoutput flags every column as key. Prefer the primary key, as some types cannot be compared.
  const isKey: Parameters<typeof rowOf>[1] = relation.columns.every((column) => column.isKey)
    ? ({ name }) => table.primaryKey.length === 0 || table.primaryKey.includes(name) || name === table.tenant
    : (column) => column.isKey
  const known = before?.values ?? after ?? []
  const isGlobal = table !== DROPPED && table.tenant === NO_TENANT
  const column = relation.columns.findIndex(({ name }) => name === table.tenant)
  // Here null means a global row, and undefined that the message lacks the tenant column.
  const [tenant, next] = isGlobal ? [null] : [known[column], after?.[column]]
  return {
    operation: kind,
    schema: relation.schema,
    table: relation.name,
    tenant: tenant === null ? homeTenant(type) : (tenant ?? null),
    ...(next !== undefined && next !== tenant && { newTenant: next ?? homeTenant(type) }),
    ...(kind !== 'insert' && { key: rowOf(known, isKey) }),
    ...(before?.isWhole === true && { old: rowOf(before.values) }),
    ...(after !== undefined && { new: rowOf(after) }),
  }
}
