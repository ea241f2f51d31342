import { ROW_FIELDS } from '../fence/mirror.ts'
import type { FenceMirror } from '../fence/mirror.ts'

// Upgrades the fence, the triggers that admit writes only to the shards (ranges of tenants) that a database owns. In
// release 0.4.0, each shard had two sequences, numbered by its `gate`. `open_N` held the shard's number (opening), negated
// while it was frozen, and `until_N` the end of its write lease. Now the state is a column, and shards share the sequences
// `lease_N`. The old fence stays in force after `install`, until an agent of a later release first changes it.

/** The end of `meridian.watch_fence`, which proxies poll, for an unconverted fence: it returns all shards with their leases. */
export const WATCH_OLD = `return changes || (select jsonb_build_object(
      'rows', coalesce(jsonb_agg(jsonb_build_array(${ROW_FIELDS},
        case gauge when opening then 'open' when -opening then 'frozen' else 'closed' end, gate, null)), '[]'),
      'leases', coalesce(jsonb_object_agg(gate, meridian.gauge('meridian.until_', gate)), '{}'))
    from meridian.shard, meridian.gauge('meridian.open_', gate) where gate is not null);`

const old = (kind: 'open' | 'until'): string => `pg_sequence_last_value(to_regclass('meridian.${kind}_' || gate))`

/**
 * Converts the fence, in the transaction of its next version. Shards with a running lease share sequence 1, and the others
 * 2.
 */
export const convertFenceSql = ({ version, nowMs }: FenceMirror): string => `
  update meridian.shard set version = ${version + 1}, lease = case when ${old('until')} > ${nowMs} then 1 else 2 end,
    state = case ${old('open')} when opening then 'open' when -opening then 'frozen' else 'closed' end where id is not null;
  select setval('meridian.lease_' || lease, coalesce(min(${old('until')}), 0)) from meridian.shard where state <> 'closed' group by lease;
  update meridian.fence set is_old = false;`

/**
 * Run after the conversion has committed. Running transactions may still use the old functions, which then admit nothing
 * new.
 */
export const SHUT_OLD = `
  select setval(oid, case relname when 'layout_floor' then ${2 ** 31} else -abs(pg_sequence_last_value(oid)) end) from pg_class
    where relnamespace = 'meridian'::regnamespace and relname ~ '^(open_[0-9]+|layout_floor)$';`
