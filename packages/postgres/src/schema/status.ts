import type { Database } from '../db/connection.ts'
import { BASE_LOCKS } from '../stored/fence/fence-sql.ts'
import { errorCountSql } from '../stored/sql/error-count.ts'
import type { Mark, Stream } from '../stored/state.ts'
import { AGENT_LOCK } from '../stored/fence/locks.ts'

// Reads how far one database is in a schema change.
//
// A freeze is a pause of all writes, in which all databases run the same DDL. Its signals are advisory locks and sequence
// values, which other sessions see without a commit. A stream is logical replication between two databases, and a mark is a
// numbered heartbeat row in it. A barrier is the mark after the last write before a pause.

/** The transaction of a freeze takes this advisory lock when only its commit is left. */
export const READY_LOCK = BASE_LOCKS + 4

/** One database's progress in a schema change. */
export interface SchemaStatus {
  readonly hasAgent: boolean
  /** How many freezes the database has committed. */
  readonly freezes: number
  /** The number of the last schema version that the database has completed. */
  readonly completed: number
  /** The database is prepared to pause its writes. */
  readonly isWilling: boolean
  /** The database has run the DDL of the freeze, and waits to commit. */
  readonly isReady: boolean
  readonly pauseLeftMs: number
  /** The last mark that the database has sent. */
  readonly mark: Pick<Mark, 'n' | 'barrier' | 'frozenAt'> | null
  /** The incoming streams, each with the number of its last mark. `fails` means that an initial copy has met an error. */
  readonly streams: readonly (Pick<Stream, 'source' | 'kind'> & { readonly n: number; readonly fails: boolean })[]
  /** The database owns some tenants. */
  readonly leads: boolean
}

const SCHEMA_STATUS = `
with held as (
  select classid::int8 from pg_locks where locktype = 'advisory' and granted and objsubid = 2
    and database = (select oid from pg_database where datname = current_database())
)
select ${AGENT_LOCK} in (table held) as "hasAgent", ${READY_LOCK} in (table held) as "isReady", freezes, completed,
  coalesce(pg_sequence_last_value('meridian.willing_until'), 0) > meridian.now_ms() as "isWilling",
  (coalesce(pg_sequence_last_value('meridian.paused_until'), 0) - meridian.now_ms())::float8 as "pauseLeftMs",
  (select json_build_object('n', n, 'barrier', barrier, 'frozenAt', frozen_at) from meridian.mark where term = '') as mark,
  array(select document || jsonb_build_object('n', coalesce(n, 0), 'fails', ${errorCountSql('subid')} > 0
          and (document ->> 'kind' <> 'steady' or exists (select from pg_subscription_rel where srsubid = subid and srsubstate <> 'r')))
        from meridian.stream join pg_stat_subscription_stats on subname = name left join meridian.mark on term = split_part(name, '_', 2)
        where exists (select from meridian.copy where stream = name)) as streams,
  exists (select from meridian.shard where id is not null) as leads
from meridian.schema`

export async function readSchemaStatus(db: Database): Promise<SchemaStatus> {
  const [status] = (await db.query<SchemaStatus>({ name: 'meridian stand', text: SCHEMA_STATUS })).rows
  if (status === undefined) throw new Error('assertion: meridian.schema has no row')
  return status
}
