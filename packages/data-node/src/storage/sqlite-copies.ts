import type { DatabaseSync, StatementSync } from 'node:sqlite'
import { EMPTY_KEY, KEY_BYTES_MAX, keyBytes } from '@meridian/topology'
import type { Inheritance } from '../replica/replica-state.ts'

/** The position of an entry is the number of its shard times this, plus its index. */
export const SHARD_STRIDE = 2n ** 40n
const ABOVE_ALL_KEYS = Buffer.alloc(KEY_BYTES_MAX + 1, 0xff)
/** What a row costs beside its bytes. */
const ROW_BYTES = 256

/** The entries and values that shard ?1 has inherited, and that are not copied yet. */
export const UNCOPIED_ENTRIES = `FROM copy JOIN shard USING (number) CROSS JOIN entry WHERE number = ?1
  AND position > source * ${SHARD_STRIDE} + base_index AND position <= source * ${SHARD_STRIDE} + through`
export const UNCOPIED_VALUES =
  'FROM copy CROSS JOIN value WHERE number = ?1 AND shard = source AND key >= next_key AND key < end_key'

const SQL = {
  add: `INSERT INTO copy VALUES (?1, ?2, ?3, ?4, coalesce(
    (SELECT max(position) FROM entry WHERE position >= ?2 * ${SHARD_STRIDE} AND position < (?2 + 1) * ${SHARD_STRIDE}) % ${SHARD_STRIDE}, 0))`,
  head: `UPDATE shard SET promised_generation = ?3, promised_epoch = ?4, (commit_index, base_index, base_generation, base_epoch, lineage, applied_index) =
    (SELECT commit_index, base_index, base_generation, base_epoch, lineage, applied_index FROM shard WHERE number = ?2) WHERE number = ?1`,
  sessions: 'INSERT INTO session SELECT ?1, session, payload FROM session WHERE shard = ?2',
  first: 'SELECT number FROM copy LIMIT 1',
  ofSource: 'SELECT number FROM copy WHERE source = ?',
  entries: `SELECT position % ${SHARD_STRIDE} AS place, payload AS bytes ${UNCOPIED_ENTRIES} ORDER BY position DESC`,
  values: `SELECT key, value AS bytes, entry ${UNCOPIED_VALUES} ORDER BY key`,
  putEntry: `INSERT INTO entry VALUES (? * ${SHARD_STRIDE} + ?, ?)`,
  putValue: 'INSERT OR IGNORE INTO value VALUES (?, ?, ?, ?)',
  endBefore: 'UPDATE copy SET through = min(through, ?2 - 1) WHERE number = ?1',
  goOnAt: 'UPDATE copy SET next_key = ?2 WHERE number = ?1',
  drop: 'DELETE FROM copy WHERE number = ?',
}

/**
 * Copies the rows that a shard inherits, a few at a time, so that a cut does not wait for them. Until then they are read under the
 * number of the source, where they must not change. A value that the shard has stored itself is newer. All state is in the
 * table `copy`, so a crash or a rollback loses nothing.
 */
export class Copies {
  readonly #sql: Readonly<Record<keyof typeof SQL, StatementSync>>

  constructor(database: DatabaseSync) {
    const prepared = Object.entries(SQL).map(([name, text]) => {
      const statement = database.prepare(text)
      statement.setReadBigInts(true)
      return [name, statement]
    })
    this.#sql = Object.fromEntries(prepared) as Record<keyof typeof SQL, StatementSync>
  }

  /** A shard whose copy is not complete. */
  get unfinished(): bigint | undefined {
    return this.#sql.first.get()?.['number'] as bigint | undefined
  }

  /** @param number of a shard without rows */
  begin(number: bigint, source: bigint, { keys, promised }: Inheritance): void {
    this.finish(source)
    this.#sql.add.run(
      number,
      source,
      keyBytes(keys.start),
      keys.end === EMPTY_KEY ? ABOVE_ALL_KEYS : keyBytes(keys.end),
    )
    this.#sql.head.run(number, source, promised.generation, promised.epoch)
    this.#sql.sessions.run(number, source)
  }

  /** Copies about this many bytes: entries from the last one down, then values in the order of their keys. */
  advance(number: bigint, bytesMax: number): void {
    let left = bytesMax
    for (const { place = null, bytes = null } of this.#sql.entries.iterate(number)) {
      this.#sql.putEntry.run(number, place, bytes)
      left -= ROW_BYTES + (bytes as Uint8Array).length
      if (left <= 0) return void this.#sql.endBefore.run(number, place)
    }
    this.truncate(number, 1)
    for (const { key = null, bytes = null, entry = null } of this.#sql.values.iterate(number)) {
      if (left <= 0) return void this.#sql.goOnAt.run(number, key)
      this.#sql.putValue.run(number, key, bytes, entry)
      left -= ROW_BYTES + (bytes as Uint8Array).length
    }
    this.cancel(number)
  }

  finish(number: bigint): void {
    this.advance(number, Infinity)
  }

  /** Call it before rows of `source` are changed or deleted. */
  release(source: bigint): void {
    for (const { number } of this.#sql.ofSource.all(source)) this.finish(number as bigint)
  }

  /** The entries from this index on are not in the log of the shard any more. */
  truncate(number: bigint, from: number): void {
    this.#sql.endBefore.run(number, BigInt(from))
  }

  cancel(number: bigint): void {
    this.#sql.drop.run(number)
  }
}
