import type { LostChunk } from '@meridian/protocol'
import type { ShardId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { tableFacts } from './changes.ts'
import { currentScript, SCRIPT_HEAD } from './script.ts'

// The quarantine, the table `meridian.lost`, lists the transactions that a region failover lost, each as a JSON
// document and as an SQL script. Clients fetch large entries from the agent in chunks. A script in an old release's
// format is regenerated.

/** The size of each of the two texts in a chunk, bytes. Together they fit into a gRPC message of the default size. */
const CHUNK_BYTES = 1_900_000
/** No value in PostgreSQL is longer, bytes. */
const OFFSET_MAX = 2 ** 30

/** Reads a part of a quarantine entry that is too large for one message. Returns undefined if the entry has been dropped. */
export async function readChunk(
  db: Database,
  shard: ShardId,
  index: bigint,
  offset: bigint,
): Promise<LostChunk | undefined> {
  const from = Math.min(Number(offset), OFFSET_MAX)
  const [row] = await rows<{ document: Buffer; sql: Buffer; outdated: [document: string, script: string] | null }>(
    db,
    `select substr(convert_to(document, 'UTF8'), $3, $4) as document, substr(convert_to(statements, 'UTF8'), $3, $4) as sql,
       case when statements <> '' and not starts_with(statements, $5) then json_build_array(document, statements) end as outdated
     from meridian.lost where shard = $1 and n = $2`,
    [shard, BigInt.asIntN(64, index), from + 1, CHUNK_BYTES, SCRIPT_HEAD],
  )
  if (row === undefined) return undefined
  const { document, outdated } = row
  const regenerated = outdated && currentScript(...outdated, [...(await tableFacts(db)).values()])
  const sql = regenerated === null ? row.sql : Buffer.from(regenerated).subarray(from, from + CHUNK_BYTES)
  const isLast = Math.max(document.length, sql.length) < CHUNK_BYTES
  return { document, sql, nextOffset: isLast ? undefined : BigInt(from + CHUNK_BYTES) }
}
