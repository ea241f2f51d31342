import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { WITH_PARTITIONS } from '../catalog.ts'
import type { Relation } from '../catalog.ts'

// Reads a table's unique indexes and exclusion constraints as SQL fragments, and formats row keys for messages. `check`,
// `verify` and the diagnosis of stalled replication use these to find and name conflicting rows that different regions have
// written.

/** A unique index or an exclusion constraint. Two rows conflict if the operators of all its parts hold. */
export interface UniqueRule {
  readonly name: string
  /** The table or partition that has the index. */
  readonly table: QualifiedName
  readonly isExclusion: boolean
  /** The constraint is DEFERRABLE. PostgreSQL checks it with a trigger, which does not fire for replicated rows. */
  readonly isDeferrable: boolean
  /** The index is a partition of an index on the parent table. */
  readonly isInherited: boolean
  readonly nullsConflict: boolean
  /** The condition of a partial index, or `true`. */
  readonly predicate: string
  readonly parts: readonly { readonly sql: string; readonly operator: string }[]
  /** The plain columns that are equal in rows that conflict. */
  readonly equalColumns: readonly string[]
}

/** Reads the rules of a table and its partitions. That includes an index whose build has failed, if PostgreSQL enforces it. */
export function readUniqueRules(db: Database, table: QualifiedName): Promise<UniqueRule[]> {
  return rows<UniqueRule>(
    db,
    `select x.relname as name, json_build_object('schema', n.nspname, 'name', c.relname) as table,
            indisexclusion as "isExclusion", not indimmediate as "isDeferrable",
            x.relispartition as "isInherited", indnullsnotdistinct as "nullsConflict",
            coalesce(pg_get_expr(indpred, indrelid), 'true') as predicate, parts.*
     from pg_index join pg_class x on x.oid = indexrelid join pg_class c on c.oid = indrelid
       join pg_namespace n on n.oid = c.relnamespace, lateral (
         select json_agg(json_build_object(
                  'sql', format('(%s)%s', pg_get_indexdef(indexrelid, k + 1, false),
                                ' collate ' || nullif(indcollation[k], 0)::regcollation::text),
                  'operator', format('operator(%s.%s)', oprnamespace::regnamespace, oprname)) order by k) as parts,
                array_remove(array_agg(case when oprname = '=' then attname::text end), null) as "equalColumns"
         from generate_series(0, indnkeyatts - 1) k
           left join pg_attribute on attrelid = indrelid and attnum = indkey[k]
           join pg_operator o on o.oid = coalesce(
             (select conexclop[k + 1] from pg_constraint where conindid = indexrelid and conrelid = indrelid and contype <> 'f'),
             (select amopopr from pg_opclass p join pg_amop on amopfamily = opcfamily and amoplefttype = opcintype
              where p.oid = indclass[k] and amoprighttype = opcintype and amopstrategy = 3))) parts
     where indisready and (indisunique or indisexclusion)
       and indrelid = any(array${WITH_PARTITIONS}) order by 1`,
    [table.schema, table.name],
  )
}

/** The columns by which messages name a row: its tenant, and its key if it has one. Other values may be private. */
export function namingColumns({ indexes }: Relation, tenant: string): string[] {
  const key = indexes.find(({ primary }) => primary) ?? indexes.find(({ identity }) => identity)
  return [...new Set([tenant, ...(key?.columns ?? [])])].filter((name) => name !== NO_TENANT)
}

/** SQL for an array with the text of each column. */
export const textsSql = (columns: readonly string[]): string =>
  `array[${columns.map((name) => `${quoteName(name)}::text collate "C"`).join(', ')}]::text[]`

const VALUE_CHARS_MAX = 80

/** Formats a row's key on one line, as `(tenant, id)=(7, 12)`. */
export function formatRow(columns: readonly string[], values: readonly (string | null | undefined)[]): string {
  const shown = values.map((text) => {
    if (typeof text !== 'string') return '?'
    const short = text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}...` : text
    return /^[\w.-]+$/.test(short) ? short : JSON.stringify(short)
  })
  return `(${columns.join(', ')})=(${shown.join(', ')})`
}
