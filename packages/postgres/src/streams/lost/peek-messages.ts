import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { ALL_ROWS } from '../../stored/names.ts'
import { parseMessage } from './pgoutput.ts'
import type { Message } from './pgoutput.ts'

const SLICES_PER_FETCH = 500
/** Messages are fetched in slices of this size, bytes. Otherwise one fetch of 500 large rows could exhaust the agent's memory. */
const SLICE_BYTES = 64 * 1024

/**
 * Reads the pgoutput messages of a logical replication slot without consuming them. After a region failover, the former
 * owner lists its lost transactions from them. Call it inside a transaction.
 *
 * @param upToLsn leaves out the commits that end after it
 */
export async function* peekMessages(
  db: Database,
  slot: string,
  upToLsn?: number,
  publication = ALL_ROWS,
): AsyncGenerator<Message> {
  await db.query(
    `declare messages no scroll cursor for
     select substr(data, generate_series(1, octet_length(data), ${SLICE_BYTES}), ${SLICE_BYTES}) as slice, octet_length(data) as bytes
     from pg_logical_slot_peek_binary_changes($1, '0/0'::pg_lsn + $3::numeric, null, 'proto_version', '1', 'publication_names', $2)`,
    [slot, publication, upToLsn],
  )
  const slices: Buffer[] = []
  for (let isLast = false; !isLast;) {
    const fetched = await rows<{ slice: Buffer; bytes: number }>(db, `fetch ${SLICES_PER_FETCH} from messages`)
    isLast = fetched.length < SLICES_PER_FETCH
    for (const { slice, bytes } of fetched) {
      slices.push(slice)
      if (slices.length * SLICE_BYTES >= bytes) yield parseMessage(Buffer.concat(slices.splice(0)))
    }
  }
  await db.query('close messages')
}
