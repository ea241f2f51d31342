import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { homeTenant, NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Relation, RowMessage, Tuple } from './pgoutput.ts'

/** Values as PostgreSQL prints them, by column. */
type Row = Readonly<Record<string, string | null>>

/** One changed row, as the list of lost transactions shows it. */
export interface Change {
  readonly operation: RowMessage['kind']
  readonly schema: string
  readonly table: string
  /** The lowest one for a global row. Null if it is not known. */
  readonly tenant: string | null
  /** Only if an update gives the row to another tenant. */
  readonly newTenant?: string
  /** Finds the row of an update or a delete. */
  readonly key?: Row
  /** Only with `REPLICA IDENTITY FULL`. */
  readonly old?: Row
  /** An update leaves out large values that it did not change. */
  readonly new?: Row
}

/** What the catalog says about a table. */
export interface TableFacts extends QualifiedName {
  readonly tenant: string
  /** Without generated ones. */
  readonly columns: readonly string[]
  /** Empty for a deferrable one: within a transaction it is not unique. */
  readonly primaryKey: readonly string[]
  /** Identity columns that no UPDATE may set. */
  readonly fixed: readonly string[]
  /** Columns whose type is not built in, so that `=` with a constant may fail. */
  readonly printed: readonly string[]
}

export const DROPPED: TableFacts = {
  schema: '',
  name: '',
  tenant: '',
  columns: [],
  primaryKey: [],
  fixed: [],
  printed: [],
}

/** Of the sharded tables, by their oid. */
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
  // With the whole row as its identity, every column counts as key. Some types cannot be compared.
  const isKey: Parameters<typeof rowOf>[1] = relation.columns.every((column) => column.isKey)
    ? ({ name }) => table.primaryKey.length === 0 || table.primaryKey.includes(name) || name === table.tenant
    : (column) => column.isKey
  const known = before?.values ?? after ?? []
  const isGlobal = table !== DROPPED && table.tenant === NO_TENANT
  const column = relation.columns.findIndex(({ name }) => name === table.tenant)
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
