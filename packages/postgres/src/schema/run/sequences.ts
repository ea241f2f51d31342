import { MeridianError } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { directionOf, furthest, modulo } from '../../stored/sequence-layout.ts'
import { SEQUENCE_STEP } from '../../stored/sql/sequence-sql.ts'
import { interleave } from '../interleave.ts'
import { OWN_SEQUENCES } from './enter.ts'
import type { Before } from './enter.ts'

// Sequences during a transaction of `meridian schema run`. Normally they are interleaved: each region's database generates
// every 16th value from its own offset. But a migration runs in every database, and a row that it inserts must get the same id
// in all.
//
// So before a statement, each database borrows the next value of the lead, the database that answers the migration tool
// (`lendSql`). Before the commit, it returns to its own offset (`returnSequences`). For example, a database whose next value
// was 18 borrows 33, and uses 33 and 49. It then continues at 66, the first value from 65 on with its own remainder, 2.
// Borrowing uses RESTART, because a rollback undoes that, with every later `nextval` and `setval`.

/** SQL that restarts each sequence at the given next value. */
export const lendSql = (sequences: readonly (readonly [name: string, next: string])[]): string =>
  sequences.map(([name, next]) => `alter sequence ${name} restart with ${BigInt(next)}`).join(';')

/**
 * Returns, by name, each sequence's floor: its furthest next value in any database, which is the highest, or the lowest if it
 * counts down. `Before` is what one database's catalog said at the start of the transaction.
 */
export function sequenceFloorsOf(all: readonly Before[]): Record<string, string> {
  const floors: Record<string, string> = {}
  const readings = all.flatMap(({ sequences }) => Object.values(sequences)).filter((each) => each !== undefined)
  for (const [next, step, name] of readings)
    floors[name] = String(furthest(BigInt(step), [BigInt(next), BigInt(floors[name] ?? next)]))
  return floors
}

type Altered = Record<'oid' | 'name' | 'next' | 'step' | 'min' | 'max', string> & { cycles: boolean }

/**
 * Reads the application's sequences that this transaction has altered or restarted. They are recognized by the lock of ALTER
 * SEQUENCE. `meridian.next_of` gives a sequence's next value without using it up.
 */
const readAltered = (db: Database): Promise<Altered[]> =>
  rows(
    db,
    `select seqrelid::text as oid, seqrelid::regclass::text as name, meridian.next_of(seqrelid)::text as next, seqincrement::text as step,
       seqmin as min, seqmax as max, seqcycle as cycles
     from ${OWN_SEQUENCES} where seqrelid in (select relation from pg_locks where pid = pg_backend_pid() and mode = 'ShareRowExclusiveLock')`,
  )

/**
 * A shortcut for {@link returnSequences} in one round trip, which only gives new sequences their offset. It is used if the
 * transaction has altered no sequence in the database that was handled first, and throws if it has altered one here.
 */
export async function interleaveOnly(db: Database, before: Before, offset: number): Promise<void> {
  const [[altered]] = await Promise.all([
    readAltered(db),
    interleave(db, offset, Object.keys(before.sequences).map(Number)),
  ])
  if (altered !== undefined)
    throw new MeridianError('INVALID_ARGUMENT', `the sequence ${altered.name} would be altered in some databases only`)
}

/**
 * Returns each sequence to the offset of this database, beyond all values that it has generated. New sequences get an offset.
 *
 * @returns whether the transaction has altered or borrowed any sequence
 */
export async function returnSequences(db: Database, before: Before, offset: number): Promise<boolean> {
  const changed = await readAltered(db)
  const statements = changed.flatMap(({ oid, name, ...now }) => {
    // The sequence at the start of the transaction, as [next value, increment, name].
    const old = before.sequences[oid]
    if (old === undefined) return []
    const [own, step, next] = [BigInt(old[0]), BigInt(old[1]), BigInt(now.next)]
    // Find the first value at or beyond both the old and the present next value that has this database's remainder. An
    // interleaved sequence has an increment that is a multiple of `SEQUENCE_STEP` (16). If this one was not interleaved, or has
    // a new increment, any value will do, so the stride is 1 or -1.
    const stride = step % SEQUENCE_STEP === 0n && now.step === old[1] ? step : directionOf(step)
    const ownValueFrom = (floor: bigint): bigint => floor + modulo(own - floor, stride)
    const ahead = ownValueFrom(furthest(step, [own, next]))
    // If that value is out of bounds, a sequence with CYCLE starts again from its other end.
    const wraps = now.cycles && (ahead < BigInt(now.min) || ahead > BigInt(now.max))
    const wanted = wraps ? ownValueFrom(BigInt(step < 0n ? now.max : now.min)) : ahead
    return wanted === next ? [] : [[name, String(wanted)] as const]
  })
  if (statements.length > 0) await db.query(lendSql(statements))
  // A sequence with a new increment gets a new offset, which another database may have used. So it continues beyond all of them.
  const withSameIncrement = Object.keys(before.sequences).filter(
    (oid) => !changed.some((each) => each.oid === oid && each.step !== before.sequences[oid]?.[1]),
  )
  const floors = changed.flatMap(({ oid }) => {
    const floor = before.sequenceFloors?.[before.sequences[oid]?.[2] ?? '']
    return floor === undefined ? [] : [[oid, BigInt(floor)] as const]
  })
  // Interleave all sequences except those with the same increment, which keep their offsets. Each continues beyond its floor.
  await interleave(db, offset, withSameIncrement.map(Number), new Map(floors))
  return changed.length > 0
}
