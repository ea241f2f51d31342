import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { quoteTable } from '../../db/quoting.ts'
import type { Relation } from '../catalog.ts'
import { formatRow, namingColumns, readUniqueRules, textsSql } from './unique-rules.ts'
import type { UniqueRule } from './unique-rules.ts'

/** Two rows that a constraint forbids together. */
export interface Duplicate {
  readonly constraint: string
  /** Their keys, such as `(tenant, id)=(7, 12)`. */
  readonly keys: readonly string[]
}

/**
 * Finds pairs of rows that violate a deferrable unique or exclusion constraint, for the commands `check` and `verify`.
 * Apply workers do not check deferrable constraints, so conflicting rows from two regions can end up in one table. That
 * cannot happen within one tenant or in a global table, because only one region writes those rows.
 *
 * @param tenant the name of the tenant column, or `NO_TENANT` for a global table
 * @param limit the most pairs to return for each constraint
 */
export async function findDuplicates(
  db: Database,
  table: Relation,
  tenant: string,
  limit: number,
): Promise<Duplicate[]> {
  if (tenant === NO_TENANT) return []
  const columns = namingColumns(table, tenant)
  const found: Duplicate[] = []
  for (const rule of await readUniqueRules(db, table)) {
    if (!rule.isDeferrable || rule.isInherited || rule.equalColumns.includes(tenant)) continue
    const sql = `${pairsSql(rule, textsSql(columns))} limit ${limit}`
    for (const { one, other } of await rows<{ one: string[]; other: string[] }>(db, sql))
      found.push({ constraint: rule.name, keys: [one, other].map((values) => formatRow(columns, values)) })
  }
  return found
}

function pairsSql({ table, predicate, parts, isExclusion, nullsConflict }: UniqueRule, key: string): string {
  const from = `from ${quoteTable(table)} where (${predicate})`
  if (isExclusion) {
    const side = `(select ${key} as key, tableoid as part, ctid as place, ${parts.map(({ sql }, at) => `${sql} as v${at}`).join()} ${from})`
    return `select a.key as one, b.key as other from ${side} a, ${side} b where (a.key, a.part, a.place) < (b.key, b.part, b.place)
      and ${parts.map(({ operator }, at) => `a.v${at} ${operator} b.v${at}`).join(' and ')}`
  }
  const values = parts.map(({ sql }) => sql).join()
  return `select min(${key}) as one, max(${key}) as other ${from} and (${nullsConflict} or num_nulls(${values}) = 0)
    group by ${values} having count(*) > 1`
}
