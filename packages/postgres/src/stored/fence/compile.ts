import { rows, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { admitCopies, CALM, CALM_STEP_MS, exactly, HELD_CHARACTERS_MAX, NOW_MS, tagSql } from './admit-sql.ts'
import { tenantLockSql } from './locks.ts'
import type { FenceMirror } from './mirror.ts'
import { CHECK_ORIGIN } from './origin-sql.ts'
import { willInsertSql } from './withhold-sql.ts'

// Generates the fast path of the fence, the triggers that refuse writes to tenants that this database does not own. For each written
// row they call `meridian.admit`, whose general version queries the table of shards (the owned ranges of tenants). When the shards
// have been unchanged for a few seconds, the agent (the process that manages the database) calls `compile` to replace that function.
//
// The generated function finds the tenant's shard by binary search in constant arrays. It takes a shared advisory lock on the tenant
// and the shard's unique number (its opening), and notes both in the setting `meridian.gates` for the check at the commit. It does
// so only if one comparison with the sequence `meridian.calm` proves that the shards still have the compiled version, and that no
// write lease (the time-limited right to write a shard) has ended. All other cases go to the general code, `meridian.look_up`.

/** The most bounds in one array. PostgreSQL scans a text array linearly, and parses only the arrays that a session reaches. */
const BOUNDS_MAX = { bigint: 2048, uuid: 1024, text: 64 }

/**
 * The tenants from `low` up to the next span. `lease` is the number of the sequence that holds the end of the shard's write
 * lease. It and `opening` are null where no shard is open.
 */
interface Span {
  readonly low: string
  readonly opening: string | null
  readonly lease: number | null
}

/**
 * Writes the open shards into `meridian.admit` as constants, which spares writers a query. The constants are only a cache, and
 * never cause a refusal. `admitCopies` are variants of that function for other callers, which get the same body.
 *
 * In the generated function, `held` is the text of `meridian.gates`, and `tag` is the text with which a tenant's entry there
 * ends. So it returns at once for a tenant that the transaction has already written. `CHECK_ORIGIN` refuses a session with a
 * replication origin, whose writes would reach no other region. The fast path is then taken if all of these hold:
 *
 * - The shards are unchanged, and all leases still run. One sequence answers both, because reading it is cheap. If the first
 *   lease ends at the time T, and the shards have version 7, `calm` is `T - 7 * CALM_STEP_MS`. Code compiled for version 7 adds
 *   that product back, and compares T with the clock. Code for version 6 gets a time more than a day earlier, which has passed.
 * - The server has not been restarted, which ends all leases.
 * - The transaction's snapshot includes this compilation. An older snapshot may be from before a tenant moved here.
 * - `held` is short. A transaction with many tenants locks whole shards instead, which `look_up` does.
 * - The session has not set `meridian.token`, the owner's fencing token that it expects, which `look_up` compares.
 */
export async function compile(db: Database, { keyType, version }: FenceMirror): Promise<void> {
  const open = await rows<Span & { high: string | null }>(
    db,
    `select low, high, opening, lease from meridian.shard where state = 'open' and low is not null order by start_key`,
  )
  // Where no open shard follows directly, a span without an opening covers the gap.
  const spans = open.flatMap((shard, at): Span[] =>
    shard.high === null || shard.high === open[at + 1]?.low
      ? [shard]
      : [shard, { low: shard.high, opening: null, lease: null }],
  )
  await transaction(db, async () => {
    const xid = await value<string>(
      db,
      'update meridian.fence set is_compiled = true from meridian.installation where complete returning pg_current_xact_id()',
    )
    // The installation is incomplete, as when `uninstall` has made `meridian.admit` admit everything. That must stay so.
    if (xid === undefined) return
    const started = await value<string>(db, 'select to_json(pg_postmaster_start_time())')
    const body = `
declare
  held text collate "C" := coalesce(current_setting('meridian.gates', true), '');
  tag text collate "C" := ${tagSql(keyType)};
  calm bigint;
  i integer;
begin
  if strpos(held, tag) > 0 then return false; end if;
  ${CHECK_ORIGIN}
  calm := ${CALM};
  if calm + ${version * CALM_STEP_MS} > ${NOW_MS} and octet_length(held) < ${HELD_CHARACTERS_MAX}
    and pg_postmaster_start_time() = '${started}'
    and (current_setting('meridian.token', true) <> '') is not true and pg_visible_in_snapshot('${xid}', pg_current_snapshot()) then
    ${searchSql(keyType, version, spans)}
  end if;
  return meridian.look_up(tenant);
end`
    const signatures = [`admit(tenant ${keyType})`, ...admitCopies(keyType)]
    const definition = `returns boolean language plpgsql stable as ${quoteText(body)}`
    const isCurrent = `${CALM} + ${version * CALM_STEP_MS} > ${NOW_MS}`
    await db.query(
      [
        ...signatures.map((each) => `create or replace function meridian.${each} ${definition}`),
        willInsertSql(keyType, `${isCurrent} and ${isOpenSql(keyType, spans)}`),
      ].join(';\n'),
    )
  })
}

const lowsSql = (type: KeyType, spans: readonly Span[]): string =>
  `${quoteText(`{${spans.map(({ low }) => `"${low.replaceAll(/["\\]/g, '\\$&')}"`).join(',')}}`)}::${type}[]`

/** SQL: the shard of `tenant` is open. The bounds begin and end in turn the runs of open shards. */
function isOpenSql(type: KeyType, spans: readonly Span[]): string {
  const bounds = spans.filter(({ opening }, at) => (opening === null) !== ((spans[at - 1]?.opening ?? null) === null))
  return `width_bucket(tenant, ${lowsSql(type, bounds)}) % 2 = 1`
}

/**
 * PL/pgSQL that finds the span of `tenant`, and admits it if its shard is open. It then returns true for the transaction's
 * first entry in `meridian.gates`, which schedules the check at the commit. Otherwise it falls through to `meridian.look_up`.
 *
 * It reads `meridian.calm` again once it has the lock. A change of the shards empties that sequence first, and then looks for
 * writers' locks. So either the change sees this lock, or this writer sees the change.
 *
 * An entry is a space followed by `OPENING/LEASE/VERSION/TENANT;`, such as `7/3/12/42;` for tenant 42.
 */
function searchSql(type: KeyType, version: number, spans: readonly Span[]): string {
  const tenant = `tenant${exactly(type)}`
  if (spans.length > BOUNDS_MAX[type]) {
    const half = spans.length >> 1
    return `if ${tenant} < ${quoteText(spans[half]?.low ?? '')} then ${searchSql(type, version, spans.slice(0, half))}
    else ${searchSql(type, version, spans.slice(half))} end if;`
  }
  // A session may have `array_nulls` off.
  const its = (field: 'opening' | 'lease'): string =>
    `('{${spans.map((span) => span[field] ?? 0).join(',')}}'::integer[])[i]`
  // Shards usually share one lease, which then needs no array.
  const leases = [...new Set(spans.flatMap(({ lease }) => lease ?? []))]
  const leaseAndVersion = leases.length === 1 ? `'/${leases[0]}/${version}'` : `'/', ${its('lease')}, '/${version}'`
  return `i := width_bucket(${tenant}, ${lowsSql(type, spans)});
    declare opening integer := ${its('opening')}; begin
      if opening > 0 and pg_try_advisory_xact_lock_shared(${tenantLockSql(type)}, opening) and ${CALM} >= calm then
        return set_config('meridian.gates', concat(held, ' ', opening, ${leaseAndVersion}, tag), true) is not null and held = '';
      end if;
    end;`
}
