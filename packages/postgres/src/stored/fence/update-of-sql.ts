import { TENANT_TRIGGERS, tenantTriggerDefinition } from './tenant-change-sql.ts'

// Two triggers notice an UPDATE that changes a row's tenant. PostgreSQL parses their conditions for each statement, which
// is a third of the cost of Meridian's triggers. As column-specific triggers (`UPDATE OF tenant`), they cost nothing for
// `UPDATE orders SET paid = true`. But they would miss a BEFORE trigger of the application that assigns `NEW.tenant`.
//
// So both are created for every UPDATE, and three rules keep the column-specific form safe:
//
// 1. They become column-specific under a lock that excludes CREATE TRIGGER, and only if `ALLOWS_UPDATE_OF` holds.
// 2. An event trigger removes the column list in the transaction that gives the table a BEFORE UPDATE trigger.
// 3. A superuser can bypass event triggers. The agent then removes the column list, and has the regions compared.

export const UPDATE_OF_EVENT = 'meridian_update_of'

/** SQL: the event trigger fires in every session. */
export const HAS_UPDATE_OF_EVENT = `exists (select from pg_event_trigger where evtfoid = to_regproc('meridian.leave_update_of')
  and evtenabled = 'A' and current_setting('event_triggers', true) is distinct from 'off')`

/** The bits of `pg_trigger.tgtype` for FOR EACH ROW, BEFORE and UPDATE. */
const BEFORE_ROW_UPDATE = 1 | 2 | 16

/** A condition on `pg_trigger`. A disabled trigger counts too, because it can be enabled at any time. */
const MAY_ASSIGN_TENANT = `tgtype & ${BEFORE_ROW_UPDATE} = ${BEFORE_ROW_UPDATE} and (tgfoid::regproc in
  (to_regproc('meridian.skip'), to_regproc('meridian.drop_row'), to_regproc('meridian.write_whole'))) is not true`

const NAMES = `'{${TENANT_TRIGGERS.join()}}'::name[]`

/**
 * SQL: only a statement that sets the tenant column can change a tenant in the table `c` of `pg_class`. A partitioned table
 * never qualifies, because a partition can have triggers of its own. A tenant column is never a generated column.
 */
const ALLOWS_UPDATE_OF = `c.relkind = 'r' and not c.relispartition and ${HAS_UPDATE_OF_EVENT}
  and not exists (select from pg_trigger where tgrelid = c.oid and ${MAY_ASSIGN_TENANT})`

const hasTenantTrigger = (condition: string): string =>
  `exists (select from pg_trigger where tgrelid = c.oid and tgname = any(${NAMES}) and ${condition})`
const IS_COLUMN_SPECIFIC = 'tgattr[0] is not null'

/** SQL: the triggers of the table `c` of `pg_class` fire for every UPDATE, and need not. */
export const LACKS_UPDATE_OF = `${hasTenantTrigger(`not ${IS_COLUMN_SPECIFIC}`)} and ${ALLOWS_UPDATE_OF}`

/** SQL: the triggers of the table `c` of `pg_class` are column-specific, and could miss a changed tenant. */
export const HAS_UNSAFE_UPDATE_OF = `${hasTenantTrigger(IS_COLUMN_SPECIFIC)} and not (${ALLOWS_UPDATE_OF})`

const argument = (n: number): string => `split_part(encode(tgargs, 'escape'), chr(92) || '000', ${n})`

/**
 * SQL for the version of a row of `pg_trigger`, by which the agent notices that someone has tampered with a trigger. It is
 * the row's `xmin`. But a switch between the two forms is harmless, so it leaves two arguments in the trigger: the new
 * `xmin`, and the version that this stands for.
 */
export const TRIGGER_VERSION = `case when tgnargs = 2 and ${argument(1)} = xmin::text then ${argument(2)} else xmin::text end`

/**
 * PL/pgSQL that replaces the trigger `trigger_name` of the table `target`, whose quoted tenant column is `tenant`. It does so
 * twice, because only the first time reveals the `xmin` of a subtransaction. An old snapshot may show an outdated row
 * instead, which only causes a needless comparison of the regions.
 */
const replaceSql = (events: string): string => {
  const definitions = TENANT_TRIGGERS.map(
    (name) => `when '${name}' then '${tenantTriggerDefinition(name, '%1$s', '%2$s', events, '%3$s')}'`,
  )
  const row = 'pg_trigger where tgrelid = target and tgname = trigger_name'
  return `declare
      statement text := 'create or replace ' || case trigger_name ${definitions.join('\n        ')} end;
      version text := (select ${TRIGGER_VERSION} from ${row} and tgenabled = 'O');
    begin
      execute format(statement, target, tenant, '');
      if version is not null then
        execute format(statement, target, tenant, (select format('%L, %L', xmin, version) from ${row} order by age(xmin) limit 1));
      end if;
    end;`
}

export const UPDATE_OF_SQL = `
-- Makes the two triggers for a changed tenant column-specific, if the table allows that.
create or replace function meridian.use_update_of(target regclass) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  trigger_name name;
  tenant text;
begin
  -- An older snapshot could hide a trigger of the application.
  if current_setting('transaction_isolation') <> 'read committed' or not ${HAS_UPDATE_OF_EVENT} then return; end if;
  execute format('lock table only %s in share row exclusive mode', target);
  if not exists (select from pg_class c where oid = target and ${LACKS_UPDATE_OF}) then return; end if;
  for trigger_name, tenant in select distinct tgname, quote_ident(attname) from pg_trigger t
      join pg_depend on classid = 'pg_trigger'::regclass and objid = t.oid and refclassid = 'pg_class'::regclass
      join pg_attribute on attrelid = refobjid and attnum = refobjsubid and attnum > 0
      where tgrelid = target and tgname = any(${NAMES}) loop
    ${replaceSql('update of %2$s')}
  end loop;
end $$;`

/** Drops the event trigger. The owner of the schema may do so, though a superuser owns it. */
export const DROP_UPDATE_OF_EVENT = 'drop function if exists meridian.leave_update_of() cascade;'

/**
 * Creates the event trigger. Its function also runs in superusers' sessions. So it belongs to a superuser, and runs nothing
 * that Meridian's own role could replace.
 */
export const UPDATE_OF_EVENT_SQL = `
create function meridian.leave_update_of() returns event_trigger language plpgsql
  set search_path = pg_catalog, pg_temp set jit = off as $event$
declare
  target regclass;
  trigger_name name;
  tenant text;
begin
  for target, trigger_name in select relation, unnest(${NAMES}) from pg_event_trigger_ddl_commands(), lateral (
      select tgrelid from pg_trigger where classid = 'pg_trigger'::regclass and oid = objid and ${MAY_ASSIGN_TENANT}
      -- ATTACH PARTITION gives a table the triggers of its new parent.
      union select inhrelid from pg_inherits join pg_trigger on tgrelid = inhrelid and tgname = any(${NAMES}) and tgparentid = 0
        where classid = 'pg_class'::regclass and inhparent = objid) affected (relation) loop
    -- These functions read the present catalog, which the snapshot of a REPEATABLE READ transaction may not show.
    begin
      select substring(pg_get_triggerdef(objid) from '^CREATE TRIGGER [^ ]+ [A-Z]+ UPDATE OF ((?:"[^"]*")+|[a-z0-9_]+) ON ') into tenant
        from pg_identify_object_as_address('pg_class'::regclass, target, 0), pg_get_object_address('trigger', object_names || trigger_name::text, '{}');
    exception when undefined_object then continue;
    end;
    continue when tenant is null;
    ${replaceSql('update')}
  end loop;
end $event$;
revoke all on function meridian.leave_update_of from public;
create event trigger ${UPDATE_OF_EVENT} on ddl_command_end when tag in ('CREATE TRIGGER', 'ALTER TABLE')
  execute function meridian.leave_update_of();`
