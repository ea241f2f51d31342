import { MIGRATING } from '../../stored/fence/migrating.ts'
import { announceWriteSql } from '../../stored/own-writes.ts'
import { LOCK_PUBLICATIONS } from '../../stored/sql/filter-sql.ts'
import { LOGIN_LOCKS } from './record.ts'

// The SQL that begins a migration transaction in one database. The migration login of `meridian schema run` runs a migration
// tool's transaction in every region's database, and a database's agent replays it after a missed commit. Both begin here.
//
// Each database writes the rows itself, so replicating them too would insert them twice. The transaction therefore switches
// Meridian's publications off. It also bypasses the fence, the triggers that refuse writes to another region's tenants.

/** The catalog at the start of a transaction, by OID. */
export interface Before {
  /** For each table: its `relfilenode`, its number of columns, whether it is a partition, and its {@link countSql}. */
  readonly tables: Readonly<Partial<Record<string, readonly [number, number, boolean, number]>>>
  /** For each tenant table, the attribute number of its tenant column. */
  readonly tenants: Readonly<Partial<Record<string, number>>>
  /** The next value, the increment and the quoted name of each sequence. */
  readonly sequences: Readonly<Partial<Record<string, readonly [string, string, string]>>>
  /** By the quoted name of a sequence, its furthest next value in any database. The login adds this just before the commit. */
  readonly sequenceFloors?: Readonly<Record<string, string>> | undefined
  /** The OIDs of the triggers that are `ENABLE REPLICA`, so that Meridian's own can be restored to that mode. */
  readonly replicaTriggers: readonly number[]
  /** The publications that nobody but the agent has changed. */
  readonly untouched: readonly string[]
}

/** PostgreSQL's own count of the rows that this session has written to a table. Within a transaction it never falls. */
export const countSql = (oid: string): string =>
  ['inserted', 'updated', 'deleted'].map((what) => `pg_stat_get_xact_tuples_${what}(${oid})`).join(' + ')

/** An SQL condition on `pg_class c`: the relation is not temporary, nor part of PostgreSQL, Meridian or an extension. */
export const OF_APPLICATION = `c.oid > 16383 and c.relnamespace <> 'meridian'::regnamespace and c.relpersistence <> 't'
  and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')`

export const OWN_SEQUENCES = `pg_sequence join pg_class c on c.oid = seqrelid and ${OF_APPLICATION} and pg_has_role(relowner, 'usage')`

/** A `FROM ... WHERE` fragment for Meridian's publications of the application's tables. */
export const PUBLICATIONS = `pg_publication where pubname ~ '^meridian_([0-9a-f]{12}|all)$'`

/** Wraps Meridian's own SQL for use in the tool's transaction: resets the role and search path, and restores them afterwards. */
export function aside(sql: string): string {
  const copy = (to: string, from: string): string =>
    `select from pg_catalog.set_config('${to}', pg_catalog.current_setting('${from}'), true)`
  return `${copy('meridian.own_role', 'role')}; ${copy('meridian.own_path', 'search_path')};
    set local role none; set local search_path = pg_catalog;
    ${sql};
    ${copy('search_path', 'meridian.own_path')}; ${copy('role', 'meridian.own_role')}`
}

/** SQL that switches Meridian's publications on or off. PostgreSQL decodes each row by the catalog as it was at the write. */
export const publishSql = (isOn: boolean): string => `do $$
declare
  publication name;
begin
  for publication in select pubname from ${PUBLICATIONS} loop
    execute format('alter publication %I set (publish = %L)', publication, '${isOn ? 'insert, update, delete' : ''}');
  end loop;
end $$`

/** SQL that bypasses the fence for the rest of the transaction. */
export const PASS_FENCE = `set local ${MIGRATING} = on; set local meridian.global = migration; set local meridian.rows = unfenced`

/** SQL that begins the transaction, bypasses the fence, returns {@link Before} as JSON, and switches the publications off. */
export const ENTER = `begin isolation level read committed, read write;
${PASS_FENCE};
${aside(`
select from pg_advisory_xact_lock_shared(${LOGIN_LOCKS.record});
select from ${LOCK_PUBLICATIONS};
select json_build_object(
  'tables', (select coalesce(json_object_agg(oid, json_build_array(relfilenode::int8, relnatts, relispartition, ${countSql('oid')})), '{}')
             from pg_class where oid > 16383 and relkind in ('r', 'p')),
  'tenants', (select coalesce(json_object_agg(attrelid, attnum), '{}')
              from meridian.listed_table join pg_attribute on attrelid = relation and attname = tenant_column),
  'sequences', (select coalesce(json_object_agg(seqrelid, array[meridian.next_of(seqrelid)::text, seqincrement::text, seqrelid::regclass::text]), '{}') from ${OWN_SEQUENCES}),
  'replicaTriggers', array(select oid::int8 from pg_trigger where tgenabled = 'R'),
  'untouched', array(select name from meridian.stamp where own = meridian.stamp_of(name)));
${announceWriteSql('migration')};
${publishSql(false)}`)}`
