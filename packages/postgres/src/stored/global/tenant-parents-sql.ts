import { NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { IS_MIGRATING } from '../fence/migrating.ts'
import { FIXED_SETTINGS, IS_TENTATIVE, RELATION_OF_CHANGE } from '../mixed/protocol.ts'
import { refuseSql } from '../uncatchable.ts'
import { isEnforcedSql } from './key-sql.ts'
import { ticketLock } from './mailbox-sql.ts'

// Keeps a foreign key from a global table to a tenant table working when the home lacks the referenced row. The home is the
// database that writes the global rows.
//
// Example: `domains` is a directory table, `domains.event` refers to `events`, and the event's tenant is restricted to eu-west.
// Only eu-west has both rows, so only there can PostgreSQL check the key.
//
// - The insert of a domain would get 23503 at the home. So a trigger has the agent find the event's tenant, and the fence then
//   sends the transaction to that tenant's owner. There it commits as a mixed transaction (`../mixed/protocol.ts`).
// - That commit takes the domain out of eu-west's copy again, until it comes back from the home. A delete of the event would
//   miss it meanwhile. So the commit leaves a due reference, and a trigger makes such a delete wait for it.
//
// A child table uses the same search for a parent that its database lacks (`../sql/child-sql.ts`).

/** The first word of a transaction's question for the tenant of a referenced row. */
export const FIND_PARENT = 'parent'
/** The triggers of a referring and of a referenced table. By their names, they fire before those of the foreign key. */
export const PARENT_TRIGGERS = { find_parents: 'Meridian_parents', await_references: 'Meridian_references' } as const

/** How long a statement waits for the answer of an agent that has taken its question. */
const ANSWER_MS_MAX = 30_000
/** How long a delete waits for a due reference. A commit of global rows waits as long for them to come back. */
const ARRIVAL_MS_MAX = 3_000

/** An `xmin` that seems to be further ahead of the running transaction than this is an old one. */
const IDS_MAX = 2 ** 24

const AS_AGENT = `language plpgsql security definer ${FIXED_SETTINGS}`
const ROOT = 'coalesce(pg_partition_root(tg_relid), tg_relid)'

/** For FROM: each foreign key `fk` to a tenant table, with the rows of both tables in `meridian.listed_table`. */
const keysToTenants = (isChild: string): string => `pg_constraint fk
      join meridian.listed_table child on child.relation = conrelid and ${isChild}
        and contype = 'f' and conparentid = 0 and ${isEnforcedSql('fk')}
      join meridian.listed_table referenced on referenced.relation = coalesce(pg_partition_root(confrelid), confrelid)
        and referenced.tenant_column <> '${NO_TENANT}'`

/** {@link keysToTenants} of the global tables. */
export const KEYS_TO_TENANTS = keysToTenants(`child.tenant_column = '${NO_TENANT}'`)

/** SQL for the lowest number of a tenant's block in `meridian.due_reference`. A block has room for each running transaction. */
const BLOCK = 2 ** 31
const FIRST_OF_BLOCK = `hashtext(tenant collate "C")::bigint * ${BLOCK}`

/**
 * The script is idempotent.
 *
 * PostgreSQL checks an unchanged foreign key again if the transaction has already written the row, so `find_parents` does too.
 * The `writer` of the old version is then still running. `xmin` has only the low 32 bits of its id.
 *
 * Under REPEATABLE READ, the snapshot of a delete may hide a due reference from a query, but not from an exclusion constraint.
 * So `await_references` tries to insert the tenant's whole block, and raising and catching MD010 takes that back. Each due
 * reference takes only one number of the block, so they do not conflict with each other.
 */
export const tenantParentsSql = (type: KeyType): string => `
-- The mixed transactions whose global rows refer to a tenant's row, and have not come back from the home yet.
create table if not exists meridian.due_reference (
  request uuid,
  place int8range not null,
  unique (request, place),
  exclude using gist (place with &&)
) with (vacuum_truncate = false);

-- The foreign keys from a table to tenant tables. "image" is a query for the referring values of the row $1, as JSON.
-- Given that JSON, "lookup" returns true and the tenant of the referenced row, if this database has it.
create or replace function meridian.keys_to_tenants(root regclass) returns table (name name, columns text[], image text, lookup text)
  language plpgsql stable as $$
begin
  return query select conname, own, format('select jsonb_object(%L::text[], array[%s])', own, texts),
      format('select true, p.%I::text from %s p where %s', referenced.tenant_column, confrelid::regclass, matches)
    from ${keysToTenants('conrelid = root')},
      lateral (select array_agg(c.attname::text) as own, string_agg(format('($1).%I::text collate "C"', c.attname), ', ') as texts,
          string_agg(format('p.%I operator(%s.%s) ($1 ->> %L)::%s', p.attname, oprnamespace::regnamespace, oprname, c.attname,
            format_type(c.atttypid, c.atttypmod)), ' and ') as matches
        from unnest(conkey, confkey, conpfeqop) u (ours, theirs, equals) join pg_operator o on o.oid = equals
          join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)) parts
    order by fk.oid;
end $$;

-- Answers the question of ask_for_parent, in any database. It returns NULL unless this one owns the referenced row.
create or replace function meridian.tenant_of_parent(question jsonb) returns text language plpgsql ${FIXED_SETTINGS} as $$
declare
  query text := (select lookup from meridian.keys_to_tenants((question ->> 'table')::regclass) where name = question ->> 'name');
  is_here boolean;
  tenant text;
begin
  execute query into is_here, tenant using question -> 'key';
  return case when meridian.owns(tenant::${type}) then tenant end;
end $$;

-- Has the agent ask all owners for the tenant of a referenced row. Returns NULL if the row exists nowhere.
create or replace function meridian.ask_for_parent(root regclass, key_name name, key jsonb) returns text language plpgsql as $$
declare
  ticket integer := nextval('meridian.check_tickets');
  packet record;
  received bytea := '';
  answer jsonb;
begin
  perform pg_advisory_xact_lock(${ticketLock('ticket')});
  if meridian.send_packets(ticket, false, '${FIND_PARENT} ' || jsonb_build_object('table', root::text, 'name', key_name, 'key', key)::text) then
    loop
      select * into packet from meridian.take_packet(ticket, ${ANSWER_MS_MAX});
      received := received || packet.data;
      exit when packet.is_last is not false;
    end loop;
    answer := convert_from(received, 'UTF8')::jsonb;
  end if;
  if answer is null or answer ? 'reason' then
    -- The row may be one of a restricted tenant.
    perform meridian.hush();
    ${refuseSql(
      '57P03',
      `format('meridian: the row to which %s refers by %I may be in another region, but %s', root, key_name,
        coalesce(answer ->> 'reason', 'the agent of this database has not looked for it in time'))`,
    )}, constraint = key_name, hint = 'Run the transaction again later. See: meridian status';
  end if;
  return answer ->> 'tenant';
end $$;

-- The tenant of a child's parent that this database lacks, or NULL if no other owner has that row.
-- Nobody is asked about a key that is unchanged, or about a parent that may be inserted after its child.
create or replace function meridian.tenant_of_absent_parent(root regclass, key_name name, is_insert boolean, was anyelement, becomes anyelement)
  returns text language plpgsql ${FIXED_SETTINGS} as $$
declare
  query text;
  key jsonb;
  old_key jsonb;
  tenant text;
begin
  if ${IS_MIGRATING} or meridian.coverage() ->> 'state' in ('owner', 'complete') then return null; end if;
  if is_insert and exists (select from pg_constraint where conrelid = root and conname = key_name and condeferrable) then return null; end if;
  select image into query from meridian.keys_to_tenants(root) where name = key_name;
  if not found then return null; end if;
  execute query into key using becomes;
  if not is_insert then execute query into old_key using was; end if;
  if old_key = key then return null; end if;
  tenant := meridian.ask_for_parent(root, key_name, key);
  -- A parent in this database is too new for the snapshot, so the foreign key decides.
  return case when not meridian.owns(tenant::${type}) then tenant end;
end $$;

-- Admits the transaction to the tenant of each referenced row that this database lacks. The fence refuses that, and names the
-- tenant to the proxy. At the tenant's owner, the admission keeps the tenant from moving until the commit has ended.
create or replace function meridian.find_parents() returns trigger ${AS_AGENT} as $$
declare
  root regclass := ${ROOT};
  has_all boolean := meridian.coverage() ->> 'state' in ('owner', 'complete');
  is_tentative boolean := (${IS_TENTATIVE}) is true;
  own_id bigint := pg_current_xact_id()::text;
  writer bigint;
  is_checked boolean := tg_op = 'INSERT';
  fk record;
  key jsonb;
  old_key jsonb;
  is_here boolean;
  tenant text;
begin
  if tg_when <> 'AFTER' or ${IS_MIGRATING} or has_all and not is_tentative then return null; end if;
  if not is_checked then
    writer := own_id + (old.xmin::text::bigint - own_id & ${2 ** 32 - 1});
    is_checked := case when writer - own_id > ${IDS_MAX} then false
      when writer::text::xid8 >= pg_snapshot_xmax(pg_current_snapshot()) then true
      else pg_xact_status(writer::text::xid8) = 'in progress' end;
  end if;
  for fk in select * from meridian.keys_to_tenants(root) loop
    execute fk.image into key using new;
    continue when exists (select from jsonb_each_text(key) where value is null);
    if not is_checked then execute fk.image into old_key using old; end if;
    continue when not is_checked and old_key = key;
    execute fk.lookup into is_here, tenant using key;
    if is_here then
      continue when not (is_tentative and meridian.owns(tenant::${type}));
    elsif not has_all then
      tenant := meridian.ask_for_parent(root, fk.name, key);
    end if;
    if tenant is not null then perform meridian.admit(tenant::${type}); end if;
  end loop;
  return null;
end $$;

-- Runs at the commit of a mixed transaction. The stream that brings its global rows back deletes these rows again (at_mixed).
create or replace function meridian.note_due_references(request uuid, changes jsonb) returns void language plpgsql as $$
declare
  r record;
  is_here boolean;
  tenant text;
  places bigint[] := '{}';
begin
  for r in select lookup, change -> 'new' as image
      from (select ${RELATION_OF_CHANGE} as root, array_agg(change) as some from jsonb_array_elements(changes) change
            where change -> 'new' <> 'null' group by 1) written, meridian.keys_to_tenants(root), unnest(written.some) change
      where root in (select relation from meridian.listed_table where tenant_column = '${NO_TENANT}')
        and exists (select from unnest(columns) c where change -> 'new' -> c is distinct from change -> 'old' -> c) loop
    execute r.lookup into is_here, tenant using r.image;
    if tenant is not null then places := places || ${FIRST_OF_BLOCK} + pg_current_xact_id()::text::bigint % ${BLOCK}; end if;
  end loop;
  if places <> '{}' then
    insert into meridian.due_reference select distinct note_due_references.request, int8range(n, n + 1) from unnest(places) n;
  end if;
end $$;

-- Fires when a tenant's row that global rows may refer to has been deleted, or has got another key. The row is locked by now, so
-- no further reference can become due. Once the due ones have arrived, the foreign key sees them all.
create or replace function meridian.await_references() returns trigger ${AS_AGENT} as $$
declare
  root regclass := ${ROOT};
  end_ms bigint := meridian.now_ms() + ${ARRIVAL_MS_MAX};
  query text;
  tenant text;
  is_free boolean;
begin
  if tg_when <> 'AFTER' or ${IS_MIGRATING} or meridian.owns(null) then return null; end if;
  if current_setting('transaction_isolation') = 'read committed' then
    if not exists (select from meridian.due_reference) then return null; end if;
  end if;
  select format('select ($1).%I::text where %s', referenced.tenant_column,
      string_agg(format('($1).%1$I::text collate "C" is distinct from ($2).%1$I::text', attname), ' or ')) into query
    from ${KEYS_TO_TENANTS}
      join pg_attribute on attrelid = confrelid and attnum = any(confkey)
    where referenced.relation = root group by referenced.tenant_column;
  if query is not null then execute query into tenant using old, new; end if;
  while tenant is not null loop
    begin
      insert into meridian.due_reference values (null, int8range(${FIRST_OF_BLOCK}, ${FIRST_OF_BLOCK} + ${BLOCK})) on conflict do nothing;
      is_free := found;
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
    exit when is_free;
    if meridian.now_ms() > end_ms then perform meridian.raise_conflict(format('global rows that refer to %s', root)); end if;
    perform pg_sleep(0.005);
  end loop;
  return null;
end $$;
`
