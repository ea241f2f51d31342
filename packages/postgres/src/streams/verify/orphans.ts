import type { KeyRange } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT, rangesCondition } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { formatRow, namingColumns, textsSql } from '../../setup/check/unique-rules.ts'
import { hasPeriodSql, keyJsonSql } from '../../stored/global/key-sql.ts'
import type { Installation } from '../../stored/installation.ts'

// Part of `meridian postgres verify`: finds broken foreign keys to global rows, which belong to no tenant and are
// replicated from one region to all others. Apply workers check no foreign keys, so a failover that loses a user can
// leave that user's orders behind in another region. A regular delete leaves a tombstone, by which each region carries
// out the cascade later.

/** A tenant's row that refers to a global row which its database lacks, or the reverse. */
export interface Orphan {
  readonly table: string
  readonly constraint: string
  /** Such as `(tenant, id)=(7, 12)`. */
  readonly key: string
  /** The table that lacks the row. */
  readonly parent: string
  /** The row is a global row, and the missing row is in a tenant table. */
  readonly isGlobal?: true
}

interface Reference {
  readonly name: string
  readonly schema: string
  readonly parent: string
  /** The referring columns, as SQL on the row `c`. */
  readonly columns: string
  /** The condition that joins `c` to the parent's row `p`. */
  readonly joined: string
  /** The condition that finds the parent's tombstone `g`. Null if the foreign key is ON DELETE NO ACTION or RESTRICT. */
  readonly buried: string | null
  /** The parent is a tenant table. `global-orphans.ts` then checks the referring rows without a tenant. */
  readonly hasTenants: boolean
}

/** The validated foreign keys from the table `$1` to tables that can have global rows. Old rows may violate a NOT VALID one. */
const REFERENCES = `
select conname as name, nspname as schema, relname as parent, tenant_column <> '${NO_TENANT}' as "hasTenants",
  string_agg(format('c.%I', c.attname), ', ') as columns,
  concat(string_agg(format('p.%I operator(%s.%s) c.%I', p.attname, oprnamespace::regnamespace, oprname, c.attname), ' and '),
    min(format(' having range_agg(p.%I) @> c.%I', p.attname, c.attname)) filter (where place = cardinality(conkey) and ${hasPeriodSql('k')})) as joined,
  case when confdeltype not in ('a', 'r') then format('g.relation = %L and g.key = jsonb_build_object(%s)',
    confrelid::regclass, string_agg(format('%L, %s', p.attname, ${keyJsonSql('p.atttypid', `format('c.%I', c.attname)`)}), ', ')) end as buried
from pg_constraint k join pg_class r on r.oid = confrelid join pg_namespace n on n.oid = relnamespace
  join meridian.listed_table on relation = coalesce(pg_partition_root(confrelid), confrelid) and tenant_column is not null
  cross join unnest(conkey, confkey, conpfeqop) with ordinality u (own, other, equals, place) join pg_operator o on o.oid = equals
  join pg_attribute c on c.attrelid = conrelid and c.attnum = own join pg_attribute p on p.attrelid = confrelid and p.attnum = other
where conrelid = $1::regclass and contype = 'f' and conparentid = 0 and convalidated
  and (tenant_column = '${NO_TENANT}' or exists (select from pg_attribute where attrelid = confrelid and attname = tenant_column and not attnotnull))
group by conname, nspname, relname, tenant_column, confrelid, confdeltype order by 1`

/**
 * Finds orphans among the rows of these keys. Rows that a cascade has yet to reach are left to `findOpenCascades`.
 *
 * @param limit the most rows to return for each constraint
 */
export async function findOrphans(
  db: Database,
  { tables, keyType }: Installation,
  relations: readonly Relation[],
  keys: readonly KeyRange[],
  limit: number,
): Promise<Orphan[]> {
  const hasTombstones = (await value(db, `select to_regclass('meridian.tombstone')`)) !== undefined
  const found: Orphan[] = []
  for (const listed of tables) {
    const table = relations.find((each) => isSame(each, listed))
    if (table === undefined) continue
    const naming = namingColumns(table, listed.column)
    for (const { name, schema, columns, joined, buried, ...reference } of await rows<Reference>(db, REFERENCES, [
      quoteTable(table),
    ])) {
      const parent = { schema, name: reference.parent }
      const sql = `select ${textsSql(naming)} as texts from ${quoteTable(table)} c
        where ${rangesCondition(keyType, listed.column, keys)} and num_nulls(${columns}) = 0
          ${reference.hasTenants ? `and c.${quoteName(listed.column)} is not null` : ''}
          and not exists (select from ${quoteTable(parent)} p where ${joined})
          ${hasTombstones && buried !== null ? `and not exists (select from meridian.tombstone g where ${buried})` : ''}
        order by 1 limit ${limit}`
      for (const { texts } of await rows<{ texts: (string | null)[] }>(db, sql))
        found.push({
          table: formatTable(table),
          constraint: name,
          key: formatRow(naming, texts),
          parent: formatTable(parent),
        })
    }
  }
  return found
}
