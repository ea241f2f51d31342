import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { homeTenant, keySql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { durably } from '../stored/durably.ts'
import { CLAIM_CHANGES, HAS_ONLY_CLAIMS, runningLock } from '../stored/mixed/protocol.ts'
import type { MixedOutcome, MixedRefusal } from '../stored/mixed/protocol.ts'
import { KEY_BYTES } from '../stored/mixed/signing-sql.ts'
import { DROP_OLD_REQUEST_FUNCTIONS, FOR_OLD_HOME } from '../stored/upgrade/old-requests.ts'
import { DROPPED, tableFacts } from '../streams/lost/changes.ts'
import type { Change, TableFacts } from '../streams/lost/changes.ts'
import { scriptOf } from '../streams/lost/script.ts'
import type { Decision, Prepared } from './two-phase.ts'

// Reads and writes `meridian.mixed_request`, in which the origin of mixed transactions keeps the state of their commits.

export interface Request {
  readonly ageMs: number
  /** The JSON that `meridian.prepare_mixed` takes. */
  readonly document: string
  readonly tenant: string | null
  readonly hasOnlyClaims: boolean
  readonly hasVote: boolean
  /** Without a vote, this is the error that the proxy wants the commit to fail with. */
  readonly refusal: MixedRefusal | null
  readonly prepared: Prepared | null
}

type Image = NonNullable<Change['new']>
type ChangedRow = Readonly<Record<'schema' | 'table', string> & Record<'old' | 'new', Image | null>>

/** The most earlier keys that stay valid for the sake of a long transaction. */
const EARLIER_KEYS_MAX = 48

/**
 * Creates the key for new requests, without which this database accepts no mixed transaction. The server generates it, so no
 * statement or parameter can bring it into a log. The key before it stays valid for the requests that are on their way. Still
 * earlier ones stay while a transaction that may see one of them as the present key is running.
 */
export async function createSecret(db: Database): Promise<void> {
  const random = 'uuid_send(gen_random_uuid())'
  const hasOlderSnapshot = `exists (select from pg_stat_activity
    where datname = current_database() and pid <> pg_backend_pid() and age(backend_xmin) >= age(s.xmin))`
  await db.query(
    `insert into meridian.mixed_secret as s (secret) values (sha256(${random} || ${random} || ${random})) on conflict (single) do update
     set secret = excluded.secret || substr(s.secret, 1, ${KEY_BYTES} * case when ${hasOlderSnapshot} then ${EARLIER_KEYS_MAX} else 1 end)`,
  )
  await db.query(DROP_OLD_REQUEST_FUNCTIONS)
}

/** The document of a request as a home of release 0.7.0 needs it. */
export const readForOldHome = async (db: Database, document: string): Promise<string> =>
  (await value<string>(db, `select (${FOR_OLD_HOME})::text from (select $1::jsonb) given (document)`, [document])) ??
  document

/** Undefined if the request has an outcome. */
export async function readRequest(db: Database, id: string): Promise<Request | undefined> {
  const [request] = await rows<Request>(
    db,
    `select (meridian.now_ms() - at_ms)::float8 as "ageMs", document::text, document -> 'tenant' as tenant, vote is not null as "hasVote",
       ${HAS_ONLY_CLAIMS} as "hasOnlyClaims", refusal, case when vote = 'yes' then json_build_object('home', home, 'gid', gid) end as prepared
     from meridian.mixed_request where id = $1 and outcome is null`,
    [id],
  )
  return request
}

/** Stores the first vote, and wakes the waiting transaction. That transaction's commit makes the vote durable. */
export async function storeVote(db: Database, id: string, vote: Prepared | MixedRefusal): Promise<void> {
  // A transaction under REPEATABLE READ learns only the word. After a violated constraint, its retry finds the other row.
  const values =
    'gid' in vote
      ? ['yes', null, vote.home, vote.gid]
      : [/^(?:40|57|23505|23P01)/.test(vote.code) ? 'retry' : 'no', vote, null, null]
  const { rowCount } = await db.query(
    `update meridian.mixed_request set vote = $2, ballot = id || $2, refusal = $3, home = $4, gid = $5
     where id = $1 and vote is null returning set_config('synchronous_commit', 'off', true)`,
    [id, ...values],
  )
  await db.query(`select nextval('meridian.mixed_votes')`)
  if (rowCount === 0) throw new Error('the request has another vote')
}

export async function awaitDecision(db: Database, id: string, gid: string): Promise<Decision> {
  const sql = `select meridian.decision_for($1, $2) from pg_advisory_xact_lock_shared(${runningLock('$1::uuid')})`
  const decision = await value<Decision>(db, sql, [id, gid])
  if (decision === undefined) throw new Error('the transaction is still running')
  return decision
}

/** Stores the outcome. The global rows of a `lost` transaction go into the quarantine, under the shard of the global rows. */
export function storeOutcome(db: Database, type: KeyType, id: string, outcome: MixedOutcome): Promise<void> {
  return durably(db, async () => {
    if (outcome === 'lost') await listAsLost(db, type, id)
    // The claims stay, because a failover of the home may lose them: see `claims/lost-claims.ts`.
    await db.query(
      `update meridian.mixed_request set outcome = $2, at_ms = meridian.now_ms(),
         document = jsonb_build_object('changes', jsonb_path_query_array(document, ${CLAIM_CHANGES}))
       where id = $1 and outcome is null`,
      [id, outcome],
    )
  })
}

/**
 * The entry counts as a loss of the transaction's tenant, in the takeover that has ended this database's generation. So the
 * lists of that tenant and of that outage have it. Its time is that of the request, so it precedes the tenant's rows.
 */
async function listAsLost(db: Database, type: KeyType, id: string): Promise<void> {
  const tables = [...(await tableFacts(db)).values()]
  const sql = 'select document from meridian.mixed_request where id = $1 for update'
  const request = await value<{ tenant: string | null; changes: ChangedRow[] }>(db, sql, [id])
  const tenant = request?.tenant ?? homeTenant(type)
  const changes = (request?.changes ?? [])
    .filter(({ schema, table }) => schema !== 'meridian' || table === 'tombstone')
    .map((row) => changeOf(row, tables, homeTenant(type)))
  if (changes.length === 0) return
  const { rowCount } = await db.query(
    `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements)
     select shard, generation, generation + 1, document ->> 'xid', at_ms, $2, $3 from meridian.mixed_request,
       (select document ->> 'shard' as shard from meridian.copy where document is not null order by start_key limit 1) first,
       (select coalesce(document #>> '{position,generation}', '1')::bigint as generation from meridian.copy
        where start_key <= ${keySql(type, '$4::text')} order by start_key desc limit 1) owned
     where id = $1`,
    [id, JSON.stringify({ changes, ofTenant: tenant, request: id }), scriptOf(changes, tables), tenant],
  )
  if (rowCount === 0)
    throw new Error('its global rows are lost, and this database has no range under which to list them')
}

function changeOf({ schema, table, old, new: row }: ChangedRow, tables: readonly TableFacts[], tenant: string): Change {
  const { columns, primaryKey } = tables.find((each) => each.schema === schema && each.name === table) ?? DROPPED
  const only = (image: Image, names: readonly string[]): Image =>
    Object.fromEntries(Object.entries(image).filter(([name]) => names.length === 0 || names.includes(name)))
  return {
    operation: old === null ? 'insert' : row === null ? 'delete' : 'update',
    schema,
    table,
    tenant,
    ...(old !== null && { key: only(old, primaryKey), old: only(old, columns) }),
    ...(row !== null && { new: only(row, columns) }),
  }
}
