import { ROW_FIELDS } from '../fence/mirror.ts'
import type { FenceMirror } from '../fence/mirror.ts'

// The fence of 0.4.0 had two sequences for each shard. It stays in force from `install` until a later agent changes it.

/** Ends `meridian.watch_fence`, while an agent of 0.4.0 keeps the fence: all shards, each with its own lease. */
export const WATCH_OLD = `return changes || (select jsonb_build_object(
      'rows', coalesce(jsonb_agg(jsonb_build_array(${ROW_FIELDS},
        case gauge when opening then 'open' when -opening then 'frozen' else 'closed' end, gate, null)), '[]'),
      'leases', coalesce(jsonb_object_agg(gate, meridian.gauge('meridian.until_', gate)), '{}'))
    from meridian.shard, meridian.gauge('meridian.open_', gate) where gate is not null);`

const old = (kind: 'open' | 'until'): string => `pg_sequence_last_value(to_regclass('meridian.${kind}_' || gate))`

/** Converts it as it stands, in the transaction of its next version. */
export const convertFenceSql = ({ version, nowMs }: FenceMirror): string => `
  update meridian.shard set version = ${version + 1}, lease = case when ${old('until')} > ${nowMs} then 1 else 2 end,
    state = case ${old('open')} when opening then 'open' when -opening then 'frozen' else 'closed' end where id is not null;
  select setval('meridian.lease_' || lease, coalesce(min(${old('until')}), 0)) from meridian.shard where state <> 'closed' group by lease;
  update meridian.fence set is_old = false;`

/** After that commit. A running transaction may still have the functions of 0.4.0. They admit it to nothing more. */
export const SHUT_OLD = `
  select setval(oid, case relname when 'layout_floor' then ${2 ** 31} else -abs(pg_sequence_last_value(oid)) end) from pg_class
    where relnamespace = 'meridian'::regnamespace and relname ~ '^(open_[0-9]+|layout_floor)$';`
