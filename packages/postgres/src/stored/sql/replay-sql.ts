import { homeTenant, NO_TENANT } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { KEYS_TO_TENANTS, PARENT_TRIGGERS } from '../global/tenant-parents-sql.ts'
import { HAS_GATE } from '../setting-values.ts'

// A region failover can lose the old owner's last transactions. Meridian lists them as an SQL script, which an operator can
// run at the new owner. The script calls `meridian.replay` before its writes, and `meridian.replayed` checks the
// constraints at the commit. The fence is Meridian's check that this database owns the tenants and has a running write
// lease.

/** The branches of a CASE that gives the lowest tenant of each key type. That tenant stands for the global rows, which have none. */
const HOME_TENANTS = (['bigint', 'uuid', 'text'] as const)
  .map((type) => `when '${type}' then ${quoteText(homeTenant(type))}`)
  .join(' ')

/**
 * The functions that the operator's script calls. They have the rights of their caller, and can be installed repeatedly.
 *
 * A lost transaction includes the rows that its triggers and cascades wrote, so these must not run again. Replica mode
 * (`session_replication_role`) stops them. It also stops the fence, foreign keys and deferrable constraints, so these functions
 * check those instead.
 *
 * `replay` gets a table, an operation, and the tenants that will be written:
 *
 * 1. It fixes the settings under which the script's values are parsed, and enters replica mode if the role may.
 *    `mode` is `R` if it is in that mode, and otherwise `O`, as in `pg_trigger.tgenabled`.
 * 2. It fails if a trigger, rule or foreign key action of the application would still fire. The bits 4, 8 and 16 of `tgtype`
 *    mean INSERT, DELETE and UPDATE. In mode `O` it ends here, because the ordinary checks still run.
 * 3. `note_replica_write` has the table's new unique values reserved in all regions later, as the triggers for that do not fire.
 * 4. `meridian.admit` runs the fence for each tenant. An insert into a temporary table queues the checks at the commit:
 *    `replayed`, and `at_commit`, which checks the lease again if the fence has admitted anything (`HAS_GATE`).
 * 5. A global table may refer to rows of tenants that this database lacks. Before the first write of a referenced table, it notes
 *    these absent parents, so that `replayed` does not take them for deleted ones.
 *
 * `replayed` is the deferred trigger of that table. For each foreign key and each deferrable unique or exclusion constraint that the
 * operation can have broken, it builds and runs a query for a violating row. Where it can, it reads only the rows of these tenants.
 *
 * - `has_new`: the constraint's own table may have new rows. `has_gone`: the table to which it refers may have lost rows.
 * - `is_global`: the operation has written global rows, which belong to no tenant.
 * - `of_tenants` is the condition for the rows of these tenants. `meridian.listed_table` has each table's tenant column.
 * - After the delete of a global row, keys with NO ACTION or RESTRICT (`a`, `r`) are checked for all tenants. Other actions are
 *   carried out from the row's tombstone, the record of the delete that is replicated to all regions.
 * - `meridian.skipped_keys` lists the foreign keys that `tenant restore` and `tenant erase` check by themselves.
 * - `operators` are the constraint's own. A unique index has none, and uses the equality of its operator class (strategy 3).
 */
export const REPLAY_SQL = `
create or replace function meridian.replay(target regclass, operation text, tenants text[]) returns void language plpgsql as $$
declare
  mode text := 'R';
  again text;
  tenant text;
  query text;
begin
  set local datestyle = 'ISO'; set local intervalstyle = 'iso_8601'; set local timezone = 'UTC';
  set local extra_float_digits = 3; set local bytea_output = 'hex'; set local lc_monetary = 'C';
  set local array_nulls = on; set local xmloption = content; set local row_security = off;
  set constraints all deferred;
  begin
    set local session_replication_role = replica;
  exception when insufficient_privilege then
    if current_setting('session_replication_role') <> 'replica' then mode := 'O'; end if;
  end;
  select coalesce('foreign key ' || (select conname from pg_constraint where oid = tgconstraint and tgisinternal), 'trigger ' || tgname)
    into again from pg_trigger join pg_proc p on p.oid = tgfoid
    where tgrelid in (select target union select relid from pg_partition_tree(target)) and tgenabled::text in (mode, 'A')
      and tgtype & case operation when 'insert' then 4 when 'delete' then 8 else 16 end <> 0
      and pronamespace <> 'meridian'::regnamespace and (not tgisinternal or proname ~ '^RI_FKey_(cascade|set)')
  union all select 'rule ' || rulename from pg_rewrite where ev_class = target and ev_enabled::text in (mode, 'A')
    and ev_type::text = case operation when 'update' then '2' when 'insert' then '3' else '4' end;
  if found then
    raise exception using errcode = '55000', message = format('meridian: the %s would act on this %s of %s again', again, operation, target),
      hint = case mode when 'O' then 'Run the script as the role of the agent, or another that may set session_replication_role.'
        else 'It is enabled ALWAYS or for REPLICA. Give it a plain ENABLE while the script runs.' end;
  end if;
  if mode = 'O' then return; end if;

  perform meridian.note_replica_write(target);
  foreach tenant in array tenants loop
    execute format('select meridian.admit(%L)', tenant);
  end loop;
  if to_regclass('pg_temp.meridian_replay') is null then
    create temporary table meridian_replay (relation regclass, kind text, keys text[]) on commit drop;
    -- These triggers fire in the order of their names, so the lease is checked last.
    create constraint trigger constraints after insert on pg_temp.meridian_replay initially deferred
      for each row execute function meridian.replayed();
    create constraint trigger fence after insert on pg_temp.meridian_replay initially deferred
      for each row when (${HAS_GATE}) execute function meridian.at_commit();
    alter table pg_temp.meridian_replay enable always trigger constraints, enable always trigger fence;
    create temporary table meridian_absent (key oid, parent text) on commit drop;
  end if;
  if exists (select from pg_trigger where tgrelid = target and tgname = '${PARENT_TRIGGERS.await_references}')
      and not exists (select from pg_temp.meridian_replay where relation = target) then
    for query in select format('insert into pg_temp.meridian_absent select distinct %s, row(%s)::text from %s c where not exists (select from %s p where %s)',
          fk.oid, string_agg(format('c.%I', c.attname), ', ' order by n), conrelid::regclass, confrelid::regclass,
          string_agg(format('p.%I operator(%s.%s) c.%I', p.attname, oprnamespace::regnamespace, oprname, c.attname), ' and '))
        from ${KEYS_TO_TENANTS}
          cross join unnest(conkey, confkey, conpfeqop) with ordinality u (ours, theirs, equals, n) join pg_operator o on o.oid = equals
          join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        where referenced.relation = replay.target group by fk.oid, conrelid, confrelid loop
      execute query;
    end loop;
  end if;
  insert into pg_temp.meridian_replay select target, operation, tenants except table pg_temp.meridian_replay;
end $$;

create or replace function meridian.replayed() returns trigger language plpgsql as $$
declare
  parts oid[] := array(select new.relation union select relid from pg_partition_tree(new.relation));
  is_global boolean := (select case key_type ${HOME_TENANTS} end from meridian.installation) = any(new.keys);
  k record;
  query text;
  is_broken boolean;
begin
  for k in select c.*, conrelid = any(parts) and new.kind <> 'delete' as has_new, confrelid = any(parts) and new.kind <> 'insert' as has_gone,
        -- Any tenant may refer to a global row that is deleted. Other actions than these follow from its tombstone.
        coalesce((select format('(c.%1$I = any(%2$L) or %3$L and c.%1$I is null)', tenant_column, new.keys, is_global) from meridian.listed_table
          where relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column <> '${NO_TENANT}'
            and not (is_global and new.kind = 'delete' and confdeltype in ('a', 'r'))), 'true') as of_tenants,
        array(select format('operator(%s.%s)', oprnamespace::regnamespace, oprname)
          from unnest(coalesce(conpfeqop, conexclop)) with ordinality u (id, n) join pg_operator o on o.oid = id order by n) as operators
      from pg_constraint c where (conrelid = any(parts) or confrelid = any(parts)) and conparentid = 0 and convalidated
        and (contype = 'f' or condeferrable and contype in ('p', 'u', 'x'))
        and not exists (select from jsonb_array_elements(nullif(current_setting('meridian.skipped_keys', true), '')::jsonb) skipped
          where to_regclass(skipped ->> 0) = conrelid and skipped ->> 1 = conname) loop
    -- A row whose age is not above 0 was written since this transaction began.
    if k.contype = 'f' and (k.has_new or k.has_gone) then
      select format('select true from %s c where %s and (%L or age(c.xmin) <= 0) and num_nulls(%s) = 0 and not exists (select from %s p where %s %s)
            and not exists (select from pg_temp.meridian_absent a where a.key = %8$s and a.parent = row(%4$s)::text collate "C")',
          k.conrelid::regclass, k.of_tenants, k.has_gone, string_agg(format('c.%I', c.attname), ', ' order by n), k.confrelid::regclass,
          string_agg(format('p.%I %s c.%I', p.attname, k.operators[n], c.attname), ' and '),
          case when k.has_new and has_table_privilege(k.confrelid, 'update') then 'for key share' end, k.oid)
        into query from generate_subscripts(k.conkey, 1) n
        join pg_attribute c on c.attrelid = k.conrelid and c.attnum = k.conkey[n]
        join pg_attribute p on p.attrelid = k.confrelid and p.attnum = k.confkey[n];
    elsif k.has_new then
      select format('with r as not materialized (select tableoid as t, ctid as id, %s and age(xmin) <= 0 as is_new, %s from %s c where %s)
            select true from r a, r b where a.is_new and (a.t, a.id) <> (b.t, b.id) and %s',
          k.of_tenants, string_agg(format('%s as k%s', pg_get_indexdef(indexrelid, n, false), n), ', '), k.conrelid::regclass,
          coalesce(min(pg_get_expr(indpred, indrelid)), 'true'),
          -- The = of an extension need not be on the search path.
          string_agg(format('(a.k%1$s %2$s b.k%1$s%3$s)', n, coalesce(k.operators[n], (
              select format('operator(%s.%s)', oprnamespace::regnamespace, oprname)
              from pg_opclass p join pg_amop on amopfamily = opcfamily and amoplefttype = opcintype and amoprighttype = opcintype
                join pg_operator o on o.oid = amopopr where p.oid = indclass[n - 1] and amopstrategy = 3)),
            case when indnullsnotdistinct then format(' or num_nulls(a.k%1$s, b.k%1$s) = 2', n) end), ' and '))
        into query from pg_index, generate_series(1, indnkeyatts) n where indexrelid = k.conindid;
    else
      continue;
    end if;
    execute query || ' limit 1' into is_broken;
    if is_broken then
      raise exception using errcode = case k.contype when 'f' then '23503' when 'x' then '23P01' else '23505' end,
        message = format('meridian: this transaction would break the constraint %I of %s', k.conname, k.conrelid::regclass),
        hint = 'Rows have changed since it was lost. Edit it, or leave it out.';
    end if;
  end loop;
  return null;
end $$;
`
