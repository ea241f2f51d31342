import { MeridianError } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteTable, quoteText } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { readRelations } from '../setup/catalog.ts'
import { blockSizeOf, furthest, interleavedStep, interleaveSql, valuesLeft } from '../stored/sequence-layout.ts'
import { SEQUENCE_STEP, WATCHED_SEQUENCES } from '../stored/sql/sequence-sql.ts'

// Keeps the sequences that a migration brings into use from generating the same id in two regions. Sequences are interleaved:
// each database generates every 16th value from its own offset, such as 16, 32, ... in one and 17, 33, ... in the next.
//
// A sequence gets its offset once, in the transaction that creates it or first gives it to a replicated table. Whether the
// sequence has been used must not matter, because that differs from one database to the next.

export async function sequenceOids(db: Database): Promise<number[]> {
  return (await value<number[]>(db, 'select array_agg(seqrelid) from pg_sequence')) ?? []
}

/**
 * The sequences that this transaction has created, and those of the sharded tables that it has touched. Meridian's own sequences
 * are excluded by their schema, because merely reading one locks it too.
 */
const DUE = `
with locked as (select relation from pg_locks where pid = pg_backend_pid()),
  sharded as (select relation::oid from meridian.listed_table where tenant_column is not null intersect table locked)
select seqrelid::text as oid, seqrelid::regclass::text as name, seqincrement as step, seqmin as min, seqmax as max, seqcycle as cycles,
  coalesce(pg_sequence_last_value(seqrelid), seqstart) as last
from pg_sequence where seqrelid <> all($1) and seqrelid in (table locked)
  and (select relnamespace <> 'meridian'::regnamespace and relpersistence <> 't' from pg_class where oid = seqrelid)
  or seqincrement % ${SEQUENCE_STEP} <> 0 and seqrelid in (
  select refobjid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
    where refclassid = 'pg_class'::regclass and adrelid in (table sharded)
  union all select refobjid from pg_attribute join pg_depend on classid = 'pg_type'::regclass and objid = atttypid
    where refclassid = 'pg_class'::regclass and attrelid in (table sharded)
  union all select objid from pg_depend
    where classid = 'pg_class'::regclass and refclassid = classid and deptype = 'i' and refobjid in (table sharded))`

type Due = Record<'oid' | 'name' | 'step' | 'min' | 'max' | 'last', string> & { cycles: boolean }

/** The fewest values that a sequence must have left: interleaving skips up to two increments, and one value must remain. */
const ROUNDS_MIN = 3n

/**
 * Lets the sequences that this transaction brings into use generate values that no other database generates.
 *
 * @param old the OIDs of the sequences that keep their offsets
 * @param floors by OID, a value beyond which a sequence must continue
 * @throws MeridianError INVALID_ARGUMENT if a sequence has too few values to share
 */
export async function interleave(
  db: Database,
  offset: number,
  old: readonly number[],
  floors: ReadonlyMap<string, bigint> = new Map(),
): Promise<void> {
  for (const { oid, name, cycles, ...due } of await rows<Due>(db, DUE, [old])) {
    const options = { step: BigInt(due.step), min: BigInt(due.min), max: BigInt(due.max), cycles }
    const step = interleavedStep(options.step)
    const floor = furthest(step, [BigInt(due.last), floors.get(oid) ?? BigInt(due.last)])
    if (valuesLeft(options, step, floor) >= ROUNDS_MIN) {
      const wanted = { step, next: blockSizeOf(step) * BigInt(offset) }
      await db.query(`delete from meridian.course where sequence = ${quoteText(name)}::regclass;
        ${interleaveSql(name, options, wanted, floor)}`)
    } else if (await value(db, `select true from (${WATCHED_SEQUENCES}) watched where sequence = $1`, [oid]))
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `the sequence ${name} has too few values to share between regions. Widen its range. ` +
          'If its values may repeat, make it OWNED BY a column of a local table',
      )
  }
}

/** Describes the offset of each sequence of these tables. If two databases return the same sentence, their ids can collide. */
export async function readOffsets(db: Database, tables: readonly QualifiedName[]): Promise<Set<string>> {
  const offsets = new Set<string>()
  const columns = (await readRelations(db, tables)).flatMap((table) => table.columns)
  for (const name of new Set(columns.flatMap(({ sequence }) => (sequence ? quoteTable(sequence) : [])))) {
    const offset = await value<string>(db, `select last_value & ${SEQUENCE_STEP - 1n} from ${name}`)
    offsets.add(`the sequence ${name} has the offset ${offset}`)
  }
  return offsets
}
