import type { Clock } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import { rows, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { SEQUENCE_FEEDS, SEQUENCE_HOLDERS } from '../../stored/sql/sequence-sql.ts'
import type { IdSequence } from './id-sequences.ts'

// A tenant's ids must keep rising when another database becomes its owner. In a planned move, the old owner reports its
// last sequence values. After a failover that report is missing, so the new owner scans the tables before it accepts
// writes.

/** The time limit for all columns that begin an index, and then for all others, in ms. */
const READING_MS = 1_000
const TIMED_OUT = '57014'

/** The columns that store the value of a sequence unchanged. A default with other expression nodes computes something from it. */
const columnsSql = (feeds: string): string => `
select sequence::regclass::text as name, relation::regclass::text as table, quote_ident(attname) as column,
  exists (select from pg_index where indrelid = relation and indkey[0] = number and indisvalid and indpred is null) as "isIndexed"
from (select sequence, relation, number from (${feeds}) given) feeds join meridian.listed_table using (relation) join pg_class c on c.oid = relation
  join pg_attribute on (attrelid, attnum) = (relation, number) join pg_type y on y.oid = atttypid
  left join pg_attrdef on (adrelid, adnum) = (relation, number)
where tenant_column is not null and coalesce(nullif(typbasetype, 0), atttypid) = any('{int2,int4,int8,numeric}'::regtype[])
  and not exists (select from regexp_matches(coalesce(adbin, typdefaultbin)::text, '[{](\\w+)', 'g') node
    where node[1] not in ('FUNCEXPR', 'CONST', 'COERCETODOMAIN'))
order by relpages`

interface Column {
  readonly name: string
  readonly table: string
  readonly column: string
  readonly isIndexed: boolean
}

export interface HighestIds {
  /** The id that each sequence must pass, by the name of the sequence. */
  readonly floors: ReadonlyMap<string, bigint>
  /** The tables that could not be scanned in time, with the names of their sequences. */
  readonly unread: readonly Pick<Column, 'name' | 'table'>[]
}

/**
 * Finds the ids of rows that arrived after their owner last reported its sequences. The scan takes about a second, or two if a
 * table is locked.
 *
 * @param withReferences also reads the columns that refer to these ids, which may outlive their rows
 */
export async function findHighestIds(
  db: Database,
  sequences: readonly IdSequence[],
  clock: Clock,
  withReferences = false,
): Promise<HighestIds> {
  const byName = new Map(sequences.map((each) => [each.name, each]))
  const floors = new Map<string, bigint>()
  const unread: Column[] = []
  const found = await rows<Column>(db, columnsSql(withReferences ? SEQUENCE_HOLDERS : SEQUENCE_FEEDS))
  const columns = found.flatMap((column) => {
    const sequence = byName.get(column.name)
    return sequence === undefined ? [] : [{ ...column, sql: highestSql(column, sequence) }]
  })
  const read = async (some: typeof columns, timeoutMs: number): Promise<void> => {
    const sql = `select array[${some.map((each) => each.sql).join()}]`
    const ids = timeoutMs > 0 ? await valuesWithin(db, sql, Math.ceil(timeoutMs)) : undefined
    if (ids === undefined) unread.push(...some)
    for (const [at, { name }] of some.entries()) {
      const id = ids?.[at]
      if (id && BigInt(id) >= (floors.get(name) ?? BigInt(id))) floors.set(name, BigInt(id))
    }
  }
  // One statement reads all indexes, because the database may be in another region.
  const indexed = columns.filter(({ isIndexed }) => isIndexed)
  if (indexed.length > 0) await read(indexed, READING_MS)
  const endMs = clock.nowMs() + READING_MS
  for (const column of columns) if (!column.isIndexed) await read([column], endMs - clock.nowMs())
  return { floors, unread }
}

/** An id far above all others was set by hand. Advancing past it would exhaust the sequence. */
function highestSql({ table, column }: Column, { reported, next, step, top }: IdSequence): string {
  const known = reported ?? next - step
  return `(select trunc(max(${column})::numeric)::text from ${table} where ${column} between ${next} and ${known + (top - known) / 2n})`
}

/** @returns undefined if the time has run out */
function valuesWithin(db: Database, sql: string, timeoutMs: number): Promise<(string | null)[] | undefined> {
  const read = () => value<(string | null)[]>(db, sql)
  return transaction(db, read, { statement_timeout: String(timeoutMs) }).catch((error: unknown) => {
    if (codeOf(error) === TIMED_OUT) return undefined
    throw error
  })
}
