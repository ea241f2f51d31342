import { codeOf } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import { durably } from '../../stored/durably.ts'
import { COLUMNS_MAX, IS_READABLE, SEQUENCE_HOLDERS } from '../../stored/sql/sequence-sql.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../../stored/table-locks.ts'

// Reads sequences, and advances them while applications use them. Each region generates ids with the same increment at
// its own offset, so ids never collide. To keep a tenant's ids rising after a move, the new owner skips whole
// increments until it is past the old owner's value. Owners replicate their values into the table `meridian.drawn`.

/** A sequence is not advanced if fewer values would remain, because the inserts of all its other tenants would soon fail. */
const LEFT_MIN = 100n
const NOT_PERMITTED = '42501'

/** A sequence of this database that generates ids for replicated rows. */
export interface IdSequence {
  /** The sequence's quoted name, with its schema. */
  readonly name: string
  /** Negative only in the result of {@link readAllSequences}. */
  readonly step: bigint
  readonly cache: bigint
  /** The furthest value that both the sequence and its columns allow. */
  readonly top: bigint
  readonly next: bigint
  /** The highest value that another owner has reported for this sequence. */
  readonly reported: bigint | undefined
  /** The agent's role may call `nextval` on the sequence. */
  readonly isUsable: boolean
}

/** A condition on `meridian.drawn` that excludes reports from before a schema change, when a name may have meant another sequence. */
export const OF_THIS_SCHEMA = 'freezes = (select freezes from meridian.schema)'

/** As `meridian.id_sequences()`, but with every sequence that must not repeat a value. `top` also respects referring columns. */
const ALL_SEQUENCES = `(
  select sequence::regclass, sequence::regclass::text as name, seqincrement as step, seqcache as cache,
    case when seqincrement > 0 then least(seqmax, ${COLUMNS_MAX}) else greatest(seqmin, -${COLUMNS_MAX}) end as top
  from (${SEQUENCE_HOLDERS}) watched join pg_sequence on seqrelid = sequence
    left join pg_attribute on (attrelid, attnum) = (relation, number) left join pg_type y on y.oid = atttypid
  where (tenant_column is not null or relation is null) and not seqcycle and ${IS_READABLE}
  group by sequence, seqincrement, seqcache, seqmin, seqmax) sequences`

const readSql = (sequences: string): string => `
select name, step, cache, top, meridian.next_of(sequence) as next, reported, has_sequence_privilege(sequence, 'usage, update') as "isUsable"
from ${sequences} left join (
  select key as name, max(value::numeric) as reported from meridian.drawn, jsonb_each(ids) where ${OF_THIS_SCHEMA} group by 1) others using (name)
order by 1`

/** The sequences whose ids must rise across a move. */
export const readIdSequences = (db: Database): Promise<IdSequence[]> =>
  readSequences(db, { name: 'meridian ids', text: readSql('meridian.id_sequences()') })

/** As {@link readIdSequences}, but also with the sequences that generate the ids of tenants, and with descending ones. */
export const readAllSequences = (db: Database): Promise<IdSequence[]> =>
  readSequences(db, { text: readSql(ALL_SEQUENCES) })

async function readSequences(db: Database, query: { name?: string; text: string }): Promise<IdSequence[]> {
  type Row = Record<'name' | 'step' | 'cache' | 'top' | 'next', string> & { reported: string | null; isUsable: boolean }
  const found = await db.query<Row>(query)
  return found.rows.map(({ step, cache, top, next, reported, ...rest }) => ({
    ...rest,
    step: BigInt(step),
    cache: BigInt(cache),
    top: BigInt(top),
    next: BigInt(next),
    reported: reported === null ? undefined : BigInt(reported),
  }))
}

/**
 * How many values the sequence must skip so that its next value is beyond `floor`. Its last value then has not passed `floor`,
 * so two databases never chase each other.
 */
export const stepsTo = ({ next, step }: IdSequence, floor: bigint): bigint =>
  (next - floor) * step > 0n ? 0n : (floor - next) / step + 1n

/** Why the sequence cannot be advanced past `floor`, with the remedy. Undefined if it can. */
export function whyStuck(sequence: IdSequence, floor: bigint): string | undefined {
  const { name, step, top, isUsable } = sequence
  if (stepsTo(sequence, floor) === 0n) return undefined
  const effect = `the sequence ${name} stays behind that of another region, so the ids of a tenant that comes here go back`
  if (!isUsable) return `${effect}. Grant the agent's role USAGE on it`
  return floor + LEFT_MIN * step > top ? `${effect}. It is nearly used up: widen it and its column` : undefined
}

/** Skips values by `nextval`, which needs no lock: about two million a second. It stops early if writers have done the rest. */
export async function skipValues(
  db: Database,
  { name, step }: IdSequence,
  floor: bigint,
  stepsMax: bigint,
): Promise<void> {
  const sequence = `${quoteText(name)}::regclass`
  await db.query(`discard sequences; select from (
    select nextval(${sequence}) as id from (select generate_series(1, ${stepsMax})) steps where (select meridian.next_of(${sequence})) ${step > 0n ? '<=' : '>='} ${floor}
    ) drawn where id ${step > 0n ? '>' : '<'} ${floor - step} limit 1`)
}

/** As {@link skipValues}, in one round trip for many sequences that cache no values. */
export async function skipValuesOfAll(
  db: Database,
  floors: ReadonlyMap<IdSequence, bigint>,
  lockTimeout: string,
): Promise<void> {
  const due = [...floors].map(([sequence, floor]) => ({
    sequence: sequence.name,
    steps: String(stepsTo(sequence, floor)),
    above: String(floor - sequence.step),
  }))
  await db.query(
    `set local lock_timeout = ${quoteText(lockTimeout)};
     select count(id) from json_to_recordset(${quoteText(JSON.stringify(due))}) due (sequence regclass, steps bigint, above numeric), lateral (
       select id from (select nextval(sequence) as id from (select generate_series(1, steps)) each) drawn where id > above limit 1) last`,
  )
}

/**
 * Advances the sequence past `floor` at once, and invalidates the values that sessions have cached. `setval` alone would race with
 * writers and repeat ids. `ALTER SEQUENCE` blocks the writers, but has to wait for their open transactions.
 *
 * @returns false if those transactions last too long, or if the agent's role does not own the sequence
 */
export async function jump(db: Database, { name }: IdSequence, floor: bigint, wait = LOCK_TIMEOUT): Promise<boolean> {
  const set = `select setval(seqrelid, (next + div($2 - next, seqincrement) * seqincrement)::bigint)
    from pg_sequence, meridian.next_of($1::regclass) next where seqrelid = $1::regclass and ($2 - next) * seqincrement >= 0`
  const work = async (): Promise<true> => {
    await db.query(`alter sequence ${name} no cycle`)
    await rows(db, set, [name, String(floor)])
    return true
  }
  return await durably(db, work, { lock_timeout: wait }).catch((error: unknown) => {
    if (isLockFailure(error) || codeOf(error) === NOT_PERMITTED) return false
    throw error
  })
}
