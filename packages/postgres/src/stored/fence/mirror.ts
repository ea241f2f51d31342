import { keyOfHex, token } from '@meridian/topology'
import type { KeyRange, ShardId, Token } from '@meridian/topology'
import { byStart } from '../../db/key-sets.ts'
import type { KeyType } from '../../db/keys.ts'
import { endsSql } from './endless.ts'
import { IS_RUNNING } from './forced-sql.ts'
import { LEASES } from './lease-groups.ts'

// Keeps an in-memory mirror of the fence: the list of shards (ranges of tenants) that a database may write, each until the
// end of its lease. Agents and proxies poll `meridian.fence_changes` with the version that they know, and `mirrorFence`
// merges the response, so a poll transfers only the rows that have changed.

/** For how many versions removed shards are remembered. A mirror that is further behind reads all rows again. */
export const VERSIONS_KEPT = 1_000

export type ShardState = 'open' | 'frozen' | 'closed'

/** A row of `meridian.shard`. */
export interface ShardRow extends KeyRange {
  readonly id: ShardId
  readonly token: Token
  /** The number that identifies this row. It is never reused. */
  readonly opening: number
  readonly state: ShardState
  /** The number of the sequence with the end of the shard's lease, and an index into `leases`. */
  readonly lease: number
  /** The fence's version at which the shard stopped being open. */
  readonly shut: number | null
}

/** The part of the fence that every poll returns in full. */
interface Head {
  readonly version: number
  readonly keyType: KeyType
  /** Rises whenever a shard claims keys that had no shard, in a database that was adopted with its data. */
  readonly layout: number
  /** Whether `meridian.admit` has this version's open shards as constants. */
  readonly isCompiled: boolean
  /** Whether writes are paused for a schema change. */
  readonly isPaused: boolean
  /** Only in a proxy's poll: the keys that mixed transactions hold, by their requests (`mixed/hold-sql.ts`). */
  readonly holds?: Readonly<Record<string, string>> | null
  /** The application's own name for the setting in which a session names its tenant. */
  readonly setting?: string | null
  /** The emergency lease that an operator has granted with `force-open`, while it runs. */
  readonly forced?: { readonly untilMs: number; readonly reason: string; readonly openings: readonly number[] } | null
  /** The time of the poll. All times here are by the database's clock. */
  readonly nowMs: number
  readonly changedMs: number
  /** The end of each lease, by the number of its sequence: 0 if it was given up, and null after a crash. */
  readonly leases: Readonly<Record<number, number | null>>
}

interface Changes extends Head {
  readonly isWhole: boolean
  readonly removed: readonly number[]
  readonly rows: readonly [ShardId, string, string, string, number, ShardState, number, number | null][]
}

const ROW_FIELDS = `id, encode(start_key, 'hex'), encode(end_key, 'hex'), token, opening`
const ENDS = `array[${Array.from({ length: LEASES }, (_, at) => `pg_sequence_last_value('meridian.lease_${at + 1}')`).join(',\n    ')}]`

/**
 * The functions to poll. They read the leases before and after the rows, because a shard may change its sequence in
 * between.
 */
export const CHANGES_SQL = `
create or replace function meridian.lease_ends() returns bigint[] language plpgsql as $$
begin
  return ${endsSql(ENDS, LEASES)};
end $$;

create or replace function meridian.fence_changes(seen integer) returns jsonb language plpgsql
set plan_cache_mode = force_generic_plan set jit = off as $$
declare
  ends bigint[] := meridian.lease_ends();
begin
  -- If a lease was first set during this call, its new shard would be reported as closed, and never be sent again. So start over.
  return (select case when has_new_lease then meridian.fence_changes(seen) else
    jsonb_build_object('version', f.version, 'keyType', key_type, 'layout', i.layout,
      'isCompiled', is_compiled, 'changedMs', changed_ms, 'isWhole', since = 0, 'setting', (select name from meridian.tenant_setting),
      'removed', array(select unnest(openings) from meridian.removed_shards where since > 0 and version > since and version <= f.version),
      'rows', array(select jsonb_build_array(${ROW_FIELDS}, case when ends[lease] is null then 'closed' else state end, lease, shut)
                    from meridian.shard where since < f.version and version > since and version <= f.version),
      'leases', leases.by_number,
      'forced', (select jsonb_build_object('untilMs', until_ms, 'reason', reason, 'openings', openings) from meridian.forced where ${IS_RUNNING} limit 1),
      'isPaused', (pg_sequence_last_value('meridian.paused_until') > meridian.now_ms()) is true, 'nowMs', meridian.now_ms()) end
    from meridian.fence f, meridian.installation i,
      (select jsonb_object_agg(n, least(a, b)) as by_number, bool_or(a is null and b is not null) as has_new_lease
       from unnest(ends, meridian.lease_ends()) with ordinality as u (a, b, n)) leases,
      lateral (select case when f.version - seen between 0 and ${VERSIONS_KEPT} then seen else 0 end as since) known);
end $$;`

/** The fence as one connection has read it last. */
export interface FenceMirror extends Head {
  /** The shards, sorted by key. The array stays the same object until a row changes. */
  readonly shards: readonly ShardRow[]
}

/** Applies `json`, the response of `meridian.fence_changes` for the version of `before`, and returns the new mirror. */
export function mirrorFence(before: FenceMirror | undefined, json: string): FenceMirror {
  const { isWhole, removed, rows, ...head } = JSON.parse(json) as Changes
  const known = isWhole ? [] : (before?.shards ?? [])
  if (rows.length + removed.length === 0) return { ...head, shards: known }
  const changed = rows.map(([id, start, end, text, opening, state, lease, shut]): ShardRow => ({
    id,
    start: keyOfHex(start),
    end: keyOfHex(end),
    token: parseToken(text),
    opening,
    state,
    lease,
    shut,
  }))
  const gone = new Set([...removed, ...changed.map(({ opening }) => opening)])
  return { ...head, shards: [...known.filter(({ opening }) => !gone.has(opening)), ...changed].toSorted(byStart) }
}

/** Parses a fencing token such as `g3.e1`: generation 3, epoch 1. */
export function parseToken(text: string): Token {
  const [generation = '', epoch = ''] = text.slice(1).split('.e')
  return token(BigInt(generation), BigInt(epoch))
}
