import { textsSql } from '../../check/unique-rules.ts'
import { rows } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { quoteTable } from '../../quoting.ts'
import type { QualifiedName } from '../../quoting.ts'
import { parseMessage } from '../lost/pgoutput.ts'
import type { Relation, RowMessage, Tuple } from '../lost/pgoutput.ts'
import { newId } from '../names.ts'

// Reads at the owner what a stream has to bring next. Its copy of the slot ends with the connection.

/** Values as text, by column. */
export type Row = ReadonlyMap<string, string | null>

export interface Pending {
  readonly kind: RowMessage['kind']
  readonly table: QualifiedName
  /** The replica identity before an update or a delete. */
  readonly key: Row
  /** Empty for a delete. An update leaves out large values that it did not change. */
  readonly row: Row
}

const ROWS_MAX = 1_000_000
const BYTES_MAX = 128 * 2 ** 20
const ROWS_PER_FETCH = 2_000

/** The changes after `lsn`, up to the next mark. A stream whose mark stands still fails before that. */
export async function* pendingChanges(
  owner: Database,
  { slot, publications, lsn }: { readonly slot: string; readonly publications: string[]; readonly lsn: string | null },
): AsyncGenerator<Pending[]> {
  const copy = `meridian_trial_${newId()}`
  await owner.query('select pg_copy_logical_replication_slot($1, $2, true)', [slot, copy])
  await owner.query(
    'select pg_replication_slot_advance(slot_name, $2) from pg_replication_slots where slot_name = $1 and confirmed_flush_lsn < $2',
    [copy, lsn],
  )
  const relations = new Map<number, Relation>()
  // The last transaction comes whole, however many rows are asked for.
  const select = `select data from pg_logical_slot_peek_binary_changes($1, null, ${ROWS_PER_FETCH}, 'proto_version', '1', 'publication_names', $2)`
  for await (const messages of bounded<Buffer>(owner, select, [copy, publications.join()])) {
    const batch: Pending[] = []
    for (const message of messages.map(parseMessage)) {
      if (message.kind === 'relation') relations.set(message.relation.oid, message.relation)
      if (!('oid' in message)) continue
      const table = relations.get(message.oid)
      if (table === undefined || table.schema === 'meridian') return yield batch
      const { kind, before, after = [] } = message
      const names = table.columns.map(({ name }) => name)
      const key = (before?.values ?? after).map((text, at) => (table.columns[at]?.isKey ? text : undefined))
      batch.push({ kind, table, key: rowOf(names, key), row: rowOf(names, after) })
    }
    yield batch
  }
}

/** The rows of a table's first copy. */
export async function* pendingRows(
  owner: Database,
  publications: string[],
  table: QualifiedName,
): AsyncGenerator<Pending[]> {
  const [published] = await rows<{ names: string[]; filter: string }>(
    owner,
    `select array(select attname::text from pg_attribute
                  where attrelid = $4::regclass and attname = any(attnames) and attgenerated = '') as names,
            coalesce(rowfilter, 'true') as filter
     from pg_publication_tables where pubname = any($1) and schemaname = $2 and tablename = $3`,
    [publications, table.schema, table.name, quoteTable(table)],
  )
  if (published === undefined) return
  const { names, filter } = published
  const select = `select to_json(${textsSql(names)}) as data from ${quoteTable(table)} where ${filter}`
  for await (const tuples of bounded<Tuple>(owner, select))
    yield tuples.map((tuple) => ({ kind: 'insert', table, key: new Map(), row: rowOf(names, tuple) }))
}

const rowOf = (names: readonly string[], values: Tuple): Row =>
  new Map(names.flatMap((name, at) => (values[at] === undefined ? [] : [[name, values[at]] as const])))

/** The column `data` of a query in batches, as far as the limits allow. */
async function* bounded<T>(db: Database, select: string, values?: unknown[]): AsyncGenerator<T[]> {
  await db.query('begin')
  try {
    await db.query(
      `declare pending no scroll cursor for select data from (
         select data, sum(pg_column_size(data)) over (rows unbounded preceding) as bytes from (${select} limit ${ROWS_MAX}) limited
       ) summed where bytes <= ${BYTES_MAX}`,
      values,
    )
    for (let isLast = false; !isLast;) {
      const fetched = await rows<{ data: T }>(db, `fetch ${ROWS_PER_FETCH} from pending`)
      isLast = fetched.length < ROWS_PER_FETCH
      yield fetched.map(({ data }) => data)
    }
  } finally {
    await db.query('rollback')
  }
}
