import { claimFactsSql } from '../claims/facts-sql.ts'
import { HAS_ENDED, IS_PROXY_ABSENT } from '../fence/proxy-sessions.ts'
import { HAS_QUESTION } from '../global/mailbox-sql.ts'
import { STREAMLESS_CLOSURES } from '../mixed/hold-sql.ts'
import { STREAM_NAME_PATTERN } from '../names.ts'
import { COPY_ORIGIN_PREFIX } from '../own-writes.ts'
import { AWAITED_LSN } from './readers-sql.ts'
import { versionsOf } from './versions-sql.ts'

// The inputs of the agent's watches: cheap digests that tell whether a check has to run. `pulse/pulse.ts` polls them.

interface Input {
  /** The longest time between two readings, unless they are expensive. With 0, each heartbeat reads the input. */
  readonly everyMs: number
  /** An expression for a text. If that changes, is NULL or fails, the watches of this input run. */
  readonly sql: string
  /** A condition without which `sql` cannot be planned. The text is then empty. */
  readonly onlyIf?: string
}

const digest = (...parts: readonly string[]): string => `concat_ws(' ',\n        ${parts.join(',\n        ')})`

/** For tables whose rows are not visible as versions, or change in columns that do not matter. */
const contentsOf = (from: string): string => `hash_array_extended(array(select t::text from ${from} t), 0)`

/** An input whose watches run for as long as one of these queries has a row. */
const whileAny = (...froms: readonly string[]): string =>
  `case when ${froms.map((from) => `not exists (select from ${from})`).join('\n        and ')} then '' end`

const ROLE_RIGHTS = [
  contentsOf('(select oid, rolsuper, rolinherit, rolbypassrls from pg_roles)'),
  versionsOf('pg_auth_members', 'pg_db_role_setting'),
]

export const INPUTS = {
  /** The definitions of tables, sequences and publications, and the agent's rights to them. */
  catalog: {
    everyMs: 0,
    sql: digest(
      // A mark in this transaction has already computed the largest part.
      `coalesce(nullif(current_setting('meridian.catalog_digest', true), '')::bigint, meridian.catalog_digest())`,
      versionsOf(
        `pg_class where oid > 16383 and relkind = 'S' and relpersistence <> 't'`,
        'pg_index where indisreplident or indisprimary',
        `pg_constraint where contype = 'f' and conrelid in (select relation::oid from meridian.listed_table where tenant_column = '')`,
        `pg_rewrite where ev_enabled in ('R', 'A')`,
        `pg_type where oid > 16383 and typtype = 'd'`,
        `pg_proc where oid > 16383 and prorettype in ('trigger'::regtype, 'event_trigger'::regtype)`,
        `pg_depend where refclassid = 'pg_extension'::regclass and classid = 'pg_class'::regclass`,
        ...['attrdef', 'sequence', 'namespace', 'database', 'event_trigger'].map((name) => `pg_${name}`),
        ...['installation', 'local_table', 'directory_table', 'filter', 'stream'].map((name) => `meridian.${name}`),
      ),
      ...ROLE_RIGHTS,
    ),
  },
  /** The time of the last reload. Each session has its own, so the heartbeats keep to one connection. */
  configuration: { everyMs: 0, sql: 'pg_conf_load_time()' },
  /** The values and allocations of the interleaved sequences. A value whose `is_called` is false is inverted. */
  sequences: {
    everyMs: 0,
    sql: `(select concat(sum(hash_record_extended(row(xmin, coalesce(pg_sequence_last_value(sequence), ~meridian.stored_value(sequence))), 0)))
        from meridian.course)`,
  },
  /** What other databases have reported of their sequences. */
  reportedIds: {
    everyMs: 1_000,
    sql: digest(
      contentsOf('(select freezes, jsonb_hash_extended(ids, 0) from meridian.drawn order by source)'),
      versionsOf('meridian.schema'),
    ),
  },
  tombstones: { everyMs: 500, sql: whileAny('meridian.tombstone') },
  /** Whether a transaction waits for the agent to check its deletes of global rows. */
  questions: { everyMs: 0, sql: `case when not (${HAS_QUESTION}) then '' end` },
  /** Whether a commit of global rows waits for a reader. */
  awaitedReaders: { everyMs: 0, sql: `case when coalesce(${AWAITED_LSN}, 0) = 0 then '' end` },
  migration: { everyMs: 1_000, sql: versionsOf('meridian.migration') },
  claims: {
    everyMs: 1_000,
    sql: `${whileAny('meridian.unclaimed_write')} || ${digest(contentsOf(`(${claimFactsSql('null')})`), 'meridian.mixed_obstacle(null)')}`,
  },
  roles: {
    everyMs: 1_000,
    sql: digest(
      contentsOf('pg_roles'),
      versionsOf(
        'pg_auth_members',
        'pg_db_role_setting',
        'pg_shdescription',
        'meridian.role_record',
        'meridian.role_secret',
      ),
      `to_regproc('meridian.change_role')::oid`,
    ),
  },
  passwords: {
    everyMs: 1_000,
    sql: contentsOf('meridian.role_secrets()'),
    onlyIf: `has_function_privilege(to_regproc('meridian.role_secrets'), 'execute')`,
  },
  proxySessions: { everyMs: 500, sql: whileAny(`meridian.proxy_session where ${HAS_ENDED} or ${IS_PROXY_ABSENT}`) },
  quarantine: { everyMs: 5_000, sql: contentsOf('(select shard, count(*) from meridian.lost group by 1 order by 1)') },
  halves: { everyMs: 500, sql: whileAny(`meridian.lost where closes <> '{}'`, STREAMLESS_CLOSURES) },
  mixedWrites: { everyMs: 5_000, sql: whileAny('meridian.mixed_write', 'meridian.tenant_change') },
  materializedViews: { everyMs: 5_000, sql: whileAny(`pg_class where relkind = 'm'`) },
  physicalStandbys: {
    everyMs: 5_000,
    sql: whileAny(
      `pg_replication_slots where slot_type = 'physical'`,
      'pg_stat_get_wal_senders() where pid not in (select coalesce(active_pid, 0) from pg_get_replication_slots())',
      `current_setting('synchronized_standby_slots', true) names where names <> ''`,
    ),
  },
  uncopyableRows: {
    everyMs: 5_000,
    sql: whileAny(
      `pg_constraint where not convalidated and contype in ('c', 'n')`,
      `pg_subscription where subname !~ '${STREAM_NAME_PATTERN}'`,
      `pg_replication_origin where roname !~ '^(pg_|${COPY_ORIGIN_PREFIX}[0-9]+$)'`,
    ),
  },
  /** No digest, but a sample as JSON: whether the apply worker of each subscription is busy. */
  applyWorkers: {
    everyMs: 0,
    sql: `(select coalesce(json_object_agg(w.subid, a.wait_event is distinct from 'LogicalApplyMain'), '{}')
        from pg_stat_get_subscription(null) w, pg_stat_get_activity(w.pid) a where w.relid is null and a.backend_type is not null)`,
  },
} as const satisfies Record<string, Input>

export type InputName = keyof typeof INPUTS

const branch = ([name, { sql, onlyIf }]: [string, Input]): string =>
  `when '${name}' then ${onlyIf === undefined ? `answer := ${sql};` : `if ${onlyIf} then answer := ${sql}; end if;`}`

export const PULSE_SQL = `
-- The column last_value of a sequence, which pg_sequence_last_value hides while is_called is false.
create or replace function meridian.stored_value(sequence regclass) returns bigint language plpgsql as $$
declare
  result bigint;
begin
  execute format('select last_value from %s', sequence) into result;
  return result;
end $$;

-- Returns the value of each wanted input of the agent's watches, and the milliseconds that it took. It runs in the
-- transaction of a mark, so an input that fails, or would have to wait for a lock, is returned as NULL.
create or replace function meridian.pulse(wanted text[]) returns jsonb language plpgsql
  set search_path = pg_catalog, pg_temp set lock_timeout = '2ms' set enable_seqscan = on set synchronize_seqscans = off set jit = off as $$
declare
  input_name text;
  answer text;
  begun timestamptz;
  answers jsonb := '{}';
begin
  foreach input_name in array wanted loop
    begun := clock_timestamp();
    answer := '';
    begin
      case input_name
      ${Object.entries<Input>(INPUTS).map(branch).join('\n      ')}
      end case;
    exception when others then
      answer := null;
      raise debug 'meridian: the input % cannot be read: %', input_name, sqlerrm;
    end;
    answers := answers || jsonb_build_object(input_name, jsonb_build_array(answer, date_part('epoch', clock_timestamp() - begun) * 1000));
  end loop;
  return answers;
end $$;
`
