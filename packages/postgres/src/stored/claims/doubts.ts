import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { IS_RUNNING } from '../fence/forced-sql.ts'
import { COPIES_CHANNEL } from '../sql/receiver-sql.ts'
import type { Position } from '../state.ts'

// Keeps the home from accepting a unique value whose claim it has lost. Example: eu-west commits the slug `summit` with a
// claim at the home, us-east. Then ap-south takes the home over, and had not received that claim. The row is still there, so
// ap-south must not give the slug to another tenant.
//
// So the agent records a doubt before such a home opens. While it has one, the home accepts no new claim. The agent fetches the
// missing claims from the other databases (`claims/lost-claims.ts`), and then deletes the doubt.

/** The script is idempotent. */
export const CLAIM_DOUBT_SQL = `
-- See ClaimDoubt.
create table if not exists meridian.claim_doubt (id uuid primary key default gen_random_uuid(), since_ms bigint, taken_at jsonb, tenant text);

-- Call this after writing a claim, because the wait for a prepared claim may have ended with a doubt about it.
create or replace function meridian.check_claim_doubts() returns void language plpgsql as $$
begin
  if not exists (select from meridian.claim_doubt) then return; end if;
  -- Under force-open, no agent may be running.
  if exists (select from meridian.forced where ${IS_RUNNING}) then return; end if;
  perform meridian.refuse_for_now('CLAIMS_IN_DOUBT', 'After a failover, the agent of the home fetches the claims of unique values from the other regions.');
end $$;
`

/** The claims that the home may lack. */
export interface ClaimDoubt {
  readonly id: string
  /** Those that were committed at the home after this time. */
  readonly sinceMs: number | null
  /** After a takeover: how far this database had replicated the former home. */
  readonly takenAt: Position | null
  /** Those of this tenant. */
  readonly tenant: string | null
}

const recordSql = (query: string): string => `with recorded as (
    insert into meridian.claim_doubt (since_ms, taken_at, tenant) select * from (${query}) doubt
    where exists (select from meridian.claimed_index) returning id)
  select pg_notify('${COPIES_CHANNEL}', '') from recorded`

/**
 * Call this before the global rows open for writes. It records a doubt after a takeover, a promotion or a restore.
 *
 * @param from the position of the global rows from which this database continues
 */
export async function doubtClaimsAfter(db: Database, from: Position, isOwn: boolean): Promise<void> {
  const recovered = `select ended_ms, null::jsonb, null from meridian.boot
    where id = $1 and ended_ms is not null and (timeline <> meridian.timeline() or ended_lsn is not null)`
  if (isOwn) await db.query(recordSql(recovered), [from.boot ?? ''])
  else if (from.barrier === undefined)
    await db.query(recordSql('select $1::bigint, $2::jsonb, null'), [Math.floor(from.wallMs), JSON.stringify(from)])
}

/** Call this before rolling back a prepared transaction whose tenant was taken over. The new owner may have its rows. */
export async function doubtClaimsOf(db: Database, tenant: string): Promise<void> {
  await db.query(recordSql('select null::bigint, null::jsonb, $1::text'), [tenant])
}

export const readClaimDoubts = (db: Database): Promise<ClaimDoubt[]> =>
  rows(db, 'select id, since_ms::float8 as "sinceMs", taken_at as "takenAt", tenant from meridian.claim_doubt')

/** Call this before a move of the home, because a doubt stays in its database. @throws MeridianError RANGE_BUSY */
export async function assertNoClaimDoubts(db: Database): Promise<void> {
  // Only an open home can insert the claims.
  const sql = `select true from meridian.claim_doubt, meridian.shard where start_key = '' and state = 'open' limit 1`
  if (await value<boolean>(db, sql))
    throw new MeridianError('RANGE_BUSY', 'the home first fetches the claims that a failover may have lost')
}
