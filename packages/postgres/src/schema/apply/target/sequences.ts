import { rows, value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteTable, quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { readRelations } from '../../../setup/catalog.ts'
import { SEQUENCE_STEP } from '../../../setup/check/sequence-findings.ts'
import type { SchemaContext } from './context.ts'

// A sequence gets its offset once, in the transaction that creates it or first gives it to a sharded table. Whether it
// has been used must not count: that differs from one database to the next.

export const offsetOf = ({ self, peers }: SchemaContext): number => [self, ...peers].toSorted().indexOf(self)

export async function sequenceOids(db: Database): Promise<number[]> {
  return (await value<number[]>(db, 'select array_agg(seqrelid) from pg_sequence')) ?? []
}

/** Those that this transaction has created, and those of the sharded tables that it has touched. Reading one of the fence's own locks it too. */
const DUE = `
with locked as (select relation from pg_locks where pid = pg_backend_pid()),
  sharded as (select relation::oid from meridian.listed_table where tenant_column is not null intersect table locked)
select seqrelid::regclass::text as name, seqincrement::text as step from pg_sequence
where seqrelid <> all($1) and seqrelid in (table locked)
  and (select relnamespace from pg_class where oid = seqrelid) <> 'meridian'::regnamespace or seqincrement % ${SEQUENCE_STEP} <> 0 and seqrelid in (
  select refobjid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
    where refclassid = 'pg_class'::regclass and adrelid in (table sharded)
  union all select refobjid from pg_attribute join pg_depend on classid = 'pg_type'::regclass and objid = atttypid
    where refclassid = 'pg_class'::regclass and attrelid in (table sharded)
  union all select objid from pg_depend
    where classid = 'pg_class'::regclass and refclassid = classid and deptype = 'i' and refobjid in (table sharded))`

/**
 * Lets the sequences that this transaction brings into use draw values that no other database draws.
 *
 * @param old all sequences from before the transaction
 */
export async function interleave(db: Database, offset: number, old: readonly number[]): Promise<void> {
  for (const { name, step } of await rows<{ name: string; step: string }>(db, DUE, [old])) {
    // An application may use all values up to the next one. With an odd width, the offsets differ modulo the step too.
    const width = BigInt(step) === SEQUENCE_STEP || BigInt(step) < 0n ? 1n : BigInt(step) | 1n
    const round = width * SEQUENCE_STEP
    await db.query(`delete from meridian.course where sequence = ${quoteText(name)}::regclass;
      alter sequence ${name} increment by ${round} no cycle;
      select setval(${quoteText(name)}, (last_value / ${round} + 1) * ${round} + ${width * BigInt(offset)}) from ${name}`)
  }
}

/** The offset of each sequence of these tables, for people. */
export async function readOffsets(db: Database, tables: readonly QualifiedName[]): Promise<Set<string>> {
  const offsets = new Set<string>()
  const columns = (await readRelations(db, tables)).flatMap((table) => table.columns)
  for (const name of new Set(columns.flatMap(({ sequence }) => (sequence ? quoteTable(sequence) : [])))) {
    const offset = await value<string>(db, `select last_value & ${SEQUENCE_STEP - 1n} from ${name}`)
    offsets.add(`the sequence ${name} has the offset ${offset}`)
  }
  return offsets
}
