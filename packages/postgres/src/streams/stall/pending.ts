import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { textsSql } from '../../setup/check/unique-rules.ts'
import { newId } from '../../stored/names.ts'
import { parseMessage } from '../lost/pgoutput.ts'
import type { Relation, RowMessage, Tuple } from '../lost/pgoutput.ts'

// Reads from the publisher (`owner`) what a subscription has yet to apply, without disturbing its slot. A standby's
// agent replays these rows to find the one at which the subscription fails, and also uses them for copies that it makes
// itself.

/** Values as text, by column. */
export type Row = ReadonlyMap<string, string | null>

export interface Pending {
  readonly kind: RowMessage['kind']
  readonly table: QualifiedName
  /** The replica identity before an update or a delete. */
  readonly key: Row
  /** The new row, which is empty for a delete. An update leaves out TOAST values that it did not change. */
  readonly row: Row
}

const MESSAGES_PER_READING = 5_000
const FETCH = { rowsFirst: 50, rowsMax: 2_000, bytes: 8 * 2 ** 20 }

/** A worker's position in its replication slot. `lsn` is the end of the last transaction that it has applied. */
export interface SlotPlace {
  readonly slot: string
  readonly lsn: string | null
}

/**
 * Decodes the changes from that position up to the next mark, if the publications carry marks: heartbeat rows in the
 * schema `meridian`. A stalled subscription has not applied that mark, so the failing change comes before it. The
 * changes are read from a temporary copy of the slot, which ends with the connection at the latest.
 */
export async function* pendingChanges(
  owner: Database,
  { slot, lsn }: SlotPlace,
  publications: readonly string[],
): AsyncGenerator<Pending[]> {
  const copy = `meridian_trial_${newId()}`
  const end = await value(
    owner,
    'select pg_current_wal_flush_lsn() from pg_copy_logical_replication_slot($1, $2, true)',
    [slot, copy],
  )
  await owner.query(
    'select pg_replication_slot_advance(slot_name, $2) from pg_replication_slots where slot_name = $1 and confirmed_flush_lsn < $2',
    [copy, lsn],
  )
  const relations = new Map<number, Relation>()
  // The last transaction comes whole, however many rows are asked for.
  const select = `select data from pg_logical_slot_get_binary_changes($1, $2, ${MESSAGES_PER_READING}, 'proto_version', '1', 'publication_names', $3)`
  for (let count = Infinity; count >= MESSAGES_PER_READING;) {
    count = 0
    for await (const messages of inBatches<Buffer>(owner, select, [copy, end, publications.join()])) {
      count += messages.length
      const batch: Pending[] = []
      for (const message of messages.map(parseMessage)) {
        if (message.kind === 'relation') relations.set(message.relation.oid, message.relation)
        if (!('oid' in message)) continue
        const table = relations.get(message.oid)
        // Stop at the mark. Tombstones and claims are no marks, and are replicated like an application's rows.
        if (table === undefined || (table.schema === 'meridian' && !['tombstone', 'claim'].includes(table.name)))
          return yield batch
        const { kind, before, after = [] } = message
        const names = table.columns.map(({ name }) => name)
        const key = (before?.values ?? after).map((text, at) => (table.columns[at]?.isKey ? text : undefined))
        batch.push({ kind, table, key: rowOf(names, key), row: rowOf(names, after) })
      }
      yield batch
    }
  }
  await owner.query('select pg_drop_replication_slot($1)', [copy])
}

/**
 * The rows that an initial copy of the table would insert, and that meet the condition.
 *
 * @param snapshot the name of an exported snapshot to read at
 */
export async function* pendingRows(
  owner: Database,
  publication: string,
  table: QualifiedName,
  condition = 'true',
  snapshot?: string,
): AsyncGenerator<Pending[]> {
  const [published] = await rows<{ names: string[]; filter: string }>(
    owner,
    `select array(select attname::text from pg_attribute
                  where attrelid = $4::regclass and attname = any(attnames) and attgenerated = '') as names,
            coalesce(rowfilter, 'true') as filter
     from pg_publication_tables where pubname = $1 and schemaname = $2 and tablename = $3`,
    [publication, table.schema, table.name, quoteTable(table)],
  )
  if (published === undefined) throw new MeridianError('UNAVAILABLE', 'the owner does not publish the table')
  const { names, filter } = published
  const select = `select to_json(${textsSql(names)})::text as data from ${quoteTable(table)} where (${filter}) and ${condition}`
  for await (const tuples of inBatches<string>(owner, select, undefined, snapshot))
    yield tuples.map((tuple) => ({
      kind: 'insert',
      table,
      key: new Map(),
      row: rowOf(names, JSON.parse(tuple) as Tuple),
    }))
}

export const rowOf = (names: readonly string[], values: Tuple): Row =>
  new Map(names.flatMap((name, at) => (values[at] === undefined ? [] : [[name, values[at]] as const])))

/** Fetches the column `data` of a query through a cursor. The larger the rows, the smaller the batches. */
async function* inBatches<T extends Buffer | string>(
  db: Database,
  select: string,
  values?: unknown[],
  snapshot?: string,
): AsyncGenerator<T[]> {
  await db.query(snapshot === undefined ? 'begin' : 'begin isolation level repeatable read')
  try {
    if (snapshot !== undefined) await db.query(`set transaction snapshot ${quoteText(snapshot)}`)
    await db.query(`declare pending no scroll cursor for ${select}`, values)
    for (let size = FETCH.rowsFirst; ;) {
      const fetched = (await rows<{ data: T }>(db, `fetch ${size} from pending`)).map(({ data }) => data)
      yield fetched
      if (fetched.length < size) return
      size = Math.min(FETCH.rowsMax, Math.ceil(FETCH.bytes / Math.max(...fetched.map(({ length }) => length))))
    }
  } finally {
    await db.query('rollback')
  }
}
