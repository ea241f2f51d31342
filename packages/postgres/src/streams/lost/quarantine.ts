import type { ListQuarantineRequest, ListQuarantineResponse } from '@meridian/protocol'
import { parseShardId } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { durably } from '../../stored/durably.ts'
import { isKept } from '../../stored/state-queries.ts'
import { changeCopies, voided } from '../steps/copies.ts'
import { tableFacts } from './changes.ts'
import { keepLostCounts } from './count-lost.ts'
import { heldTenants } from './halves.ts'
import { UNLISTED } from './list-lost.ts'
import { readChunk } from './read-chunk.ts'
import { currentScript } from './script.ts'

// The agent's side of the `meridian quarantine` commands. The quarantine is the table `meridian.lost`: committed
// transactions that a region failover lost, which the operator reviews and then drops. An entry with the id `unlisted`
// says that a shard's list is incomplete. The database may then keep that shard's old rows until the entry is dropped.

const ENTRIES_MAX = 1_000
/** A page ends after so many bytes. An entry that is larger alone is read in chunks. */
const PAGE_BYTES_MAX = 1_500_000

export async function countLost(db: Database): Promise<Map<ShardId, number>> {
  const counts = await rows<{ shard: ShardId; count: number }>(
    db,
    'select shard, count(*)::int from meridian.lost group by 1',
  )
  return new Map(counts.map(({ shard, count }) => [shard, count]))
}

export async function listQuarantine(
  db: Database,
  keyType: KeyType,
  request: ListQuarantineRequest,
): Promise<ListQuarantineResponse> {
  const shard = parseShardId(request.shardId)
  if (request.chunkOf !== undefined)
    return { entries: [], more: false, chunk: await readChunk(db, shard, request.chunkOf, request.chunkOffset ?? 0n) }
  const limit = request.limit === 0 ? ENTRIES_MAX : Math.min(request.limit, ENTRIES_MAX)
  const after = request.afterToken === undefined ? 0n : BigInt.asIntN(64, request.afterIndex)
  type Row = Record<'n' | 'generation' | 'superseded_by' | 'id', string> & {
    committed_ms: number
    document: string | null
    statements: string | null
    closes: string[] | null
    more: boolean
  }
  const found = await rows<Row>(
    db,
    `with sized as (
       select *, octet_length(document)::bigint + octet_length(statements) as bytes
       from meridian.lost where shard = $1 and n > $2 order by n limit $3::int + 1
     ), summed as (
       select *, sum(bytes) over w - bytes as before, row_number() over w as place, lead(n) over w is not null as more
       from sized window w as (order by n)
     )
     select n, generation, superseded_by, id, committed_ms, closes, more,
       case when bytes <= $4 then document end as document, case when bytes <= $4 then statements end as statements
     from summed where before < $4 and place <= $3 order by n`,
    [shard, after, limit, PAGE_BYTES_MAX],
  )
  const tables = [...(await tableFacts(db)).values()]
  const withClosed = (document: string | null, closes: string[] | null): string | null =>
    document && closes?.length
      ? JSON.stringify({ ...(JSON.parse(document) as object), closes: heldTenants(keyType, closes) })
      : document
  const entries = found.map(({ n, id, generation, document, statements, ...row }) => ({
    entry: { index: BigInt(n), token: { generation: BigInt(generation), epoch: 0n }, session: '', items: [] },
    committed: true,
    supersededBy: BigInt(row.superseded_by),
    remains: false,
    transaction: {
      id,
      committedWallMs: row.committed_ms,
      ...(document === null && { chunked: true }),
      document: withClosed(document, row.closes) ?? '',
      sql: currentScript(document ?? '', statements ?? '', tables),
    },
  }))
  return { entries, more: found.at(-1)?.more ?? false }
}

/** Drops all entries of a shard, and returns their number. The rows that were kept for it may then be deleted. */
export function dropQuarantine(db: Database, shard: ShardId): Promise<number> {
  return durably(db, async () => {
    const dropped = await dropWhere(db, 'shard = $1', shard)
    await releaseIfListed(db, [shard])
    return dropped.length
  })
}

/** Drops the entries with these indexes, all or none. A shard's kept rows are given up with its last `unlisted` entry. */
export function dropEntries(db: Database, indexes: readonly bigint[]): Promise<number> {
  return durably(db, async () => {
    const dropped = await dropWhere(db, 'n = any($1::bigint[])', indexes.map(String))
    await releaseIfListed(db, [...new Set(dropped.flatMap(({ shard, id }) => (id === UNLISTED ? shard : [])))])
    return dropped.length
  })
}

async function dropWhere(db: Database, condition: string, value: unknown): Promise<{ shard: ShardId; id: string }[]> {
  await keepLostCounts(db, condition, value)
  return rows(db, `delete from meridian.lost where ${condition} returning shard, id`, [value])
}

/** Gives up the kept rows of those shards that have no entry `unlisted` left. Call it last in a transaction. */
export async function releaseIfListed(db: Database, shards: readonly ShardId[]): Promise<void> {
  const fullyListed = await rows<{ shard: ShardId }>(
    db,
    'select unnest($1::text[]) as shard except select shard from meridian.lost where id = $2',
    [shards, UNLISTED],
  )
  if (fullyListed.length === 0) return
  const released = new Set(fullyListed.map(({ shard }) => shard))
  await changeCopies(db, ({ copies }) =>
    copies.filter((copy) => isKept(copy) && released.has(copy.shard)).map((copy) => voided(copy)),
  )
}
