import type { Clock } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import { rows, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { SEQUENCE_FEEDS } from '../../stored/sql/sequence-sql.ts'
import type { IdSequence } from './id-sequences.ts'

// A tenant's ids must keep rising when another database becomes its owner. In a planned move, the old owner reports its
// last sequence values. After a failover that report is missing, so the new owner scans the tables before it accepts
// writes.

/** The time limit for scanning all tables together, in ms. */
const READING_MS = 1_000
/** The first column of an index gets this many ms, even after the time limit. */
const INDEXED_MS = 100
/** If the tables cannot be scanned in time, a sequence skips this many steps, but at most this fraction of its remaining values. */
const MARGIN = { steps: 1_000_000n, partOfRoom: 100n }
const TIMED_OUT = '57014'

/** The columns that store the value of a sequence unchanged. A default with other expression nodes computes something from it. */
const COLUMNS = `
select sequence::regclass::text as name, relation::regclass::text as table, quote_ident(attname) as column,
  exists (select from pg_index where indrelid = relation and indkey[0] = number and indisvalid and indpred is null) as "isIndexed"
from (${SEQUENCE_FEEDS}) feeds join meridian.listed_table using (relation) join pg_class c on c.oid = relation
  join pg_attribute on (attrelid, attnum) = (relation, number) join pg_type y on y.oid = atttypid
  left join pg_attrdef on (adrelid, adnum) = (relation, number)
where tenant_column is not null and coalesce(nullif(typbasetype, 0), atttypid) = any('{int2,int4,int8,numeric}'::regtype[])
  and not exists (select from regexp_matches(coalesce(adbin, typdefaultbin)::text, '[{](\\w+)', 'g') node
    where node[1] not in ('FUNCEXPR', 'CONST', 'COERCETODOMAIN'))
order by 4 desc, relpages`

interface Column {
  readonly name: string
  readonly table: string
  readonly column: string
  readonly isIndexed: boolean
}

export interface HighestIds {
  /** The id that each sequence must pass, by the name of the sequence. */
  readonly floors: ReadonlyMap<string, bigint>
  /** The tables that could not be scanned in time. Their sequences skip a margin instead. */
  readonly unread: readonly string[]
}

/** Finds the ids of rows that arrived after their owner last reported its sequences. The scan takes about a second at most. */
export async function findHighestIds(
  db: Database,
  sequences: readonly IdSequence[],
  clock: Clock,
): Promise<HighestIds> {
  const byName = new Map(sequences.map((each) => [each.name, each]))
  const floors = new Map<string, bigint>()
  const unread: string[] = []
  const columns = await rows<Column>(db, COLUMNS)
  const endMs = clock.nowMs() + READING_MS
  for (const { name, table, column, isIndexed } of columns) {
    const sequence = byName.get(name)
    if (sequence === undefined) continue
    const { reported, next, step, top } = sequence
    const known = reported ?? next - step
    // An id far above all others was set by hand. Advancing past it would exhaust the sequence.
    const sql = `select trunc(max(${column})::numeric) from ${table} where ${column} between ${next} and ${known + (top - known) / 2n}`
    const timeoutMs = Math.ceil(Math.max(endMs - clock.nowMs(), isIndexed ? INDEXED_MS : 0))
    const found = timeoutMs > 0 ? await valueWithin(db, sql, timeoutMs) : undefined
    // Null: the column has no id that the sequence must pass. Undefined: the scan ran out of time.
    if (found === null) continue
    if (found === undefined) unread.push(table)
    const [margin, share] = [MARGIN.steps * step, (top - known) / MARGIN.partOfRoom]
    const floor = found === undefined ? known + (margin < share ? margin : share) : BigInt(found)
    if (floor >= (floors.get(name) ?? floor)) floors.set(name, floor)
  }
  return { floors, unread }
}

/** @returns undefined if the time has run out */
function valueWithin(db: Database, sql: string, timeoutMs: number): Promise<string | null | undefined> {
  const read = async (): Promise<string | null> => (await value<string | null>(db, sql)) ?? null
  return transaction(db, read, { statement_timeout: String(timeoutMs) }).catch((error: unknown) => {
    if (codeOf(error) === TIMED_OUT) return undefined
    throw error
  })
}
