import { firstOf } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteText } from '../db/quoting.ts'
import {
  isUuidKey,
  LISTED_TABLES,
  SKIP_REASONS,
  uniqueIndexesSql,
  UUID_KEY_REASON,
} from '../stored/claims/unique-index-sql.ts'
import type { SkipCause, SkippedIndex } from '../stored/claims/unique-index-sql.ts'

// Reports which unique indexes are protected across regions, for `meridian postgres claims` and `meridian status`. An index
// sees only its own database, so two regions could both accept the slug `summit`. A claim prevents that: it is a row that
// reserves the value, and commits in one database for all regions, the home. The agent is the process that manages a database.

/** Whether claims protect a unique index in which tenants of different regions can conflict. */
export interface ClaimState {
  readonly index: string
  /**
   * - `claimed`: the index is protected.
   * - `filling`: the agent has yet to claim some existing values, or has found duplicates among them.
   * - `exempt`: the operator, or the default for uuid keys, has left it without claims.
   * - `off`: claims are not switched on.
   * - `unprotected`: something prevents its claims: see `reason`.
   */
  readonly state: 'claimed' | 'filling' | 'exempt' | 'off' | 'unprotected'
  /** Why an index is `unprotected`, or `exempt` without the operator's choice. */
  readonly reason: string | null
  /** It is a primary key of type uuid. A new keyspace (one application's set of tenants) exempts those by default. */
  readonly isUuidKey: boolean
}

/**
 * One {@link ClaimState} for each spanning index, a unique index in which rows of different tenants can conflict. `reason` is the
 * first of these that applies: the index cannot be claimed, there is no global table, or a setting prevents two-phase commit.
 *
 * - A global table belongs to no tenant, so its `tenant_column` is empty.
 * - `exempt_names` lists all exempt indexes. `with_successors` gives the operator's choices, and the indexes that have replaced
 *   those. So an exempt index that it lacks is a uuid key.
 * - `is_on` is false if claims were switched off, which makes any `reason` irrelevant. It is NULL if nobody has decided yet. A
 *   `reason` then comes first, because switching claims on would not protect that index.
 * - `is_filled` means that the existing values have their claims. A database without tenants (`meridian.shard`) need claim none.
 */
const STATES = `select name as index, state, case when state = 'unprotected' then reason
      when state = 'exempt' and name <> all((select meridian.with_successors((select exempt from meridian.claim_settings)))::text[])
      then ${quoteText(UUID_KEY_REASON)} end as reason,
    exists (select from pg_index i where i.indexrelid = s.index and ${isUuidKey('i')}) as "isUuidKey"
  from meridian.spanning_indexes() s left join meridian.claimed_index c using (name, definition) left join meridian.claim_settings on true,
    coalesce(obstacle, case when not exists (select from meridian.listed_table where tenant_column = '')
        then 'the keyspace has no global table (create one with meridian schema run; it may stay empty)' end,
      'outside the home, values are claimed only after their commit. ' || rtrim(commit_obstacle, '.')) reason,
    lateral (select case when name = any((select meridian.exempt_names())::text[]) then 'exempt' when not is_on then 'off' when reason is not null then 'unprotected'
      when is_on is null then 'off' when is_filled or not exists (select from meridian.shard) then 'claimed' else 'filling' end as state) judged order by 1`

export const readClaimStates = (db: Database): Promise<ClaimState[]> => rows(db, STATES)

/** The indexes that never get claims, such as those that include the tenant column, each with the reason. */
export async function readSkippedIndexes(db: Database): Promise<SkippedIndex[]> {
  const sql = `select name, skipped from (${uniqueIndexesSql(LISTED_TABLES)}) u where skipped is not null order by 1`
  const found = await rows<{ name: string; skipped: SkipCause }>(db, sql)
  return found.map(({ name, skipped }) => ({ index: name, reason: SKIP_REASONS[skipped] }))
}

const NAMES_MAX = 3

/** The warnings for `status`, one for each reason. @param isDecided the operator or `init` has switched claims on or off */
export function unprotectedLines(states: readonly ClaimState[], isDecided: boolean, keyspace: string): string[] {
  const open = states.filter(({ state }) => state === 'unprotected' || (state === 'off' && !isDecided))
  return [...Map.groupBy(open, ({ reason }) => reason)].map(([reason, some]) => {
    const names = some.map(({ index }) => index)
    const command = `meridian postgres claims ${keyspace}`
    const remedy =
      reason === null ? `. Prevent that: ${command} --on` : `: ${reason}. To accept that: ${command} --exempt INDEX`
    return `two regions can accept the same value in the unique index ${firstOf(names, NAMES_MAX)}${remedy}`
  })
}
