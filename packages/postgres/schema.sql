-- The schema meridian, as `meridian postgres install` makes it for bigint tenants, with a global table and a child table.
-- It is for reading: pg_dump 18 has written it, without owners and rights. The sources, with more comments, are in src/stored.
-- To write it again: node_modules/.bin/vitest run schema-file --update

CREATE SCHEMA meridian;

CREATE FUNCTION meridian.admit(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return meridian.look_up(tenant);
end $$;

CREATE FUNCTION meridian.admit_change(part regclass, was bigint, becomes bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  root regclass := coalesce(pg_partition_root(part), part);
  tenant bigint;
  tags text collate "C" := '';
  change text collate "C" := format('%s %L %L', root::oid, was, becomes);
  owned bigint[] := '{}';
  reference name;
begin
  if current_setting('meridian.changed', true) = change then return; end if;
  foreach tenant in array array[coalesce(was, '0'::bigint), coalesce(becomes, '0'::bigint)] loop
    tags := tags || concat('/', tenant, ';');
    if tenant < 0 then perform meridian.admit(tenant); end if;
    if meridian.owns(tenant) then owned := owned || tenant; end if;
  end loop;
  if cardinality(owned) < 2 and (meridian.lacks(was) or meridian.lacks(becomes)) then perform meridian.hush(); end if;
  if cardinality(owned) = 1 then
    -- If this database has lost that tenant too, it knows nothing about the owners, and admit raises the right error.
    perform meridian.admit(owned[1]);
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a row of %s cannot pass from %s to %s, because they have different owners', root, coalesce('tenant ' || was, 'the global rows'), coalesce('tenant ' || becomes, 'the global rows')), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: tenant-change.',
      hint = pg_catalog.format('%s Or insert a new row and delete the old one, in two transactions.', case when was is null or becomes is null then 'Move the tenant to the home.' else 'Move both tenants to one region.' end), table = root::text;
  end if;
  foreach tenant in array array[becomes, was] loop
    if tenant is null then perform meridian.admit_global(part); else perform meridian.admit(tenant); end if;
  end loop;
  if becomes is null and was <> '0'::bigint then
    if exists (select from meridian.restricted where width_bucket(was, bounds) % 2 = 1) then
      raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a row of %s cannot become global, because its tenant %s has a residency rule', root, was), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: restricted-row-to-global.',
      hint = 'Delete the row, and insert a new one with what every region may store.', table = root::text;
    elsif current_setting('transaction_isolation') in ('repeatable read', 'serializable') and exists (select from meridian.restricted where xmax <> '0') then
      perform meridian.refuse('TOKEN_MISMATCH', 'The residency rules have changed since this transaction began.');
    end if;
  end if;
  if was is null then reference := meridian.key_of_any_tenant(part); end if;
  if reference is not null and not meridian.holds_all(part) then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a global row of %s cannot pass to a tenant, because tenants of other regions can refer to it by %s', root, quote_ident(reference)), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: global-row-to-tenant.',
      hint = 'Insert a new row, and delete the old one.', table = root::text, constraint = reference;
  end if;
  insert into meridian.tenant_change values (pg_current_xact_id(), meridian.now_ms(), root, tags);
  perform set_config('meridian.changed', change, true);
end $$;

CREATE FUNCTION meridian.admit_claim(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return meridian.admit(tenant);
end $$;

CREATE FUNCTION meridian.admit_global(relation regclass) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  entry text := concat(' ', relation::oid, ';');
  is_first boolean := (current_setting('meridian.global', true) <> '') is not true;
  obstacle text;
begin
  if (current_setting('meridian.migrating', true) = 'on' and current_setting('meridian.noting', true) <> '') is true then return true; end if;
  -- A row that changes its partition has been admitted as a delete and an insert. PostgreSQL may then ask again, without a table.
  if relation = 0 and not is_first then return false; end if;
  -- Nothing refers to the claim of a unique value. So at the home it is no mixed write, and its commit waits for no other region.
  if relation = to_regclass('meridian.claim') then
    if meridian.claims_for(null) then return meridian.admit_claim('0'::bigint); end if;
  end if;
  if strpos(current_setting('meridian.globals', true), entry) > 0 then return false; end if;
  perform set_config('meridian.globals', concat(current_setting('meridian.globals', true), entry), true);
  if is_first then
    perform set_config('meridian.global', coalesce(pg_partition_root(relation), relation)::text, true);
    if meridian.stays_for_tenant(relation) then perform set_config('meridian.tentative', 'on', true);
    else
      perform meridian.admit('0'::bigint);
      -- The commit of a proxy's session waits for the readers. Meridian's own sessions do that themselves where they must.
      obstacle := meridian.global_obstacle(current_setting('meridian.watched', true) is distinct from 'on'
        and current_setting('application_name') not like 'meridian%' and (current_setting('meridian.migrating', true) = 'on') is not true);
      if obstacle = 'direct' then
        raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: global rows of %s can only be written through a proxy, because other regions read them', relation), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: direct-global-write.',
      hint = 'Connect through a proxy.';
      elsif obstacle is not null and (current_setting('meridian.migrating', true) = 'on') is not true then
        raise exception using errcode = case when meridian.would_be_caught('57P03') then 'P0004' else '57P03' end,
      message = pg_catalog.concat('meridian: global writes wait for a region that does not confirm them', case when meridian.would_be_caught('57P03') then pg_catalog.format(' (SQLSTATE %s)', '57P03') end),
          hint = 'Nothing has committed. See: meridian status';
      end if;
      obstacle := null;
    end if;
  end if;
  if current_setting('meridian.tentative', true) <> '' then obstacle := meridian.mixed_obstacle(relation); end if;
  if obstacle is not null then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: this transaction writes global rows of %s and rows of a tenant that is not at the home', relation), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: cannot-be-mixed.',
      hint = obstacle || ' Or: Write them in two transactions, or move the tenant to the home.', table = relation::text;
  end if;
  if not is_first then return false; end if;
  if current_setting('meridian.watched', true) = 'on' then
    raise info using errcode = 'MD002', message = 'meridian: this transaction writes global rows',
      table = current_setting('meridian.global');
  end if;
  return true;
end $$;

CREATE FUNCTION meridian.admit_integer(tenant integer) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return meridian.admit(tenant);
end $$;

CREATE FUNCTION meridian.admit_replica(tenant text) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  scheduled tid;
  is_first boolean;
  checks_commit boolean := true;
begin
  if (current_setting('meridian.subscriber', true) <> '') is not true then
    perform set_config('meridian.subscriber', (count(*) > 0)::text, false) from pg_catalog.pg_stat_subscription where pid = pg_backend_pid();
  end if;
  if current_setting('meridian.subscriber') = 'true' then
    perform meridian.refuse_origin();
    -- From PostgreSQL 16 on, an apply worker may be unable to defer a trigger. It gets here only if no standby could take over.
    checks_commit := not current_setting('server_version_num')::integer >= 160000;
  elsif lower(current_setting('meridian.ddl', true)) in ('on', 'true', '1') or current_setting('meridian.migrating', true) = 'on' then
    perform set_config('meridian.accepted', '=' || tenant, true);
    return;
  elsif current_user = (select pg_get_userbyid(relowner) from pg_catalog.pg_class where oid = 'meridian.installation'::regclass) then
    return;
  end if;
  perform meridian.note_replica_write(0);
  is_first := meridian.admit(tenant::bigint);
  if is_first and checks_commit then
    insert into meridian.replica_write default values returning ctid into scheduled;
    delete from meridian.replica_write where ctid = scheduled;
  end if;
  perform set_config('meridian.accepted', '=' || tenant, true);
end $$;

CREATE FUNCTION meridian.admit_row(relation oid, tenant anyelement) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  if tenant is null then return meridian.admit_global(relation); end if;
  return meridian.admit(tenant::bigint);
end $$;

CREATE FUNCTION meridian.after_hole() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  insert into meridian.proof (id, has_hole) values (old.term, true) on conflict (id) do update set has_hole = true;
  perform meridian.end_stream(old.term);
  return null;
end $$;

CREATE FUNCTION meridian.announce(publication text, before text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  execute format('alter publication %I set (publish = ''insert, update, delete'', publish_via_partition_root = true)', publication);
  insert into meridian.stamp values (publication, meridian.stamp_of(publication), '') on conflict (name) do update
    set own = excluded.own, other = case when stamp.own = before then stamp.other else coalesce(before, excluded.own) end;
end $$;

CREATE FUNCTION meridian.application_path() RETURNS text
    LANGUAGE sql STABLE
    AS $_$
  with listed as (select relowner, relnamespace from meridian.listed_table join pg_class c on c.oid = relation
                  where relnamespace <> 'meridian'::regnamespace)
  select concat_ws(', ', 'pg_catalog', string_agg(path, ', ' order by rank, path), 'pg_temp') from (
    select replace(substr(entry, length('search_path=') + 1), '"$user"', 'pg_catalog'), 2 * (setrole = 0)::integer + (setdatabase = 0)::integer
      from pg_db_role_setting, unnest(setconfig) entry
      where starts_with(entry, 'search_path=') and entry <> 'search_path=' and (setrole = 0 or setrole in (select relowner from listed))
        and setdatabase in (0, (select oid from pg_database where datname = current_database()))
    union select 'public', 4
    union select relnamespace::regnamespace::text, 5 from listed
    union select extnamespace::regnamespace::text, 6 from pg_extension) paths (path, rank) $_$;

CREATE FUNCTION meridian.apply_changes(changes jsonb, is_backwards boolean) RETURNS void
    LANGUAGE plpgsql
    AS $_$
declare
  former_role text := current_setting('session_replication_role');
  has_rows boolean := jsonb_path_exists(changes, '$[*] ? (@.schema != "meridian" || @.table != "claim")');
  c record;
  target record;
  list record;
begin
  -- A change of this setting discards all plans of the session. Claims have no ordinary triggers, and so do not need it.
  if has_rows then set local session_replication_role = replica; end if;
  for c in select format('%I.%I', change ->> 'schema', change ->> 'table')::regclass as root, change -> 'writers' as writers,
        nullif(change -> case when is_backwards then 'new' else 'old' end, 'null') as was,
        nullif(change -> case when is_backwards then 'old' else 'new' end, 'null') as becomes
      from jsonb_array_elements(changes) with ordinality e (change, n) order by case when is_backwards then -n else n end loop
    if c.root = 'meridian.claim'::regclass then
      if c.writers is not null then perform meridian.merge_claim(c.was, c.becomes, c.writers);
      elsif c.was is null then perform meridian.insert_claim(c.becomes);
      else perform meridian.replace_claim(c.was, c.becomes); end if;
      continue;
    end if;
    select string_agg(quote_ident(key), ', ') as columns, string_agg(quote_nullable(value), ', ') as constants into list
      from jsonb_each_text(c.becomes) where c.becomes -> key is distinct from c.was -> key
        and not exists (select from pg_attribute where attrelid = c.root and attname = key::name and attgenerated <> '');
    if c.was is null then
      execute format('insert into %s (%s) overriding system value values (%s)', c.root, list.columns, list.constants);
      continue;
    end if;
    execute format('select tableoid as part, ctid as place from %s r where %s and %s = $1 limit 1 for no key update',
      c.root, coalesce(meridian.key_condition(c.root, c.was), 'true'), meridian.image_sql(c.root, 'r')) into target using c.was;
    if target.place is null then perform meridian.raise_conflict(format('a global row of %s', c.root)); end if;
    continue when c.becomes is not null and list.columns is null;
    execute case when c.becomes is null then format('delete from %s', c.root)
      else format('update %s set (%s) = row(%s)', c.root, list.columns, list.constants) end
      || ' where tableoid = $1 and ctid = $2' using target.part, target.place;
  end loop;
  if has_rows then execute format('set local session_replication_role = %L', former_role); end if;
end $_$;


SET default_tablespace = '';

SET default_table_access_method = heap;

CREATE TABLE meridian.mark (
    shard text NOT NULL,
    term text NOT NULL,
    generation bigint NOT NULL,
    epoch bigint NOT NULL,
    n bigint NOT NULL,
    wall_ms bigint NOT NULL,
    barrier text,
    ended boolean DEFAULT false NOT NULL,
    tables text NOT NULL,
    columns text NOT NULL,
    synchronous text,
    timeline text,
    level integer DEFAULT 0 NOT NULL,
    freezes integer DEFAULT 0 NOT NULL,
    frozen_at text,
    boot text DEFAULT ''::text NOT NULL,
    prior_boot text DEFAULT ''::text NOT NULL,
    lsn numeric DEFAULT 0 NOT NULL,
    handover jsonb
)
WITH (fillfactor='10');

CREATE FUNCTION meridian.apply_news(stream jsonb, m meridian.mark, news jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  own text := stream ->> 'name';
  kind text := news ->> 'kind';
  self text := (select node from meridian.agent);
  next bigint := meridian.next_version();
  is_sound boolean := meridian.is_sound(own, m.tables);
  -- A copy may begin to follow a stream that lacks a new table, if it lacks that too.
  is_open boolean := meridian.is_sound(own, stream ->> 'tables');
  is_compared boolean := exists (select from meridian.proof where id = m.term and split_part(compared, ' ', 2) = pg_backend_pid()::text);
  handed text;
  is_overtaken boolean := false;
  item jsonb;
  part record;
  had jsonb;
  copy jsonb;
begin
  if kind = 'handover' and is_sound and meridian.is_sound(m.handover ->> 'stream', m.tables) then
    -- The temporary stream must have stopped at this very mark. Later marks name the handover too, and after a restore one
    -- of them can be the first that it receives.
    select subname into handed from meridian.mark join pg_catalog.pg_subscription on subname = handover ->> 'stream'
      where handover = m.handover and n = m.n and term = split_part(subname, '_', 2) and not subenabled
        and subdbid = (select oid from pg_catalog.pg_database where datname = current_database());
  end if;
  for item in select jsonb_array_elements(news -> 'items') loop
    for part in select * from meridian.copies_in(decode(item ->> 'start', 'hex'), decode(item ->> 'end', 'hex')) loop
      had := part.document;
      copy := (item -> 'copy') || jsonb_strip_nulls(jsonb_build_object('tables', stream -> 'tables', 'unproven', had -> 'unproven'));
      if kind = 'leave' then
        continue when not item -> 'to' ? self or had ->> 'stream' is distinct from own;
        copy := jsonb_set(had - 'stream' - 'source', '{position}', (had -> 'position') ||
          jsonb_build_object('n', m.n, 'wallMs', m.wall_ms, 'boot', m.boot, 'lsn', m.lsn, 'doubted', true));
      elsif kind = 'handover' then
        continue when (had ->> 'stream' = handed and had #> '{position,term}' = copy #> '{position,term}') is not true;
        copy := '{"unproven": {}}' || copy;
      elsif had ->> 'stream' is distinct from own then
        is_overtaken := is_overtaken or (had ->> 'state' in ('leading', 'retired') and not copy -> 'position' ? 'barrier'
          and (had #>> '{position,generation}')::bigint > (copy #>> '{position,generation}')::bigint);
        continue when not (is_open and item -> 'to' ? self and meridian.continues(had, item) and had -> 'tables' = stream -> 'tables');
        -- Nothing has compared the rows with which a takeover begins.
        if not item -> 'from' ? 'barrier' then copy := '{"unproven": {}}' || copy; end if;
      elsif copy -> 'position' ? 'barrier' and not is_compared then
        copy := '{"unproven": {}}' || copy;
      end if;
      if kind = 'leave' or copy -> 'position' ? 'barrier' then
        copy := jsonb_set(copy || '{"state": "sealed"}', '{position}', (copy -> 'position') || case
          when copy -> 'unproven' ? 'difference' then '{"doubted": true, "differs": true}'
          when not is_sound then '{"doubted": true}' else '{}' end::jsonb);
      else
        copy := copy || jsonb_build_object('state', 'following', 'stream', own, 'source', stream -> 'source');
      end if;
      perform meridian.put_copy(part.start_key, part.end_key, copy, next);
    end loop;
  end loop;
  -- The sender still writes keys that this database has taken over. Going on would confirm its synchronous commits, so
  -- stop.
  if is_overtaken then perform meridian.end_stream(m.term); end if;
  -- A barrier is on disk before anybody sees it.
  perform meridian.durable(), pg_notify('meridian_copies', '');
end $$;

CREATE FUNCTION meridian.ask_agent(question text, OUT ticket integer, OUT answer jsonb) RETURNS record
    LANGUAGE plpgsql
    AS $$
declare
  end_ms bigint := meridian.now_ms() + 30000;
  agent integer;
  packet record;
  received bytea;
begin
  while meridian.now_ms() < end_ms loop
    begin
      ticket := nextval('meridian.check_tickets');
      perform pg_advisory_xact_lock(1296388721, ticket);
      agent := (select min(pid) from pg_locks where locktype = 'advisory' and classid = 1296388678 and granted
      and database = (select oid from pg_database where datname = current_database()));
      received := '';
      -- A successor that has got only the last packets would misread them.
      if meridian.send_packets(ticket, false, question) and agent is not distinct from (select min(pid) from pg_locks where locktype = 'advisory' and classid = 1296388678 and granted
      and database = (select oid from pg_database where datname = current_database())) then
        loop
          select * into packet from meridian.take_packet(ticket, 250);
          received := received || coalesce(packet.data, '');
          if packet.is_last then
            answer := convert_from(received, 'UTF8');
            return;
          end if;
          exit when packet.data is null and (meridian.now_ms() >= end_ms or agent is distinct from (select min(pid) from pg_locks where locktype = 'advisory' and classid = 1296388678 and granted
      and database = (select oid from pg_database where datname = current_database())));
        end loop;
      end if;
      -- The rollback releases the ticket, which tells the agent that nobody waits for this answer.
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
  end loop;
end $$;

CREATE FUNCTION meridian.ask_for_parent(root regclass, key_name name, key jsonb) RETURNS text
    LANGUAGE plpgsql
    AS $$
declare
  ticket integer := nextval('meridian.check_tickets');
  packet record;
  received bytea := '';
  answer jsonb;
begin
  perform pg_advisory_xact_lock(1296388721, ticket);
  if meridian.send_packets(ticket, false, 'parent ' || jsonb_build_object('table', root::text, 'name', key_name, 'key', key)::text) then
    loop
      select * into packet from meridian.take_packet(ticket, 30000);
      received := received || packet.data;
      exit when packet.is_last is not false;
    end loop;
    answer := convert_from(received, 'UTF8')::jsonb;
  end if;
  if answer is null or answer ? 'reason' then
    -- The row may be one of a restricted tenant.
    perform meridian.hush();
    raise exception using errcode = case when meridian.would_be_caught('57P03') then 'P0004' else '57P03' end,
      message = pg_catalog.concat(format('meridian: the row to which %s refers by %I may be in another region, but %s', root, key_name,
        coalesce(answer ->> 'reason', 'the agent of this database has not looked for it in time')), case when meridian.would_be_caught('57P03') then pg_catalog.format(' (SQLSTATE %s)', '57P03') end), constraint = key_name, hint = 'Run the transaction again later. See: meridian status';
  end if;
  return answer ->> 'tenant';
end $$;

CREATE FUNCTION meridian.ask_readers() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
declare
  sent tid;
begin
  perform meridian.durable(), set_config('meridian.asked', pg_current_wal_insert_lsn()::text, false);
  insert into meridian.signal values ('{}', null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

CREATE FUNCTION meridian.ask_receipt(OUT node text, OUT lsn numeric) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
declare
  sent tid;
begin
  select agent.node, pg_current_wal_insert_lsn() - '0/0' into node, lsn from meridian.agent, meridian.durable();
  insert into meridian.signal values ('{}', jsonb_build_object('receipt', lsn)) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

CREATE FUNCTION meridian.assert_filters(seen bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  if exists (select from meridian.filter where narrowed > seen) then
    raise exception using errcode = 'MD001', message = 'meridian: a filter has changed since it was read';
  end if;
end $$;

CREATE FUNCTION meridian.assert_guarded() RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'on'
    SET jit TO 'off'
    AS $$
declare
  what text := (select min(case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('has lost the triggers that keep out the rows of former owners. Streams to this database stand still until the agent has restored them', c.oid::regclass)) from (
  with recursive part (root, oid) as (
    select relation, relation::oid from meridian.listed_table where tenant_column is not null
    union all select root, inhrelid from part join pg_inherits on inhparent = part.oid join pg_class on pg_class.oid = inhrelid and relispartition
  ) table part) part join meridian.listed_table t on t.relation = part.root left join pg_class c on c.oid = part.oid where c.oid is not null and (select count(*) from pg_trigger
      where tgrelid = c.oid and tgname = any('{meridian_guard_write,meridian_guard_delete}') and tgenabled in ('R', 'A')) < 2);
begin
  if what is not null then raise exception 'meridian: %', what; end if;
end $$;

CREATE TABLE meridian.claimed_index (
    name text NOT NULL COLLATE pg_catalog."C",
    relation regclass NOT NULL,
    index regclass NOT NULL,
    definition text NOT NULL,
    value_sql text NOT NULL,
    holders_sql text NOT NULL,
    since xid8 DEFAULT pg_current_xact_id() NOT NULL,
    is_filled boolean DEFAULT false NOT NULL
);

CREATE FUNCTION meridian.assign_claim(i meridian.claimed_index, hashed uuid, writer bigint, is_held boolean, holder bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  is_tentative boolean := (current_setting('meridian.tentative', true) <> '') is true;
  -- This is read only once. If the home has just moved, the fence refuses the claim, or the agent refuses the commit.
  is_home boolean := not is_tentative and meridian.claims_for(null);
  can_claim boolean;
begin
  -- The home tries the cascade of a deleted global row on other regions' tenants too, and rolls that back. A closed shard
  -- does not count as another region's, because it may open again before the commit.
  if not ((strpos(current_setting('meridian.gates', true), concat('/', writer, ';')) > 0) is true or meridian.owns(writer) or writer is null and is_tentative) then return; end if;
  can_claim := is_home or meridian.can_claim(writer);
  if can_claim and hashed is not null then
    if meridian.change_claim(is_home, i.name, hashed, is_held, holder, writer) then return; end if;
    if is_held then perform meridian.refuse_claimed(i.name, hashed); end if;
  elsif can_claim and is_held and i.is_filled then
    perform meridian.refuse_for_now('CLAIMS_IN_DOUBT', 'This database has not received the claims of unique values from the home.');
  else
    perform meridian.refuse_claimed(i.name, hashed) from meridian.claim
      where is_held and index_name = i.name and hash = hashed and not meridian.claims_for(tenant);
  end if;
  -- The value has no claim, or the claim that is to be deleted is still on its way from the home.
  perform meridian.note_unclaimed(i.relation);
end $$;

CREATE FUNCTION meridian.at_burial() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "IntervalStyle" TO 'postgres'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    SET "DateStyle" TO 'ISO, MDY'
    SET lc_monetary TO 'C'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
declare
  all_graves jsonb;
begin
  if not exists (select from meridian.burial where ctid = new.ctid) then return null; end if;
  with taken as (delete from meridian.burial returning graves)
  select jsonb_agg(grave) into all_graves from taken, jsonb_array_elements(graves) grave;
  perform meridian.check_at_owners(all_graves);
  perform meridian.try_cascade(all_graves);
  -- The trial may have taken long, so check the write lease again.
  if current_setting('meridian.gates', true) <> '' then perform meridian.check_gates(); end if;
  return null;
end $$;

CREATE FUNCTION meridian.at_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare
  target regclass := to_regclass(new.news ->> 'table');
  before bigint := nullif(current_setting('meridian.inserted', true), '');
  inserted bigint;
begin
  if not meridian.skips(new.news ->> 'was') or meridian.skips(new.news ->> 'becomes') then return null; end if;
  select sum(pg_stat_get_xact_tuples_inserted(part)) into inserted from (select target union select relid from pg_partition_tree(target)) parts (part);
  perform set_config('meridian.inserted', case new.news ->> 'change' when 'before' then concat(inserted) else '' end, true);
  if new.news ->> 'change' = 'after' and (inserted > before) is not true then
    perform meridian.give_up_tenant(meridian.own_stream(), new.news ->> 'becomes');
  end if;
  return null;
end $$;

CREATE FUNCTION meridian.at_commit() RETURNS trigger
    LANGUAGE plpgsql STABLE
    AS $$
declare
  held text := current_setting('meridian.gates');
begin
  if has_function_privilege(session_user, 'pg_catalog.pg_replication_origin_session_setup'::regproc, 'execute') then
    if has_function_privilege('pg_catalog.pg_replication_origin_session_is_setup'::regproc, 'execute') then
      if pg_replication_origin_session_is_setup() then perform meridian.refuse_origin(); end if;
    elsif meridian.has_origin_as_agent() then perform meridian.refuse_origin();
    end if;
  end if;
  if current_setting('meridian.relocated', true) <> '' then perform meridian.check_relocated(); end if;
  if current_query() <> all('{COMMIT,commit,COMMIT;,commit;,END,END;}'::text[]) then
    declare callers text; begin
      get diagnostics callers = pg_context;
      if statement_timestamp() <> transaction_timestamp() or strpos(rtrim(current_query(), E'; \n'), ';') + strpos(callers, E'\n') > 0 then
        perform meridian.check_late();
      end if;
    end;
  end if;
  if pg_sequence_last_value('meridian.calm') + nullif(split_part(held, '/', 3), '')::bigint * 100000000 > date_part('epoch', clock_timestamp()) * 1000 then return null; end if;
  if current_setting('meridian.migrating', true) = 'on' then
    perform meridian.note_row(tg_relid, old.ctid, new.ctid, case tg_op when 'INSERT' then new else old end);
    return null;
  end if;
  perform meridian.check_gates();
  return null;
end $$;

CREATE FUNCTION meridian.at_commit_turn() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  scheduled_at bigint := (select cmin::text from meridian.commit_turn where ctid = new.ctid);
  command bigint;
  place tid;
begin
  if scheduled_at is null or tg_relid <> 'meridian.commit_turn'::regclass then return null; end if;
  if pg_trigger_depth() > new.depth then
    -- This is no commit, but SET CONSTRAINTS ALL IMMEDIATE.
    set constraints meridian.at_commit_turn deferred;
    with done as (delete from meridian.commit_turn where ctid = new.ctid) insert into meridian.commit_turn values (null);
    return null;
  end if;
  with done as (delete from meridian.commit_turn where ctid = new.ctid)
    insert into meridian.commit_turn values (pg_trigger_depth()) returning cmin::text, ctid into command, place;
  if new.depth is null or command > scheduled_at + 1 then return null; end if;
  delete from meridian.commit_turn where ctid = place;
  perform meridian.commit_mixed();
  if current_setting('meridian.gates', true) <> '' then perform meridian.check_gates(); end if;
  return null;
end $$;

CREATE FUNCTION meridian.at_freeze() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare
  own integer := (select freezes from meridian.schema);
begin
  if new.freezes > own then
    -- This waits for a change that is about to commit.
    select freezes into own from meridian.schema for share;
  end if;
  if new.freezes = own or (new.freezes < own and new.barrier = old.barrier) then return new; end if;
  raise exception 'meridian: the stream waits until its owner and this database have the same schema';
end $$;

CREATE FUNCTION meridian.at_global_commit() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare
  held text collate "C" := current_setting('meridian.gates', true);
begin
  if current_setting('meridian.migrating', true) = 'on' then
    perform meridian.note_row(tg_relid, old.ctid, new.ctid, case tg_op when 'INSERT' then new else old end);
    return null;
  end if;
  if current_query() <> all('{COMMIT,commit,COMMIT;,commit;,END,END;}'::text[]) then
    declare callers text; begin
      get diagnostics callers = pg_context;
      if statement_timestamp() <> transaction_timestamp() or strpos(rtrim(current_query(), E'; \n'), ';') + strpos(callers, E'\n') > 0 then
        perform meridian.check_late();
      end if;
    end;
  end if;
  if has_function_privilege(session_user, 'pg_catalog.pg_replication_origin_session_setup'::regproc, 'execute') then
    if has_function_privilege('pg_catalog.pg_replication_origin_session_is_setup'::regproc, 'execute') then
      if pg_replication_origin_session_is_setup() then perform meridian.refuse_origin(); end if;
    elsif meridian.has_origin_as_agent() then perform meridian.refuse_origin();
    end if;
  end if;
  -- One gate is for the global rows, so a second means that a tenant was written too. The lease is checked last.
  if current_setting('meridian.globals', true) <> '' and held like '%; %' and (current_setting('meridian.tentative', true) <> '') is not true then
    insert into meridian.mixed_write values (pg_current_xact_id(), meridian.now_ms(), held, current_setting('meridian.globals'),
      coalesce(current_setting('meridian.cascaded', true), ''));
  end if;
  if true and current_setting('meridian.visitor', true) <> '' then perform meridian.check_visit(); end if;
  if current_setting('meridian.relocated', true) <> '' then perform meridian.check_relocated(); end if;
  if pg_sequence_last_value('meridian.calm') + nullif(split_part(held, '/', 3), '')::bigint * 100000000 > date_part('epoch', clock_timestamp()) * 1000 then return null; end if;
  perform meridian.check_gates();
  return null;
end $$;

CREATE FUNCTION meridian.at_handover() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  if meridian.own_stream() = new.handover ->> 'stream' then perform meridian.end_stream(new.term); end if;
  return new;
end $$;

CREATE FUNCTION meridian.at_ids() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  insert into meridian.drawn select document ->> 'source', (new.news ->> 'n')::bigint, (new.news ->> 'freezes')::integer, new.news -> 'ids'
    from meridian.stream where name = meridian.own_stream() and document ->> 'kind' = 'steady' and new.news -> 'ids' <> 'null'
    on conflict (source) do update set (n, freezes, ids) = (excluded.n, excluded.freezes, excluded.ids);
  return null;
end $$;

CREATE FUNCTION meridian.at_late_check() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  held text collate "C" := current_setting('meridian.gates', true);
begin
  if new.depth is distinct from pg_trigger_depth() then
    perform meridian.schedule_check(case when new.depth is null then pg_trigger_depth() end);
    return null;
  end if;
  if has_function_privilege(session_user, 'pg_catalog.pg_replication_origin_session_setup'::regproc, 'execute') then
    if has_function_privilege('pg_catalog.pg_replication_origin_session_is_setup'::regproc, 'execute') then
      if pg_replication_origin_session_is_setup() then perform meridian.refuse_origin(); end if;
    elsif meridian.has_origin_as_agent() then perform meridian.refuse_origin();
    end if;
  end if;
  -- One gate is for the global rows, so a second means that a tenant was written too. The lease is checked last.
  if current_setting('meridian.globals', true) <> '' and held like '%; %' and (current_setting('meridian.tentative', true) <> '') is not true then
    insert into meridian.mixed_write values (pg_current_xact_id(), meridian.now_ms(), held, current_setting('meridian.globals'),
      coalesce(current_setting('meridian.cascaded', true), ''));
  end if;
  if current_setting('meridian.globals', true) <> '' and current_setting('meridian.visitor', true) <> '' then perform meridian.check_visit(); end if;
  if current_setting('meridian.relocated', true) <> '' then perform meridian.check_relocated(); end if;
  if pg_sequence_last_value('meridian.calm') + nullif(split_part(held, '/', 3), '')::bigint * 100000000 > date_part('epoch', clock_timestamp()) * 1000 then return null; end if;
  perform meridian.check_gates();
  return null;
end $$;

CREATE FUNCTION meridian.at_mixed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare
  own text := meridian.own_stream();
  noted tid;
begin
  if own = '-' then return null; end if;
  if (current_setting('meridian.restart', true) in ('noted', 'marked')) is not true then perform meridian.note_restart(own); end if;
  insert into meridian.applied_mixed values ((new.news ->> 'mixed')::uuid, new.news ->> 'xid') returning ctid into noted;
  delete from meridian.applied_mixed where ctid = noted;
  -- If this database is the origin, its foreign keys and readers see the global rows from this commit on.
  delete from meridian.due_reference where request = (new.news ->> 'mixed')::uuid;
  -- After a takeover, the former home's stream brings this news without the rows.
  perform meridian.end_hold((new.news ->> 'mixed')::uuid) from meridian.copy where start_key = '' and stream = own;
  return null;
end $$;

CREATE FUNCTION meridian.at_signal() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  own text := meridian.own_stream();
  stream jsonb := (select document from meridian.stream where name = own);
  m meridian.mark := jsonb_populate_record(null::meridian.mark, new.mark);
  has_news boolean := new.news is not null and stream ->> 'kind' = 'steady';
  is_next boolean;
  global_stream text := new.mark ->> 'global_stream';
begin
  if stream is null then return null; end if;
  if not new.mark ? 'n' then if (current_setting('meridian.restart', true) in ('noted', 'marked')) is not true then perform meridian.note_restart(own); end if; end if;
  if new.news ? 'receipt' then
    insert into meridian.proof as p (id, receipt) values (split_part(own, '_', 2), (new.news ->> 'receipt')::numeric)
      on conflict (id) do update set receipt = greatest(p.receipt, excluded.receipt);
    return null;
  end if;
  -- An empty mark, as from ask_readers, requests a flush. Only a transaction that writes WAL flushes, so lock a row.
  if new.mark = '{}' then
    perform meridian.durable() from meridian.stream where name = own for key share skip locked;
    return null;
  end if;
  m.term := split_part(own, '_', 2);
  if has_news then perform meridian.await_news(own, m, new.news); end if;
  if exists (select from meridian.mark where shard = '' and term = m.term) then
    update meridian.mark set (n, wall_ms, boot, prior_boot, lsn, barrier, tables, columns, synchronous, level, freezes, frozen_at, handover) = (select n, wall_ms, boot, prior_boot, lsn, barrier, tables, columns, synchronous, level, freezes, frozen_at, handover from (select (m).*) given) where shard = '' and term = m.term;
  else
    insert into meridian.mark select (m).*;
  end if;
  -- If the stream has skipped a mark, the trigger after_hole has cancelled the update, and the news must not be applied.
  is_next := found;
  has_news := is_next and has_news;
  if is_next then
    if current_setting('meridian.restart', true) is distinct from 'marked' then
      delete from meridian.worker_restart r where r.stream = own;
      perform set_config('meridian.restart', 'marked', false);
    end if;
  else
    if (current_setting('meridian.restart', true) in ('noted', 'marked')) is not true then perform meridian.note_restart(own); end if;
  end if;
  if is_next and stream ->> 'kind' = 'steady' and new.mark -> 'echoes' <> 'null' then
    insert into meridian.echo select stream ->> 'source', (new.mark -> 'echoes' ->> node)::bigint from meridian.agent
      on conflict (source) do update set wall_ms = excluded.wall_ms;
  end if;
  if stream ->> 'kind' = 'steady' and global_stream is distinct from (select subscription from meridian.reader where node = stream ->> 'source') then
    delete from meridian.reader where node = stream ->> 'source';
    insert into meridian.reader select stream ->> 'source', global_stream where global_stream is not null;
  end if;
  if stream ->> 'kind' = 'steady' then perform meridian.note_closed(stream ->> 'source', new.mark ->> 'closed'); end if;
  if new.mark ? 'doubt' then perform meridian.doubt(own, new.mark -> 'doubt'); end if;
  if has_news then perform meridian.apply_news(stream, m, new.news); end if;
  if m.barrier is not null then perform meridian.durable(); end if;
  return null;
end $$;

CREATE FUNCTION meridian.await_deleter(its_ticket integer, wait_ms integer) RETURNS text
    LANGUAGE plpgsql
    AS $$
declare
  end_ms bigint := meridian.now_ms() + wait_ms;
begin
  while not pg_try_advisory_xact_lock_shared(1296388721, its_ticket) loop
    if meridian.now_ms() >= end_ms then return 'running'; end if;
    perform pg_sleep(0.002);
  end loop;
  return case when exists (select from meridian.checked_delete where ticket = its_ticket) then 'committed' else 'aborted' end;
end $$;

CREATE FUNCTION meridian.await_mixed(request uuid) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  end_ms bigint := meridian.now_ms() + 1000;
  due_ms bigint;
  result text;
begin
  loop
    select outcome, at_ms + 2 * coalesce(pg_sequence_last_value('meridian.mixed_trip_ms'), 0) into result, due_ms from meridian.mixed_request where id = request;
    if result is not null or meridian.now_ms() > end_ms then return result; end if;
    perform pg_sleep(greatest(least(due_ms, end_ms) - meridian.now_ms(), 2,
      least((meridian.now_ms() - least(due_ms, end_ms)) / 4, 20)) / 1000::float8);
  end loop;
end $$;

CREATE FUNCTION meridian.await_news(own text, m meridian.mark, news jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  begun bigint := meridian.now_ms();
  temporary text := m.handover ->> 'stream';
  item jsonb;
  what text;
begin
  while news ->> 'kind' = 'handover' and meridian.now_ms() < begun + 2000
      and exists (select from pg_catalog.pg_subscription join meridian.stream on name = subname where name = temporary and subenabled) loop
    perform pg_sleep(0.002);
  end loop;
  for item in select value from jsonb_array_elements(news -> 'items')
      where value ? 'from' and value -> 'to' ? (select node from meridian.agent) loop
    loop
      what := meridian.awaited(own, item);
      exit when what is null or (what = 'stream' and meridian.now_ms() >= begun + 2000);
      if meridian.now_ms() >= begun + 20000 then
        raise exception 'meridian: the stream waits until the agent of this database has listed its lost transactions';
      end if;
      perform pg_sleep(case what when 'list' then 0.05 else 0.002 end);
    end loop;
  end loop;
end $$;

CREATE FUNCTION meridian.await_readers(node text DEFAULT ''::text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
declare
  begun_ms bigint := meridian.now_ms();
  waited_ms bigint;
  asked pg_lsn := current_setting('meridian.asked');
  self text := (select agent.node from meridian.agent);
  is_named boolean := node <> '';
  is_exact boolean;
  copy jsonb;
  list meridian.reader_list;
  nodes text[];
  -- The last position of this database as the writer of the global rows.
  own jsonb;
  behind record;
  is_waiting boolean;
  is_late boolean;
  is_near_behind boolean;
begin
  loop
    select false, false, false, meridian.now_ms() - begun_ms, (select document from meridian.copy where start_key = '') into is_waiting, is_late, is_near_behind, waited_ms, copy;
    select * into list from meridian.reader_list;
    is_exact := found and not is_named and not exists (select from meridian.forced where ended_ms is null and until_ms > meridian.now_ms());
    own := case when copy #>> '{position,node}' = self then copy -> 'position' else copy -> 'history' -> self end;
    if is_named then
      -- A database that copies nothing from this one cannot be behind.
      nodes := array(select distinct reader from meridian.filter where reader = await_readers.node);
    elsif is_exact and list.ownership = concat(own ->> 'term', ' ', meridian.timeline()) then
      nodes := list.awaited;
    else
      -- The keys are matched as text, because the operators of json refuse a zero byte.
      nodes := array(select distinct reader from meridian.filter where keys::text ^@ '[{"start":""');
      -- A new home knows whom to wait for once its agent has written the list again.
      is_waiting := is_exact and nodes <> '{}';
    end if;
    for behind in select * from meridian.lacking_readers(nodes, asked) loop
      if not is_named and behind.reader = current_setting('meridian.near_reader', true)
          and behind.is_steady and behind.is_active and behind.has_marks then
        is_near_behind := true;
      elsif is_exact or waited_ms < (case
          when behind.is_active and (behind.has_marks or is_named) or is_named and copy ->> 'state' is distinct from 'leading' then 3000
          -- A reader that changes its stream, as after a move of the home, names the new one in its next mark.
          when is_named or behind.is_active or behind.has_marks then 1500 else 0 end) then
        is_waiting := true;
      else
        is_late := true;
        if is_named and copy ->> 'state' = 'leading' and behind.has_marks and behind.is_steady is not true then
          perform set_config('meridian.reader_is_copying', 'on', true);
        end if;
      end if;
    end loop;
    -- A reader that has taken over confirms rows without applying them. So the lease must outlast the confirmation, unless
    -- this database has handed the rows over at a barrier.
    if is_exact and nodes <> '{}' and (own ? 'barrier' or (select case when id is null then meridian.now_ms() + 2000
    when state <> 'closed' then meridian.lease_end(lease) end from meridian.shard where start_key = '') > meridian.now_ms()) is not true then
      if copy ->> 'state' is distinct from 'leading' then return null; end if;
      is_waiting := true;
    end if;
    exit when not is_waiting;
    if is_exact and waited_ms >= 30000 then
      if current_setting('transaction_read_only') = 'off' then perform setval('meridian.unconfirmed_lsn', (asked - '0/0')::bigint); end if;
      return null;
    elsif is_exact and waited_ms >= 200 and current_setting('transaction_read_only') = 'off' then
      perform setval('meridian.awaited_lsn', greatest(pg_sequence_last_value('meridian.awaited_lsn'), (least(asked, pg_current_wal_insert_lsn()) - '0/0')::bigint));
    end if;
    perform pg_sleep(case when waited_ms < 1000 then 0.002 else 0.05 end);
  end loop;
  perform set_config('meridian.near_is_behind', is_near_behind::text, true);
  return not is_late;
end $$;

CREATE FUNCTION meridian.await_references() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $_$
declare
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  end_ms bigint := meridian.now_ms() + 3000;
  query text;
  tenant text;
  is_free boolean;
begin
  if tg_when <> 'AFTER' or current_setting('meridian.migrating', true) = 'on' or meridian.owns(null) then return null; end if;
  if current_setting('transaction_isolation') = 'read committed' then
    if not exists (select from meridian.due_reference) then return null; end if;
  end if;
  select format('select ($1).%I::text where %s', referenced.tenant_column,
      string_agg(format('($1).%1$I::text collate "C" is distinct from ($2).%1$I::text', attname), ' or ')) into query
    from pg_constraint fk
      join meridian.listed_table child on child.relation = conrelid and child.tenant_column = ''
        and contype = 'f' and conparentid = 0 and exists (select from pg_trigger where tgconstraint = fk.oid)
      join meridian.listed_table referenced on referenced.relation = coalesce(pg_partition_root(confrelid), confrelid)
        and referenced.tenant_column <> ''
      join pg_attribute on attrelid = confrelid and attnum = any(confkey)
    where referenced.relation = root group by referenced.tenant_column;
  if query is not null then execute query into tenant using old, new; end if;
  while tenant is not null loop
    begin
      insert into meridian.due_reference values (null, int8range(hashtext(tenant collate "C")::bigint * 2147483648, hashtext(tenant collate "C")::bigint * 2147483648 + 2147483648)) on conflict do nothing;
      is_free := found;
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
    exit when is_free;
    if meridian.now_ms() > end_ms then perform meridian.raise_conflict(format('global rows that refer to %s', root)); end if;
    perform pg_sleep(0.005);
  end loop;
  return null;
end $_$;

CREATE FUNCTION meridian.await_tables() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
declare
  begun bigint := meridian.now_ms();
begin
  while exists (
  select from meridian.filled_table, pg_catalog.pg_subscription s
  where subname = meridian.own_stream() and subdbid = (select oid from pg_catalog.pg_database where datname = current_database())
    and relation in (select relation from meridian.listed_table where tenant_column is not null)
    and relation not in (select srrelid from pg_catalog.pg_subscription_rel where srsubid = s.oid)) loop
    if meridian.now_ms() >= begun + 20000 then
      raise exception 'meridian: the stream waits until the agent of this database has given it the new tables';
    end if;
    perform pg_sleep(0.01);
  end loop;
  return new;
end $$;

CREATE FUNCTION meridian.await_vote(request uuid) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  due_ms bigint := meridian.now_ms() + coalesce(pg_sequence_last_value('meridian.mixed_trip_ms'), 0);
  end_ms bigint := meridian.now_ms() + 10000;
  votes bigint := -1;
  vote text;
  refusal jsonb;
begin
  while vote is null and meridian.now_ms() < end_ms loop
    perform pg_sleep(greatest(due_ms - meridian.now_ms(), 2,
      least((meridian.now_ms() - due_ms) / 4, 20)) / 1000::float8);
    continue when votes is not distinct from pg_sequence_last_value('meridian.mixed_votes');
    votes := pg_sequence_last_value('meridian.mixed_votes');
    select each into vote from unnest('{yes,retry,no}'::text[]) each where meridian.has_vote(request, each) limit 1;
  end loop;
  if vote = 'yes' then return; end if;
  select r.refusal into refusal from meridian.mixed_request r where id = request;
  if refusal ->> 'code' = '23505' then perform meridian.retry_duplicate(); end if;
  if refusal is not null then
    if refusal ?& '{reason, hint}' then
      raise exception using errcode = case when meridian.would_be_caught(refusal ->> 'code') then 'P0004' else refusal ->> 'code' end,
      message = pg_catalog.concat(refusal ->> 'message', case when meridian.would_be_caught(refusal ->> 'code') then pg_catalog.format(' (SQLSTATE %s)', refusal ->> 'code') end),
        detail = pg_catalog.format('Reason: %s.', refusal ->> 'reason'), hint = refusal ->> 'hint';
    end if;
    raise exception using errcode = refusal ->> 'code', message = refusal ->> 'message', schema = concat(refusal ->> 'schema'),
      hint = coalesce(refusal ->> 'hint', 'The home has refused the global rows of this transaction.'),
      table = concat(refusal ->> 'table'), constraint = concat(refusal ->> 'constraint');
  elsif vote = 'no' then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: the home has refused the global rows of this transaction', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: home-refused-mixed.',
      hint = 'Run it under READ COMMITTED to see the reason.';
  elsif vote = 'retry' then
    perform meridian.raise_conflict('global rows');
  end if;
  raise exception using errcode = '57P03', message = 'meridian: the home has not accepted the global rows of this transaction in time',
    hint = 'Nothing has committed. See: meridian status';
end $$;

CREATE FUNCTION meridian.awaited(own text, item jsonb) RETURNS text
    LANGUAGE plpgsql
    AS $$
declare
  base jsonb := item -> 'from';
begin
  return (select min(case
      when document ->> 'state' in ('leading', 'retired') then 'list'
      when not base ? 'barrier' then case when document ->> 'state' = 'following' and document -> 'source' = base -> 'node' then 'stream' end
      when document ->> 'state' in ('following', 'sealed') and exists (
        select from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        where s.name <> own and s.document ->> 'kind' = 'steady' and s.document -> 'source' = base -> 'node'
          and m.n < (base ->> 'n')::bigint and m.wall_ms > meridian.now_ms() - 5000) then 'stream' end)
    from meridian.copies_in(decode(item ->> 'start', 'hex'), decode(item ->> 'end', 'hex')) where (document #>> '{position,generation}')::bigint < (item -> 'copy' #>> '{position,generation}')::bigint and not meridian.continues(document, item));
end $$;

CREATE FUNCTION meridian.awaits_cascade(relation text, key jsonb) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  r record;
  is_waiting boolean;
begin
  for r in select * from meridian.references_to(jsonb_build_array(jsonb_build_object('relation', relation, 'key', key))) where action in ('c', 'n', 'd') loop
    execute format('select exists (select from %s c, %s where %s)', r.child, r.source, r.refers) into is_waiting using r.keys;
    if is_waiting then return true; end if;
  end loop;
  return false;
end $$;

CREATE FUNCTION meridian.begin_cascade() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "IntervalStyle" TO 'postgres'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    SET "DateStyle" TO 'ISO, MDY'
    SET lc_monetary TO 'C'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $_$
declare
  image jsonb;
  graves jsonb;
  sets_default boolean;
  has_period boolean;
  stand_in text := '-';
begin
  if current_setting('meridian.rows', true) = 'unfenced'
    or not exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(tg_relid), tg_relid)) then return null; end if;
  execute meridian.image_query(tg_relid) into image using old;
  select jsonb_agg(distinct jsonb_build_object('relation', relation, 'key', key)), bool_or(action = 'd'), bool_or(action = 'p')
    into graves, sets_default, has_period from meridian.referable_keys(tg_relid, image);
  if graves is null then return null; end if;
  if has_period then perform meridian.guard_period(tg_relid, old, old, true); end if;
  if not exists (select from meridian.listed_table where relation = 'meridian.tombstone'::regclass) then
    raise exception using errcode = case when meridian.would_be_caught('55000') then 'P0004' else '55000' end,
      message = pg_catalog.concat('meridian: this database had no global rows when it was installed', case when meridian.would_be_caught('55000') then pg_catalog.format(' (SQLSTATE %s)', '55000') end),
      hint = 'Run meridian postgres install again.';
  end if;
  insert into meridian.tombstone select * from jsonb_populate_recordset(null::meridian.tombstone, graves) on conflict do nothing;
  -- After SET DEFAULT, PostgreSQL wants no referring row left, unless the key exists again. try_cascade checks in its place.
  if sets_default then
    stand_in := meridian.unseen(format('insert into %s (%s) overriding system value select %2$s from (select ($1).*) r', tg_relid::regclass,
      (select string_agg(quote_ident(attname), ', ') from pg_attribute where attrelid = tg_relid and attnum > 0 and not attisdropped and attgenerated = '')), old);
  end if;
  perform meridian.mark_cascade(true);
  perform set_config('meridian.rows', concat('cascade ', pg_trigger_depth(), ' ', stand_in, ' ', current_setting('meridian.rows', true)), true);
  return null;
end $_$;

CREATE FUNCTION meridian.begin_holds(requests uuid[], may_wait boolean) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  begun meridian.mixed_hold;
begin
  if may_wait and not pg_try_advisory_xact_lock(1296388717, 0) then return false; end if;
  set local synchronous_commit = off;
  for begun in insert into meridian.mixed_hold select id, document ->> 'held' from meridian.mixed_request
      where id = any(requests) and outcome is null on conflict do nothing returning * loop
    perform pg_notify('meridian_read_lease', concat_ws(' ', 'hold', begun.request, begun.keys));
  end loop;
  return true;
end $$;

CREATE FUNCTION meridian.bound(end_key bytea) RETURNS bytea
    LANGUAGE sql IMMUTABLE
    RETURN COALESCE(NULLIF(end_key, '\x'::bytea), decode(repeat('ff'::text, 1025), 'hex'::text));

CREATE FUNCTION meridian.can_claim(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  written integer := coalesce(nullif(current_setting('meridian.claims', true), ''), '0');
begin
  if tenant is null then return true; end if;
  if written >= 2000 or (current_setting('meridian.relayed', true) = 'on') is not true or meridian.mixed_obstacle('meridian.claim') is not null then return false; end if;
  perform set_config('meridian.claims', (written + 1)::text, true);
  return (select commit_obstacle is null from meridian.claim_settings) and not exists (select from meridian.forced where ended_ms is null and until_ms > meridian.now_ms());
end $$;

CREATE FUNCTION meridian.cascade(graves jsonb, tenant bigint) RETURNS void
    LANGUAGE plpgsql
    AS $_$
declare
  r record;
  setters jsonb := (select jsonb_agg(jsonb_build_object('name', f.name, 'child', f.child, 'resets', f.resets,
    'refers', format('exists (select from %s where %s)', f.source, f.condition))) from meridian.references_to(graves) f where action in ('n', 'd'));
  other record;
  condition text;
  resets jsonb;
  is_shared boolean;
  is_left boolean;
begin
  perform set_config(name, tenant::text, true) from (select name from meridian.tenant_setting union select 'meridian.key') names;
  for r in select * from meridian.references_to(graves) where action in ('c', 'n', 'd') loop
    continue when tenant is not null and r.tenant_column is null;
    condition := r.condition || case when r.tenant_column is null then ''
      when tenant is null then format(' and c.%I is null', r.tenant_column)
      else format(' and c.%I::bigint operator(pg_catalog.=) $2', r.tenant_column) end;
    -- The second update of a row would check all its foreign keys, and fail at one whose action is still due.
    resets := r.resets;
    for other in select * from jsonb_to_recordset(setters) f (name name, child text, resets jsonb, refers text)
        where r.action <> 'c' and f.child = r.child and f.name <> r.name loop
      execute format('select exists (select from %s c, %s where %s and %s)', r.child, r.source, condition, other.refers)
        into is_shared using r.keys, tenant;
      continue when not is_shared;
      resets := (select jsonb_object_agg(key, format('case when %s then %s else c.%I end', other.refers, value, key))
        from jsonb_each_text(other.resets)) || resets;
    end loop;
    perform meridian.write_as_application(case r.action
      when 'c' then format('delete from %s c using %s where %s', r.child, r.source, condition)
      else format('update %s c set %s from %s where %s', r.child,
        (select string_agg(format('%I = %s', key, value), ', ') from jsonb_each_text(resets)), r.source, condition) end, r.keys, tenant);
    execute format('select exists (select from %s c, %s where %s)', r.child, r.source, condition) into is_left using r.keys, tenant;
    if is_left and r.action = 'd' then
      raise exception using errcode = '23503', constraint = r.name,
        message = format('meridian: the default of the foreign key %I is the row that is deleted', r.name);
    elsif is_left then
      -- A trigger or rule has kept the rows. If this committed, each sweep would repeat its effects.
      raise exception using errcode = 'MD011', constraint = r.name,
        message = format('a trigger or rule keeps the rows of %s', regexp_replace(r.child, '^only ', ''));
    end if;
  end loop;
end $_$;

CREATE FUNCTION meridian.catalog_digest() RETURNS bigint
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'on'
    SET jit TO 'off'
    SET synchronize_seqscans TO 'off'
    AS $$
begin
  return hash_array_extended(array(select xmin from pg_class where oid > 16383 and relkind in ('r', 'p', 'f') and relpersistence <> 't'
          union all select xmin from pg_attribute where attnum > 0 and attrelid in (select relation::oid from meridian.listed_table)
          union all select xmin from pg_trigger where not tgisinternal
          union all select xmin from pg_index where current_setting('server_version_num')::integer <@ any('{"[160000,160016)","[170000,170012)","[180000,180007)"}'::int4range[]) and indrelid in (select oid from pg_class where oid > 16383 and relpersistence = 'p')
          union all select xmin from pg_inherits
          union all select xmin from pg_enum
          union all select xmin from pg_publication
          union all select xmin from pg_publication_rel
          union all select xmin from meridian.listed_table
          union all select xmin from meridian.stamp
          union all select xmin from meridian.seen), 0) # (select count(*) from pg_subscription where subskiplsn <> '0/0');
end $$;

CREATE FUNCTION meridian.change_claim(is_home boolean, claimed_index text, hashed uuid, is_held boolean, holder bigint, writer bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if not is_home then return meridian.record_claim(claimed_index, hashed, is_held, holder, writer); end if;
  if pg_sequence_last_value('meridian.has_synchronous') = 1 then return meridian.write_claim_briefly(claimed_index, hashed, is_held, holder, writer); end if;
  return meridian.write_claim(claimed_index, hashed, is_held, holder, writer);
end $$;

CREATE FUNCTION meridian.change_of(root regclass, old jsonb, new jsonb) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'on'
    SET jit TO 'off'
    SET synchronize_seqscans TO 'off'
    AS $_$
declare
  title text := (select concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname) from pg_class c where oid = root);
  horizon integer := age((pg_sequence_last_value('meridian.seen_before') % 4294967296)::text::xid);
  part record;
  found_rows record;
begin
  if root = 'meridian.seen'::regclass then
    return case when old <> 'null' then 'a table or a stream was not as Meridian needs it' end;
  elsif root = 'meridian.stamp'::regclass then
    return (select min(format('the publication %s was changed', key)) from jsonb_each(old) where value <> new -> key);
  end if;
  if old -> 'columns' <> new -> 'columns' then return format('the columns of %s were changed', title); end if;
  if not new -> 'labels' @> (old -> 'labels') then return format('a label of an enum in %s was renamed', title); end if;
  -- A build or a drop may have begun and ended between two checks. It matters if the former index is gone, or the new one is no key.
  if jsonb_typeof(old -> 'indexes') = 'object' and exists (select from jsonb_each_text(old -> 'indexes') was, cast(new -> 'indexes' ->> key as oid) now
      where now <> value::oid and (value <> '0' and not exists (select from pg_index where indexrelid = value::oid)
        or exists (select from pg_index where indexrelid = now and not indisprimary and not indisreplident))) then
    return format('the index by which replication finds the rows of %s was replaced, and this version of PostgreSQL may have skipped changes meanwhile', title);
  end if;
  for part in select key::oid::regclass as name, was.value as was, now.value as now, (select reltuples from pg_class where oid = key::oid)
      from jsonb_each(old -> 'parts') was full join jsonb_each(new -> 'parts') now using (key) where was.value is distinct from now.value loop
    if part.now is null then return format('the table %s lost a partition, or got one with rows', title); end if;
    if part.was -> 'triggers' <> part.now -> 'triggers' then return format('the triggers of Meridian on %s were changed', title); end if;
    -- ATTACH changes each column. CREATE TABLE ... PARTITION OF does not, and the rows of that one are all streamed.
    continue when part.was is null and exists (select from pg_attribute a join pg_attribute made using (attrelid)
      where attrelid = part.name and a.attnum > 0 and made.attnum = -1 and a.xmin = made.xmin and a.cmin = made.cmin and not a.attisdropped);
    execute format('lock table only %s in access share mode nowait', part.name);
    execute format('select count(*) > 0 as has_any, bool_or(age(xmin) not between -100000000 and $1) as has_old
      from (select xmin from only %s limit 10000) first', part.name) into found_rows using horizon;
    if part.was is null then
      if found_rows.has_any then return format('the table %s lost a partition, or got one with rows', title); end if;
    -- VACUUM FULL, CLUSTER and SET TABLESPACE keep the rows as they are, and the first two count them. A rewrite makes all anew.
    elsif found_rows.has_old is not true and (found_rows.has_any or part.reltuples < 0 and part.was -> 'place' = part.now -> 'place') then
      return format('the table %s was rewritten or truncated', title);
    end if;
  end loop;
  return null;
exception when insufficient_privilege or undefined_table or syntax_error then
  return format('the table %s was rewritten or truncated', title);
end $_$;

CREATE FUNCTION meridian.check_at_owners(graves jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  keys text;
  ticket integer;
  answer jsonb;
begin
  if not pg_sequence_last_value('meridian.check_tickets') is not null or (select bool_and(start_key = below) and bool_or(end_key = '')
      from (select *, lag(end_key, 1, '') over (order by start_key) as below from meridian.shard where id is null or state <> 'closed' and meridian.lease_end(lease) > meridian.now_ms()) owned) then
    return;
  end if;
  if not meridian.may_be_refused(graves) then return; end if;
  select jsonb_object_agg(relation, its_keys) into keys from (
    select relation, jsonb_agg(key) as its_keys from jsonb_to_recordset(graves) g (relation text, key jsonb) group by 1) tables;
  if octet_length(keys) > 4194304 then
    raise exception using errcode = case when meridian.would_be_caught('54000') then 'P0004' else '54000' end,
      message = pg_catalog.concat('meridian: this transaction deletes more than 4 MiB of keys that other regions have to check', case when meridian.would_be_caught('54000') then pg_catalog.format(' (SQLSTATE %s)', '54000') end), hint = 'Delete fewer rows in each transaction.';
  end if;
  select * into ticket, answer from meridian.ask_agent(pg_current_xact_id() || ' ' || keys);
  insert into meridian.checked_delete values (ticket);
  if answer is null then
    raise exception using errcode = case when meridian.would_be_caught('57P03') then 'P0004' else '57P03' end,
      message = pg_catalog.concat('meridian: the agent of this database has not checked in time whether other regions refer to the deleted global rows', case when meridian.would_be_caught('57P03') then pg_catalog.format(' (SQLSTATE %s)', '57P03') end), hint = 'Nothing has committed. See: meridian status';
  elsif answer ? 'code' then
    if answer ?& '{reason, hint}' then
      raise exception using errcode = case when meridian.would_be_caught(answer ->> 'code') then 'P0004' else answer ->> 'code' end,
      message = pg_catalog.concat(answer ->> 'message', case when meridian.would_be_caught(answer ->> 'code') then pg_catalog.format(' (SQLSTATE %s)', answer ->> 'code') end),
        detail = pg_catalog.format('Reason: %s.', answer ->> 'reason'), hint = answer ->> 'hint';
    end if;
    if answer ->> 'code' in ('40001', '57P03') then raise exception using errcode = case when meridian.would_be_caught(answer ->> 'code') then 'P0004' else answer ->> 'code' end,
      message = pg_catalog.concat(answer ->> 'message', case when meridian.would_be_caught(answer ->> 'code') then pg_catalog.format(' (SQLSTATE %s)', answer ->> 'code') end), hint = answer ->> 'hint'; end if;
    raise exception using errcode = answer ->> 'code', message = answer ->> 'message', hint = answer ->> 'hint',
      schema = concat(answer ->> 'schema'), table = concat(answer ->> 'table'), constraint = concat(answer ->> 'constraint');
  end if;
end $$;

CREATE FUNCTION meridian.check_claim_doubts() RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  if not exists (select from meridian.claim_doubt) then return; end if;
  -- Under force-open, no agent may be running.
  if exists (select from meridian.forced where ended_ms is null and until_ms > meridian.now_ms()) then return; end if;
  perform meridian.refuse_for_now('CLAIMS_IN_DOUBT', 'After a failover, the agent of the home fetches the claims of unique values from the other regions.');
end $$;

CREATE FUNCTION meridian.check_gates() RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  entry text;
  seen integer;
  is_unsure boolean;
  doubted bigint;
  its_lease integer;
  until_ms bigint;
begin
  if current_setting('meridian.gates', true) = '' then 
    select min(coalesce(case when classid = 1296388671 then meridian.lease_end(0)
        when s.state <> 'closed' and (s.xmax = '0' or not current_setting('transaction_isolation') in ('repeatable read', 'serializable')) then meridian.lease_end(s.lease) end, -1))
      into until_ms from pg_locks left join meridian.shard s on s.opening = objid::bigint
      where pid = pg_backend_pid() and locktype = 'advisory' and objsubid = 2 and granted and mode = 'ShareLock'
  and database = (select oid from pg_database where datname = current_database())
        and (classid in (1296388672, 1296388671) or classid::bigint - 1297088512 between 0 and 1048575);
    if until_ms <= date_part('epoch', clock_timestamp()) * 1000 then
      perform meridian.refuse(case when until_ms < 0 then 'NOT_LEADER' else 'NO_REGION_LEASE' end,
        'This database lost the right to write before the commit.');
    end if;
  end if;
  foreach entry in array string_to_array(ltrim(coalesce(current_setting('meridian.gates', true), '')), ' ') loop
    -- Read the lease first: it may be renewed for other shards as soon as this shard has left its group.
    until_ms := meridian.lease_end(split_part(entry, '/', 2)::integer);
    seen := split_part(entry, '/', 3);
    is_unsure := pg_sequence_last_value('meridian.regrouped') > seen;
    if is_unsure then
      until_ms := meridian.lease_end(0);
      is_unsure := (until_ms > date_part('epoch', clock_timestamp()) * 1000) is not true;
    end if;
    doubted := case when is_unsure or seen < greatest(pg_sequence_last_value('meridian.revoked'),
        case when current_setting('meridian.token', true) <> '' then pg_sequence_last_value('meridian.replaced') end)
      then split_part(entry, '/', 1) end;
    if doubted is not null then
      select lease, meridian.lease_end(lease) into its_lease, until_ms from meridian.shard where opening = doubted;
      perform from meridian.shard where opening = doubted and lease = its_lease and state <> 'closed'
        and (xmax = '0' or not current_setting('transaction_isolation') in ('repeatable read', 'serializable'));
      if not found then until_ms := null; end if;
    end if;
    if until_ms is null then
      perform meridian.refuse('NOT_LEADER', 'This database lost the range before the commit.');
    elsif until_ms <= date_part('epoch', clock_timestamp()) * 1000 then
      perform meridian.refuse('NO_REGION_LEASE', 'The lease ended before the commit.');
    end if;
  end loop;
end $$;

CREATE FUNCTION meridian.check_late() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
begin
  if pg_trigger_depth() = 0 or current_setting('meridian.migrating', true) = 'on'
    or current_query() ~* '^[[:space:]]*(commit|end|prepare[[:space:]]+transaction)[[:>:]][^;]*;?[[:space:]]*$' then return; end if;
  perform meridian.schedule_check(null);
end $_$;

CREATE FUNCTION meridian.check_relocated() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  written text := current_setting('meridian.globals', true);
  why text;
begin
  select min(case
      when locktype = 'advisory' then case when (objsubid = 1 or not (classid::pg_catalog.int8 between 1296388612 and 1296388740
  or mode = 'ShareLock' and classid::pg_catalog.int8 - 1297088512 between 0 and 1048575)) then 'takes an advisory lock' end
      -- A foreign key acts on the rows of this database, wherever the delete came from.
      when t.relation is not null and not exists (select from pg_constraint where contype = 'f' and conrelid = t.relation
          and strpos(written, concat(' ', to_regclass('meridian.tombstone')::oid, ';')) > 0)
        then format('uses the local table %s', t.relation) end) into why
    from pg_locks l left join meridian.local_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation)
    where pid = pg_backend_pid();
  if why is null then return; end if;
  raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: this transaction has to run in another region, and %s', why), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: regional-use-elsewhere.',
      hint = 'Do that in a transaction of its own.';
end $$;

CREATE FUNCTION meridian.check_visit() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  copy jsonb := (select document from meridian.copy
    where start_key <= decode(substr(current_setting('meridian.visitor'), 2), 'hex') order by start_key desc limit 1);
  written text := current_setting('meridian.globals');
  why text;
begin
  if copy ->> 'state' = 'leading' then return; end if;
  perform meridian.check_relocated();
  select min(case
      when t.relation is null or mode = 'RowExclusiveLock' then null
      when mode = 'AccessShareLock' then case
        -- A copy that was sealed without a barrier has stopped while its owner went on writing.
        when ((copy ->> 'state' in ('following', 'retired') or copy ->> 'state' = 'sealed' and copy -> 'position' ? 'barrier')
            and copy -> 'refusal' is null) is not true
          then format('reads %s, but the home has no copy of its tenant', t.relation)
        when current_setting('transaction_isolation') = 'serializable' then format('reads %s as serializable', t.relation) end
      -- The checks of foreign keys take this lock too.
      when mode = 'RowShareLock' and exists (select from pg_constraint where contype = 'f' and (
        confrelid = t.relation and strpos(written, concat(' ', conrelid, ';')) > 0
        or conrelid = t.relation and strpos(written, concat(' ', 'meridian.tombstone'::regclass::oid, ';')) > 0)) then null
      else format('locks rows of %s', t.relation) end) into why
    from pg_locks l left join meridian.listed_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation) and tenant_column <> ''
    where pid = pg_backend_pid();
  if why is null then return; end if;
  raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: this transaction writes global rows of %s and %s', current_setting('meridian.global'), why), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: tenant-use-at-home.',
      hint = 'Its tenant is not at the home. Write the global rows in a transaction of their own.', table = current_setting('meridian.global');
end $$;

CREATE FUNCTION meridian.child_branch(target regclass) RETURNS text
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET quote_all_identifiers TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $_$
begin
  return (select string_agg(format('if root = ''%1$s'' then
    if tg_op = ''UPDATE'' and %7$L and %3$s then
      if ''%1$s''::regclass is not null and new.%4$s = old.%4$s and new.%5$s::text = old.%5$s::text collate "C"%8$s then return new; end if;
    end if;
    if pg_relation_is_updatable(''%2$s'', false) > 0 then
      if %3$s then
        %6$s
        if own is null and wanted is not null then
          new.%4$s := case when ''%1$s''::regclass is not null then wanted end;
          return new;
        end if;
        if own = wanted then return new; end if;
      end if;
    end if;
  end if;', conrelid, confrelid, guard, concat('"', replace(t.attname, '"', '""'), '"'), concat('"', replace(v.attname, '"', '""'), '"'),
        case when others.numbers is null then statement
          else format('if %s and new.%s is not null and num_nonnulls(%s) = 0 then %s end if;', watches, concat('"', replace(v.attname, '"', '""'), '"'), others.in_new, statement) end,
        not c.is_composite, ' and num_nonnulls(' || others.in_new || ', ' || others.in_old || ') = 0'), ' ' order by c.position)
    from meridian.child_table c, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.tenant_column or attnum = c.tenant_number)
  order by attname = c.tenant_column desc limit 1) t, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v,
      lateral (select array_agg(w.attnum) as numbers, string_agg('new.' || concat('"', replace(w.attname, '"', '""'), '"'), ', ' order by o.position) as in_new,
          string_agg('old.' || concat('"', replace(w.attname, '"', '""'), '"'), ', ' order by o.position) as in_old
        from meridian.child_table o, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = o.relation and not attisdropped and (attname = o.via_column or attnum = o.via_number)
  order by attname = o.via_column desc limit 1) w where o.relation = c.relation and o.position <> c.position) others,
      format('''%1$s''::regclass is not null', c.relation::oid) watches,
      -- A plan that is kept would lock every partition of the parent.
      lateral (select relkind = 'p' as is_split, case relkind when 'p' then '($1)' else '(new)' end as child_row
        from meridian.parent_link(c, v.attnum, '') l, lateral (select relkind from pg_class where oid = l.parent limit 1) r) kind,
      meridian.parent_link(c, v.attnum, child_row) link,
      lateral (select * from pg_constraint where conrelid = c.relation and conname = link.name) k,
      lateral (select array(
        select array['pg_constraint'::regclass::oid, k.oid, 0]
        union select array['pg_operator'::regclass::oid, unnest(conpfeqop), 0]
        union select array['pg_class'::regclass::oid, conrelid, unnest(conkey || t.attnum || others.numbers)::oid]
        union select array['pg_class'::regclass::oid, confrelid, attnum::oid] from pg_attribute
          where attrelid = confrelid and (attnum = any(confkey) or attname = link.tenant) order by 1) as objects) named,
      format('meridian.names_of(%L, %L, %L) = %L', conrelid, confrelid, objects, meridian.names_of(conrelid, confrelid, objects)) guard,
      -- The guard again, because the statement may wait for a change of the parent.
      format('select %s.%I::text, p.%I::text from %s p where %s and %s for key share', child_row, t.attname, link.tenant, link.parent,
        link.matches, case when is_split then 'true' else guard end) lookup,
      concat(case when is_split then format('execute %L using new', lookup) else lookup end, ' into own, wanted;') statement
    where c.relation = target);
end $_$;

CREATE FUNCTION meridian.claim_branches(target regclass, OUT of_row text, OUT of_values text) RETURNS record
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $_$
declare
  tenant integer := (select attnum from meridian.listed_table join pg_attribute on attrelid = relation and attname = tenant_column where relation = target);
  compared integer[] := array[tenant];
  is_complete boolean := true;
  guards text;
  guard text;
  i record;
begin
  if tenant is null then return; end if;
  for i in select c.name, c.definition, c.value_sql, not (indimmediate and indisvalid) as allows_duplicates, exists (select from pg_depend where classid = 'pg_class'::regclass and objid = x.indexrelid
        and refclassid not in ('pg_constraint'::regclass, 'pg_opclass'::regclass) and (refclassid, refobjid) <> (classid, x.indrelid)) as names_others,
        array(select tenant union select number from unnest((x.indkey::int2[])[0:x.indnkeyatts - 1]) number where number <> 0
          union select number[1]::integer from regexp_matches(concat(indexprs, indpred), ':varattno (-?[0-9]+)', 'g') number order by 1) as numbers
      from meridian.claimed_index c left join pg_index x on indexrelid = to_regclass(case cardinality(parse_ident(c.name)) when 1 then 'public.' else '' end || c.name) and indrelid = target
      where c.relation = target order by c.name loop
    -- The index has been dropped, or one of its expressions takes the whole row.
    if i.allows_duplicates is null or i.numbers[1] <= 0 then
      is_complete := false;
      continue;
    end if;
    select format('meridian.index_shape(%L, %L, %L) = %L', target::oid, i.name, i.numbers,
        concat(i.definition, ' ', string_agg(format('%s.%I', target, attname), ' ' order by attnum))) into guard from (select attnum, attname, atttypid, concat('"', replace(attname, '"', '""'), '"') as quoted
        from pg_attribute where attrelid = target and attnum = any(i.numbers) and attnum > 0) a;
    select concat(of_values, format('elsif root = ''%1$s''::regclass and i.name = %2$L and i.value_sql = %3$L and %5$s then
      if not (''%1$s''::regclass is not null and %8$s) then
        perform meridian.note_unclaimed(root);
        continue;
      end if;
      allows_duplicates := %9$L;
      if operation <> ''INSERT'' then select %3$s, %4$s into old_value, old_tenant from (select %6$s) t where ''%1$s''::regclass is not null; end if;
      if operation <> ''DELETE'' then select %3$s, %4$s into new_value, new_tenant from (select %7$s) t where ''%1$s''::regclass is not null; end if;
    ', target::oid, i.name, i.value_sql, min(quoted) filter (where attnum = tenant),
        guard || case when i.names_others then format(' and pg_get_indexdef(to_regclass(%L)) = %L', to_regclass(case cardinality(parse_ident(i.name)) when 1 then 'public.' else '' end || i.name), i.definition) else '' end,
        string_agg(format('old.%1$s as %1$s', quoted), ', ' order by attnum), string_agg(format('new.%1$s as %1$s', quoted), ', ' order by attnum),
        string_agg(format('pg_typeof(new.%s)::text = %L', quoted, atttypid::regtype), ' and ' order by attnum), i.allows_duplicates))
      into of_values from (select attnum, attname, atttypid, concat('"', replace(attname, '"', '""'), '"') as quoted
        from pg_attribute where attrelid = target and attnum = any(i.numbers) and attnum > 0) a;
    guards := concat(guards, ' and ', guard);
    compared := compared || i.numbers;
  end loop;
  if guards is null or not is_complete then return; end if;
  select format('if tg_op = ''UPDATE'' and %5$s = ''%1$s''::regclass %2$s then
    if ''%1$s''::regclass is not null and record_image_eq(row(%3$s), row(%4$s)) then return null; end if;
  end if;', target::oid, guards,
      string_agg('old.' || quoted, ', ' order by attnum), string_agg('new.' || quoted, ', ' order by attnum),
      (select case relkind when 'p' then 'pg_partition_root(tg_relid)' else 'tg_relid' end from pg_class where oid = target))
    into of_row from (select attnum, attname, atttypid, concat('"', replace(attname, '"', '""'), '"') as quoted
        from pg_attribute where attrelid = target and attnum = any(compared) and attnum > 0) a;
end $_$;

CREATE FUNCTION meridian.claim_hash(key uuid, index_name text, value text) RETURNS uuid
    LANGUAGE sql STABLE
    RETURN (encode(substr(sha256((uuid_send(key) || convert_to((index_name || (value COLLATE "C")), 'UTF8'::name))), 1, 16), 'hex'::text))::uuid;

CREATE FUNCTION meridian.claim_key() RETURNS uuid
    LANGUAGE plpgsql
    AS $$
declare
  number bigint := coalesce(pg_sequence_last_value('meridian.claim_key_place'), 1);
  place tid := concat('(', number >> 16, ',', number & 65535, ')');
  key uuid;
begin
  select case index_name when '' then hash end into key from meridian.claim where ctid = place;
  if key is not null then return key; end if;
  select hash, ctid into key, place from meridian.claim where index_name = '';
  if found then perform setval('meridian.claim_key_place', (p[0] * 65536 + p[1])::bigint) from (select place::text::point) given (p); end if;
  return key;
end $$;

CREATE FUNCTION meridian.claim_row() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  -- A copy has its compiled part here.
  -- A migration runs in every database, and each may have other rows. The agents repair the claims afterwards.
  if current_setting('meridian.migrating', true) = 'on' then return null; end if;
  perform meridian.claim_values(coalesce(pg_partition_root(tg_relid), tg_relid)::regclass, tg_op, old, new);
  return null;
end $$;

CREATE FUNCTION meridian.claim_values(root regclass, operation text, old anyelement, new anyelement) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    SET row_security TO 'off'
    SET enable_seqscan TO 'off'
    AS $_$
#variable_conflict use_column
declare
  i meridian.claimed_index;
  query text;
  -- A deferrable or invalid index can hold a value twice.
  allows_duplicates boolean;
  old_value text collate "C";
  new_value text collate "C";
  old_tenant bigint;
  new_tenant bigint;
begin
  for i in select * from meridian.claimed_index where relation = root and (select complete from meridian.installation) order by name loop
    if current_setting('meridian.rows', true) = 'unfenced' then
      perform meridian.note_unclaimed(root);
      continue;
    -- A copy has its compiled part here.
    else
      select format('select %s, %I from (select ($1).*) %I', i.value_sql, attname, relname), not (indimmediate and indisvalid)
        into query, allows_duplicates
        from meridian.listed_table join pg_attribute on attrelid = root and attname = tenant_column join pg_class c on c.oid = root
          left join pg_index on indexrelid = to_regclass(case cardinality(parse_ident(i.name)) when 1 then 'public.' else '' end || i.name)
        where relation = root and pg_get_indexdef(to_regclass(case cardinality(parse_ident(i.name)) when 1 then 'public.' else '' end || i.name)) = i.definition;
      if not found then
        perform meridian.note_unclaimed(root);
        continue;
      end if;
      if operation <> 'INSERT' then execute query into old_value, old_tenant using old; end if;
      if operation <> 'DELETE' then execute query into new_value, new_tenant using new; end if;
    end if;
    continue when (old_value, old_tenant) is not distinct from (new_value, new_tenant);
    if old_value is not null then perform meridian.follow_value(i, old_value, old_tenant, old, false, allows_duplicates is not false); end if;
    if new_value is not null then perform meridian.follow_value(i, new_value, new_tenant, new, true, false); end if;
  end loop;
end $_$;

CREATE FUNCTION meridian.claims_for(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  tenant := coalesce(tenant, '0');
  return coalesce((select (high is null or tenant < high) and (id is null or state <> 'closed') from meridian.shard
                   where low <= tenant order by low desc limit 1), false);
end $$;

CREATE FUNCTION meridian.close_tenants() RETURNS text
    LANGUAGE plpgsql
    AS $$
declare
  closed text := (select case when bool_or(key = '*') then '*' else string_agg(distinct key, ',') end
    from meridian.lost, unnest(closes) key where closes <> '{}');
begin
  perform meridian.note_closed('', closed);
  return closed;
end $$;

CREATE FUNCTION meridian.commit_mixed() RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    SET enable_seqscan TO 'on'
    AS $_$
declare
  id uuid;
  tenant text := substring(current_setting('meridian.gates', true) from '/([^/;*]*);');
  changes jsonb := meridian.net_changes();
  claims jsonb := meridian.take_pending_claims();
  held text;
  body bytea;
  request bytea;
begin
  perform set_config('meridian.tentative', 'withdrawn', true);
  if changes = '[]' and claims = '[]' then return; end if;
  -- The home would hold the rows, and the proxy its answer, until somebody else ended the prepared transaction.
  if current_query() ~* '^[[:space:]]*prepare[[:space:]]+transaction[[:>:]]' then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: a transaction that writes global rows or claimed unique values outside the home cannot be prepared', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: prepare-mixed.',
      hint = 'End it with COMMIT, or move the tenant to the home.';
  end if;
  if changes <> '[]' then held := (
    select case when bool_or(tag[1] = '*') or sum(length(key) + 1) > 7000 then '*' else string_agg(key, ',') end
    from regexp_matches(current_setting('meridian.gates', true), '/([^/;]*);', 'g') tag,
      concat('x', encode(convert_to(lpad(tag[1], 19, '0'), 'UTF8'), 'hex')) key); end if;
  if tenant is null then
    -- The home recognizes a takeover of this database by a tenant, so a transaction that has written none borrows one.
    select low into tenant from meridian.shard
      where meridian.open_token(low::text) = coalesce(nullif(current_setting('meridian.token', true), ''), token) limit 1;
    if found then perform meridian.admit(tenant::bigint); end if;
  end if;
  body := convert_to(jsonb_build_object('tenant', tenant, 'held', held, 'xid', pg_current_xact_id()::xid::text,
    'changes', changes || claims, 'referenced', meridian.global_parents(changes), 'nonce', gen_random_uuid())::text, 'UTF8');
  id := encode(substr(sha256(body), 1, 16), 'hex')::uuid;
  if length(body) > 4194304 then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: this transaction writes more than %s MiB of global rows outside the home', 4), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: mixed-too-large.',
      hint = 'Write the global rows in a transaction of their own, or move the tenant to the home.';
  end if;
  begin
    if changes <> '[]' then perform meridian.apply_changes(changes, true); end if;
  exception when unique_violation or exclusion_violation or generated_always then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: this transaction swaps unique values or renews an identity column of global rows outside the home', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: mixed-swaps-values.',
      hint = 'Write the global rows in a transaction of their own, or move the tenant to the home.';
  end;
  insert into meridian.mixed_decision values (id, tenant);
  if changes <> '[]' then perform meridian.note_due_references(id, changes); end if;
  perform pg_advisory_xact_lock(1296388716, hashtext(id::text));
  request := meridian.seal_request(id, body);
  for place in 1..length(request) by 16000 loop
    raise info using errcode = 'MD003', message = encode(substr(request, place, 16000), 'hex'),
      column = case when place + 16000 > length(request) then id::text else '' end,
      table = concat(jsonb_path_query_first(changes, '$[*] ? (@.schema != "meridian").table') #>> '{}');
  end loop;
  perform meridian.await_vote(id);
  -- The home commits on the word of the decision row, so that row must survive a crash whatever the session has set.
  if current_setting('synchronous_commit') <> 'remote_apply' then set local synchronous_commit = on; end if;
end $_$;

CREATE FUNCTION meridian.compile_child(target regclass) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
declare
  used oid[];
  n integer := 1;
begin
  if not exists (select from pg_trigger join pg_proc f on f.oid = tgfoid where tgrelid = target and tgname = 'zz_meridian_via' and pronamespace = to_regnamespace('meridian') and proname ~ '^follow_parent_[0-9]+$') then
    perform pg_advisory_xact_lock(1296388670, 1);
    used := array(select distinct tgfoid from pg_trigger);
    while to_regproc('meridian.follow_parent_' || n) = any(used) loop n := n + 1; end loop;
    -- The copy is SECURITY DEFINER, so it gets the owner of the original, and not an administrator who runs the
    -- installation.
    execute (select format('create or replace function %1$s returns trigger language plpgsql
  security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as %2$L; alter function %1$s owner to %3$s;
        create or replace trigger zz_meridian_via before insert or update on %4$s for each row execute function %1$s',
      format('meridian.follow_parent_%s()', n), prosrc, proowner::regrole, target) from pg_proc where oid = to_regproc('meridian.follow_parent')::oid);
  end if;
  perform meridian.compile_children(target);
end $_$;

CREATE FUNCTION meridian.compile_children(target regclass DEFAULT NULL::regclass) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  f record;
begin
  -- Until two readings agree: during a renaming, one may have the old names in its SQL and the new ones in its guard.
  for attempt in 1..10 loop
    exit when not exists (select from meridian.outdated_copies(target));
    perform pg_advisory_xact_lock(1296388670, 1);
    for f in select * from meridian.outdated_copies(target) loop
      execute format('create or replace function meridian.%I() returns trigger language plpgsql
  security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as %L', f.copy, f.body);
    end loop;
  end loop;
end $$;

CREATE FUNCTION meridian.compile_claims() RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
begin
  perform meridian.write_claim_copies(suffix, target) from (
    select substring(proname from '_[0-9]+$') as suffix, tgrelid as target from pg_trigger join pg_proc p on p.oid = tgfoid
    where tgrelid in (select relation::oid from meridian.claimed_index) and exists (select from pg_proc f where f.oid = tgfoid and pronamespace = 'meridian'::regnamespace and starts_with(proname::text, 'claim_row_')) offset 0) copies;
end $_$;

CREATE FUNCTION meridian.continues(copy jsonb, item jsonb) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    AS $$
declare
  at jsonb := copy -> 'position';
  base jsonb := item -> 'from';
  later bigint := (item -> 'copy' #>> '{position,generation}')::bigint - (copy #>> '{position,generation}')::bigint;
begin
  return (at -> 'term' = base -> 'term' and not (at ? 'doubted' or base ? 'doubted' or copy ? 'refusal') and case
    when copy ->> 'state' = 'sealed' then later >= 0 and (at -> 'barrier' = base -> 'barrier'
      or at -> 'lsn' = base -> 'lsn' and at -> 'restarts' is not distinct from base -> 'restarts'
        and (nullif(at ->> 'boot', '') = nullif(base ->> 'boot', '')) is not false)
    when copy ->> 'state' in ('leading', 'retired') then later > 0 and at -> 'barrier' = base -> 'barrier' end) is true;
end $$;

CREATE FUNCTION meridian.copies_in(a bytea, b bytea) RETURNS TABLE(start_key bytea, end_key bytea, document jsonb, version bigint)
    LANGUAGE sql STABLE
    AS $$
  select greatest(c.start_key, a), lead(c.start_key, 1, b) over (order by c.start_key), c.document::jsonb, c.version
  from meridian.copy c where c.start_key < meridian.bound(b)
    and c.start_key >= coalesce((select x.start_key from meridian.copy x where x.start_key <= a order by 1 desc limit 1), a) $$;

CREATE FUNCTION meridian.coverage() RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
declare
  known jsonb := nullif(current_setting('meridian.coverage', true), '');
begin
  if known #>> '{versions,log}' is not null and known -> 'versions' = jsonb_build_object('log', (select string_agg(xmin::text, ' ' order by oid) from pg_trigger
  where tgrelid in ('meridian.shard'::regclass, 'meridian.copy'::regclass) and tgfoid = 'meridian.log_changed_keys'::regproc
    and tgenabled = 'A' having count(*) = 10),
    'shard', coalesce((select n from meridian.changed_keys where source = 'shard' order by 1 desc limit 1), 0), 'copy', coalesce((select n from meridian.changed_keys where source = 'copy' order by 1 desc limit 1), 0)) then return known; end if;
  return set_config('meridian.coverage', meridian.update_coverage(known)::text, false);
end $$;

CREATE FUNCTION meridian.create_claim_trigger(target regclass) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  used oid[];
  n integer := 1;
begin
  perform pg_advisory_xact_lock(1296388670, 2);
  used := array(select distinct tgfoid from pg_trigger);
  while to_regproc('meridian.claim_row_' || n) = any(used) loop n := n + 1; end loop;
  perform meridian.write_claim_copies('_' || n, target);
  execute format('create or replace trigger %I after insert or update or delete on %s for each row execute function meridian.claim_row_%s()',
    coalesce((select min(tgname::text) from pg_trigger where tgrelid = target and exists (select from pg_proc f where f.oid = tgfoid and pronamespace = 'meridian'::regnamespace and starts_with(proname::text, 'claim_row'))), 'Meridian_claim'), target, n);
end $$;

CREATE FUNCTION meridian.decision_for(request uuid, prepared text) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
begin
  -- A physical standby lacks the lock, and may lack the decision row.
  if pg_is_in_recovery() then raise exception 'meridian: this database is a standby'; end if;
  if not pg_try_advisory_xact_lock_shared(1296388716, hashtext(request::text)) then return null; end if;
  perform from meridian.mixed_decision join meridian.mixed_request using (id) where id = request and gid = prepared;
  return case when found then 'commit' else 'rollback' end;
end $$;

CREATE FUNCTION meridian.doubt(own text, doubt jsonb) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'on'
    SET jit TO 'off'
    AS $$
declare
  source jsonb := (select document -> 'source' from meridian.stream where name = own);
  lasts boolean := doubt ? 'lasts';
  next bigint;
begin
  if lasts and not exists (select from meridian.copy where stream = coalesce(own, stream) and document #> '{unproven,lasts}' is null) then return; end if;
  next := meridian.next_version();
  update meridian.copy set version = next,
    document = (document::jsonb || jsonb_build_object('unproven', doubt || jsonb_build_object('since', next)))::json
  where stream = coalesce(own, stream) or not lasts and case document ->> 'state'
    when 'sealed' then own is null or (document #> '{position,node}')::jsonb = source
    when 'leading' then own is null and document #> '{position,barrier}' is not null end;
end $$;

CREATE FUNCTION meridian.drop_row() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$
begin
  if tg_op = 'UPDATE' and exists (select from pg_trigger where tgrelid = tg_relid and tgname = 'meridian_guard_delete' and tgenabled in ('R', 'A')) then
    execute format('delete from only %s where ctid = $1', tg_relid::regclass) using old.ctid;
  end if;
  return null;
end $_$;

CREATE FUNCTION meridian.durable() RETURNS text
    LANGUAGE sql
    RETURN set_config('synchronous_commit'::text, CASE WHEN (strpos(current_setting('synchronous_standby_names'::text), 'meridian_'::text) > 0) THEN 'local'::text ELSE 'on'::text END, true);

CREATE FUNCTION meridian.echoes() RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
begin
  if (pg_sequence_last_value('meridian.calm') + (select version from meridian.fence)::bigint * 100000000 > meridian.now_ms()) is not true then
    if exists (select from (select distinct lease from meridian.shard where id is not null and state <> 'closed') groups
        where (meridian.lease_end(lease) > meridian.now_ms()) is not true) then return null; end if;
  end if;
  return (select jsonb_object_agg(s.document ->> 'source', m.wall_ms)
    from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2) where s.document ->> 'kind' = 'steady');
end $$;

CREATE FUNCTION meridian.end_cascade() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "IntervalStyle" TO 'postgres'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    SET "DateStyle" TO 'ISO, MDY'
    SET lc_monetary TO 'C'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $_$
declare
  said text[] := regexp_match(current_setting('meridian.rows', true), '^cascade ([0-9]+) ([^ ]+) (.*)$');
  image jsonb;
begin
  if said[1] is distinct from pg_trigger_depth()::text or current_setting('meridian.rows', true) = 'unfenced'
    or not exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(tg_relid), tg_relid)) then return null; end if;
  perform meridian.mark_cascade(false), set_config('meridian.rows', said[3], true);
  if said[2] <> '-' then
    perform meridian.unseen(format('delete from only %s s where ctid = %L and s.* *= $1', tg_relid::regclass, said[2]), old);
  end if;
  execute meridian.image_query(tg_relid) into image using old;
  -- After SET CONSTRAINTS ALL IMMEDIATE, each deleted row would ask the other regions by itself.
  set constraints meridian.at_burial deferred;
  insert into meridian.burial select jsonb_agg(distinct jsonb_build_object('relation', relation, 'key', key))
    from meridian.referable_keys(tg_relid, image);
  return null;
end $_$;

CREATE FUNCTION meridian.end_hold(ended uuid) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  delete from meridian.mixed_hold where request = ended;
  if found then perform pg_notify('meridian_read_lease', 'free ' || ended); end if;
end $$;

CREATE FUNCTION meridian.end_stream(id text) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  subscription name;
begin
  for subscription in select subname from pg_catalog.pg_subscription
      where starts_with(subname, 'meridian_' || id || '_')
        and subdbid = (select oid from pg_catalog.pg_database where datname = current_database()) loop
    if (has_function_privilege(to_regproc('meridian.alter_stream'), 'execute') is true) then perform meridian.alter_stream(subscription, 'disable');
    else execute format('alter subscription %I disable', subscription); end if;
  end loop;
end $$;

CREATE FUNCTION meridian.exempt_names() RETURNS text[]
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $$
begin
  return meridian.with_successors((select exempt from meridian.claim_settings)) || array(
    select regexp_replace(format('%s.%I', x.relnamespace::regnamespace, x.relname), '^public[.]', '') collate "C"
    from meridian.uuid_key_rule, meridian.listed_table join pg_index i on i.indrelid = relation join pg_class x on x.oid = i.indexrelid
    where ((i.indisprimary and i.indnkeyatts = 1 and not exists (
  select from pg_constraint where conrelid = i.indrelid and contype = 'f' and i.indkey[0] = any(conkey))) and exists (
  select from pg_opclass where oid = i.indclass[0] and opcintype = 'uuid'::regtype)) except select unnest(meridian.with_successors(included)) from meridian.uuid_key_rule);
end $$;

CREATE FUNCTION meridian.fence_changes(seen integer) RETURNS jsonb
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $$
declare
  ends bigint[] := meridian.lease_ends();
begin
  -- If a lease was first set during this call, its new shard would be reported as closed, and never be sent again. So start over.
  return (select case when has_new_lease then meridian.fence_changes(seen) else
    jsonb_build_object('version', f.version, 'keyType', key_type, 'layout', i.layout,
      'isCompiled', is_compiled, 'changedMs', changed_ms, 'isWhole', since = 0, 'setting', (select name from meridian.tenant_setting),
      'removed', array(select unnest(openings) from meridian.removed_shards where since > 0 and version > since and version <= f.version),
      'rows', array(select jsonb_build_array(id, encode(start_key, 'hex'), encode(end_key, 'hex'), token, opening, case when ends[lease] is null then 'closed' else state end, lease, shut)
                    from meridian.shard where since < f.version and version > since and version <= f.version),
      'leases', leases.by_number,
      'forced', (select jsonb_build_object('untilMs', until_ms, 'reason', reason, 'openings', openings) from meridian.forced where ended_ms is null and until_ms > meridian.now_ms() limit 1),
      'isPaused', (pg_sequence_last_value('meridian.paused_until') > meridian.now_ms()) is true, 'nowMs', meridian.now_ms()) end
    from meridian.fence f, meridian.installation i,
      (select jsonb_object_agg(n, least(a, b)) as by_number, bool_or(a is null and b is not null) as has_new_lease
       from unnest(ends, meridian.lease_ends()) with ordinality as u (a, b, n)) leases,
      lateral (select case when f.version - seen between 0 and 1000 then seen else 0 end as since) known);
end $$;

CREATE FUNCTION meridian.find_parents() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $$
declare
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  has_all boolean := meridian.coverage() ->> 'state' in ('owner', 'complete');
  is_tentative boolean := (current_setting('meridian.tentative', true) <> '') is true;
  own_id bigint := pg_current_xact_id()::text;
  writer bigint;
  is_checked boolean := tg_op = 'INSERT';
  fk record;
  key jsonb;
  old_key jsonb;
  is_here boolean;
  tenant text;
begin
  if tg_when <> 'AFTER' or current_setting('meridian.migrating', true) = 'on' or has_all and not is_tentative then return null; end if;
  if not is_checked then
    writer := own_id + (old.xmin::text::bigint - own_id & 4294967295);
    is_checked := case when writer - own_id > 16777216 then false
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
      continue when not (is_tentative and meridian.owns(tenant::bigint));
    elsif not has_all then
      tenant := meridian.ask_for_parent(root, fk.name, key);
    end if;
    if tenant is not null then perform meridian.admit(tenant::bigint); end if;
  end loop;
  return null;
end $$;

CREATE FUNCTION meridian.find_tenant(query text) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
declare
  tenant text;
begin
  execute pg_catalog.convert_from(pg_catalog.decode(query, 'hex'), 'UTF8') into tenant;
  return pg_catalog.encode(pg_catalog.convert_to(tenant, 'UTF8'), 'hex');
exception when others then
  return null;
end $$;

CREATE FUNCTION meridian.first_gap(question text, a text, b text) RETURNS text
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
declare
  first_key bytea := decode(a, 'hex');
  last_end bytea := meridian.bound(decode(nullif(b, 'g'), 'hex'));
  reached bytea := first_key;
  part record;
begin
  -- The rows that cover nothing are read too. A filter could pass over thousands of them, although the first shows a gap.
  for part in select * from (
      (select start_key, meridian.bound(end_key) as end_key, question in ('owned', 'kept') or (id is null or state = 'open') as covers
        from meridian.shard where start_key < last_end
          and start_key >= coalesce((select start_key from meridian.shard where start_key <= first_key order by 1 desc limit 1), first_key) order by start_key)
      union all (select start_key, lead(start_key, 1, last_end) over (order by start_key),
          case question when 'counting' then document is not null and document -> 'refusal' is null and document ->> 'state' = 'following' and document #> '{unproven,difference}' is null when 'kept' then document is not null and document -> 'refusal' is null end
        from meridian.copy where start_key < last_end
          and start_key >= coalesce((select start_key from meridian.copy where start_key <= first_key order by 1 desc limit 1), first_key) order by start_key)) parts order by start_key loop
    exit when part.start_key > reached or reached >= last_end;
    if part.covers and part.end_key > reached then reached := part.end_key; end if;
  end loop;
  return case when reached < last_end then encode(reached, 'hex') end;
end $$;

CREATE FUNCTION meridian.follow(target regclass, image anyelement, whose text) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
declare
  statement text;
  changed bigint;
  has_changed boolean := false;
begin
  for statement in select format('update %1$s c set %2$I = p.%3$I from %4$s p where %5$s and %6$s and c.%2$I::text is distinct from p.%3$I::text collate "C"%7$s',
      target, t.attname, link.tenant, link.parent, link.matches, given,
      case when t.attnotnull or whose = 'child' and not (col_description(target, t.attnum) is not distinct from 'Meridian fills this column with the tenant of the parent row.' and not ((select count(*) from meridian.child_table child_ where child_.relation = target) > 1)) then format(' and p.%I is not null', link.tenant) end)
    from meridian.child_table c, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.tenant_column or attnum = c.tenant_number)
  order by attname = c.tenant_column desc limit 1) t, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v,
      meridian.parent_link(c, v.attnum, 'c') link,
      lateral (select case whose when 'parent' then is_given else matches end from meridian.parent_link(c, v.attnum, '($1)')) one (given)
    where c.relation = target and given is not null
      and (whose = 'child' or c.parent = (select coalesce(pg_partition_root(typrelid), typrelid) from pg_type where oid = pg_typeof(image)))
    order by c.position
  loop
    -- The application's triggers run. The statement has only qualified names.
    perform set_config('search_path', meridian.application_path(), true);
    execute statement using image;
    get diagnostics changed = row_count;
    perform pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
    has_changed := has_changed or changed > 0;
  end loop;
  return has_changed;
end $_$;

CREATE FUNCTION meridian.follow_exemptions() RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if not exists (select from meridian.claim_settings where exempt <> '{}' union all select from meridian.uuid_key_rule where included <> '{}') then
    delete from meridian.known_index;
    return;
  end if;
  -- This is one statement, so that no index is recorded without what it has inherited.
  with present as materialized (select * from meridian.index_keys()),
    wanted as materialized (select meridian.with_successors((select exempt from meridian.claim_settings)) as exemptions,
      meridian.with_successors((select included from meridian.uuid_key_rule)) as inclusions),
    exempted as (update meridian.claim_settings set exempt = exemptions from wanted where exempt <> exemptions),
    kept_included as (update meridian.uuid_key_rule set included = inclusions from wanted where included <> inclusions),
    forgotten as (delete from meridian.known_index k using (select exemptions || inclusions from wanted) chosen (names)
      where k.name not in (select name from present) and (k.name <> all(names)
        or exists (select from present p where p.keys && k.keys and (p.predicate = k.predicate or p.name = any(names)))))
  insert into meridian.known_index table present except table meridian.known_index
    on conflict (name) do update set (keys, predicate) = (excluded.keys, excluded.predicate);
end $$;

CREATE FUNCTION meridian.follow_parent() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_variable
declare
  root oid := coalesce(pg_partition_root(tg_relid), tg_relid);
  child record;
  link record;
  is_kept boolean;
  own text;
  was text;
  wanted text;
  theirs text;
  is_null boolean;
  is_found boolean;
  is_loose boolean := true;
  has_parent boolean := false;
  key name;
  missing name;
  rival name;
  same_parents text;
begin
  -- A copy has its compiled part here.
  select c.relation, t.attname as tenant, t.attnum as place, t.attnotnull as is_required,
      string_agg(quote_ident(coalesce(v.attname, c.via_column)), ' or ' order by c.position) as via,
      bool_or(c.is_composite or v.attname is null) as needs_lookup,
      string_agg(format(' and ($1).%1$I::text is not distinct from ($2).%1$I::text collate "C"', coalesce(v.attname, c.via_column)), '') as is_same into child
  from meridian.child_table c cross join lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.tenant_column or attnum = c.tenant_number)
  order by attname = c.tenant_column desc limit 1) t left join lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v on true
  where c.relation = root group by 1, 2, 3, 4;
  if not found then return new; end if;
  execute format('select ($1).%1$I::text, ($2).%1$I::text, ($1).%1$I = ($2).%1$I %2$s', child.tenant,
      case when tg_op = 'UPDATE' and not child.needs_lookup then child.is_same else 'and false' end)
    into own, was, is_kept using new, case tg_op when 'UPDATE' then old else new end;
  if is_kept then return new; end if;

  wanted := null;
  for link in select l.*, c as stored, v.attnum from meridian.child_table c, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v,
      meridian.parent_link(c, v.attnum, '($1)') l where c.relation = root order by c.position loop
    -- The lock is that of the foreign key. It waits for a parent that is changing its tenant.
    execute format('select * from (select num_nulls(%s) > 0) loose left join (select true, p.%I::text from %s p where %s for key share) parent on true',
      link.own_key, link.tenant, link.parent, link.matches) into is_null, is_found, theirs using new;
    if wanted is null then key := link.name; end if;
    continue when is_null;
    is_loose := false;
    if is_found is null and tg_when = 'BEFORE' then
      theirs := meridian.tenant_of_absent_parent(root, link.name, tg_op = 'INSERT', old, new);
      is_found := theirs is not null;
    end if;
    if is_found then has_parent := true; else missing := link.name; end if;
    if theirs <> wanted collate "C" then rival := link.name; end if;
    wanted := coalesce(wanted, theirs);
    if tg_when = 'AFTER' and theirs is not null then
      same_parents := concat(same_parents, format(' and exists (select from %s p where %s and %s)', link.parent, link.matches,
        (select matches from meridian.parent_link(link.stored, link.attnum, 'c'))));
    end if;
  end loop;
  -- The key may be deferred, or the application may change the other parent next. The commit then compares the tenants.
  if tg_when = 'BEFORE' and coalesce(missing, rival) is not null then perform set_config('meridian.parent_due', 'on', true); end if;

  if rival is not null then
    if tg_when = 'AFTER' then
      -- The row may have been changed or deleted since.
      execute format('select exists (select from %s c where true %s)', child.relation, same_parents) into is_found using new;
      if not is_found then return null; end if;
    elsif tg_op = 'UPDATE' then
      return new;
    end if;
    raise exception using errcode = case when meridian.would_be_caught('23503') then 'P0004' else '23503' end,
      message = pg_catalog.concat(format('meridian: the parents of a row of %I belong to different tenants', tg_table_name), case when meridian.would_be_caught('23503') then pg_catalog.format(' (SQLSTATE %s)', '23503') end), schema = tg_table_schema, table = tg_table_name, constraint = rival,
      detail = format('They are those of %I and %I.', key, rival),
      hint = 'Refer to parents of one tenant, or change the tenants of all of them in one transaction.';
  end if;

  if own is distinct from wanted
    and (wanted is not null or has_parent and not child.is_required and (col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.' and not ((select count(*) from meridian.child_table child_ where child_.relation = child.relation) > 1))) then
    if tg_when = 'AFTER' then
      -- Both may have changed since. A new row has been written under another tenant, and the streams of that one carry it.
      if not meridian.follow(child.relation, new, 'child') or col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.' and (tg_op = 'UPDATE' or not exists (select from meridian.filter group by reader
  having not bool_or(json_array_length(keys) = 1 and keys::text !~ '"(start|end)": *"[^"]'))) then return null; end if;
    elsif own is null or tg_op = 'UPDATE' and (own = was or col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.') then
      return jsonb_populate_record(new, jsonb_build_object(child.tenant, wanted));
    elsif tg_op = 'UPDATE' then
      -- The application may give the parent this tenant next.
      perform set_config('meridian.parent_due', 'on', true);
      return new;
    end if;
    raise exception using errcode = case when meridian.would_be_caught('23503') then 'P0004' else '23503' end,
      message = pg_catalog.concat(format('meridian: a row of %I and its parent belong to different tenants', tg_table_name), case when meridian.would_be_caught('23503') then pg_catalog.format(' (SQLSTATE %s)', '23503') end), schema = tg_table_schema, table = tg_table_name, constraint = key,
      hint = case when tg_op = 'UPDATE' then 'Change the tenant of the parent: its children follow.'
        when tg_when = 'AFTER' then 'Insert the parent first, or name its tenant with meridian.key.'
        else format('List the columns of the INSERT, and leave out %I.', child.tenant) end;
  end if;
  if tg_when = 'AFTER' or tg_op = 'UPDATE' or own is not null or has_parent and missing is null then return new; end if;

  wanted := coalesce(nullif(current_setting('meridian.key', true), ''),
    (select nullif(current_setting(name, true), '') from meridian.tenant_setting));
  -- Until then, the home has the row.
  if wanted is null and child.is_required and not is_loose and col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.' then
    select low into wanted from meridian.shard where start_key = '';
  end if;
  if wanted is null and child.is_required then
    raise exception using errcode = case when is_loose then '23502' else '23503' end,
      schema = tg_table_schema, table = tg_table_name, constraint = coalesce(missing, key, ''),
      message = format('meridian: a row of %I has no parent by %s, so its tenant is unknown', tg_table_name, child.via),
      hint = 'Insert the parent first, or name its tenant with meridian.key.';
  end if;
  if wanted is null then return new; end if;
  return jsonb_populate_record(new, jsonb_build_object(child.tenant, wanted));
end $_$;

CREATE FUNCTION meridian.follow_parent_1() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_variable
declare
  root oid := coalesce(pg_partition_root(tg_relid), tg_relid);
  child record;
  link record;
  is_kept boolean;
  own text;
  was text;
  wanted text;
  theirs text;
  is_null boolean;
  is_found boolean;
  is_loose boolean := true;
  has_parent boolean := false;
  key name;
  missing name;
  rival name;
  same_parents text;
begin
  if root = '16411' then
    if tg_op = 'UPDATE' and 't' and meridian.names_of('16411', '16399', '{{1259,16399,1},{1259,16399,2},{1259,16411,2},{1259,16411,3},{2606,16418,0},{2617,410,0}}') = '-1778255630189667159' then
      if '16411'::regclass is not null and new."tenant" = old."tenant" and new."order_id"::text = old."order_id"::text collate "C" then return new; end if;
    end if;
    if pg_relation_is_updatable('16399', false) > 0 then
      if meridian.names_of('16411', '16399', '{{1259,16399,1},{1259,16399,2},{1259,16411,2},{1259,16411,3},{2606,16418,0},{2617,410,0}}') = '-1778255630189667159' then
        select (new).tenant::text, p.tenant::text from public.orders p where p.id operator(pg_catalog.=) (new).order_id and meridian.names_of('16411', '16399', '{{1259,16399,1},{1259,16399,2},{1259,16411,2},{1259,16411,3},{2606,16418,0},{2617,410,0}}') = '-1778255630189667159' for key share into own, wanted;
        if own is null and wanted is not null then
          new."tenant" := case when '16411'::regclass is not null then wanted end;
          return new;
        end if;
        if own = wanted then return new; end if;
      end if;
    end if;
  end if;
  select c.relation, t.attname as tenant, t.attnum as place, t.attnotnull as is_required,
      string_agg(quote_ident(coalesce(v.attname, c.via_column)), ' or ' order by c.position) as via,
      bool_or(c.is_composite or v.attname is null) as needs_lookup,
      string_agg(format(' and ($1).%1$I::text is not distinct from ($2).%1$I::text collate "C"', coalesce(v.attname, c.via_column)), '') as is_same into child
  from meridian.child_table c cross join lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.tenant_column or attnum = c.tenant_number)
  order by attname = c.tenant_column desc limit 1) t left join lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v on true
  where c.relation = root group by 1, 2, 3, 4;
  if not found then return new; end if;
  execute format('select ($1).%1$I::text, ($2).%1$I::text, ($1).%1$I = ($2).%1$I %2$s', child.tenant,
      case when tg_op = 'UPDATE' and not child.needs_lookup then child.is_same else 'and false' end)
    into own, was, is_kept using new, case tg_op when 'UPDATE' then old else new end;
  if is_kept then return new; end if;

  wanted := null;
  for link in select l.*, c as stored, v.attnum from meridian.child_table c, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v,
      meridian.parent_link(c, v.attnum, '($1)') l where c.relation = root order by c.position loop
    -- The lock is that of the foreign key. It waits for a parent that is changing its tenant.
    execute format('select * from (select num_nulls(%s) > 0) loose left join (select true, p.%I::text from %s p where %s for key share) parent on true',
      link.own_key, link.tenant, link.parent, link.matches) into is_null, is_found, theirs using new;
    if wanted is null then key := link.name; end if;
    continue when is_null;
    is_loose := false;
    if is_found is null and tg_when = 'BEFORE' then
      theirs := meridian.tenant_of_absent_parent(root, link.name, tg_op = 'INSERT', old, new);
      is_found := theirs is not null;
    end if;
    if is_found then has_parent := true; else missing := link.name; end if;
    if theirs <> wanted collate "C" then rival := link.name; end if;
    wanted := coalesce(wanted, theirs);
    if tg_when = 'AFTER' and theirs is not null then
      same_parents := concat(same_parents, format(' and exists (select from %s p where %s and %s)', link.parent, link.matches,
        (select matches from meridian.parent_link(link.stored, link.attnum, 'c'))));
    end if;
  end loop;
  -- The key may be deferred, or the application may change the other parent next. The commit then compares the tenants.
  if tg_when = 'BEFORE' and coalesce(missing, rival) is not null then perform set_config('meridian.parent_due', 'on', true); end if;

  if rival is not null then
    if tg_when = 'AFTER' then
      -- The row may have been changed or deleted since.
      execute format('select exists (select from %s c where true %s)', child.relation, same_parents) into is_found using new;
      if not is_found then return null; end if;
    elsif tg_op = 'UPDATE' then
      return new;
    end if;
    raise exception using errcode = case when meridian.would_be_caught('23503') then 'P0004' else '23503' end,
      message = pg_catalog.concat(format('meridian: the parents of a row of %I belong to different tenants', tg_table_name), case when meridian.would_be_caught('23503') then pg_catalog.format(' (SQLSTATE %s)', '23503') end), schema = tg_table_schema, table = tg_table_name, constraint = rival,
      detail = format('They are those of %I and %I.', key, rival),
      hint = 'Refer to parents of one tenant, or change the tenants of all of them in one transaction.';
  end if;

  if own is distinct from wanted
    and (wanted is not null or has_parent and not child.is_required and (col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.' and not ((select count(*) from meridian.child_table child_ where child_.relation = child.relation) > 1))) then
    if tg_when = 'AFTER' then
      -- Both may have changed since. A new row has been written under another tenant, and the streams of that one carry it.
      if not meridian.follow(child.relation, new, 'child') or col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.' and (tg_op = 'UPDATE' or not exists (select from meridian.filter group by reader
  having not bool_or(json_array_length(keys) = 1 and keys::text !~ '"(start|end)": *"[^"]'))) then return null; end if;
    elsif own is null or tg_op = 'UPDATE' and (own = was or col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.') then
      return jsonb_populate_record(new, jsonb_build_object(child.tenant, wanted));
    elsif tg_op = 'UPDATE' then
      -- The application may give the parent this tenant next.
      perform set_config('meridian.parent_due', 'on', true);
      return new;
    end if;
    raise exception using errcode = case when meridian.would_be_caught('23503') then 'P0004' else '23503' end,
      message = pg_catalog.concat(format('meridian: a row of %I and its parent belong to different tenants', tg_table_name), case when meridian.would_be_caught('23503') then pg_catalog.format(' (SQLSTATE %s)', '23503') end), schema = tg_table_schema, table = tg_table_name, constraint = key,
      hint = case when tg_op = 'UPDATE' then 'Change the tenant of the parent: its children follow.'
        when tg_when = 'AFTER' then 'Insert the parent first, or name its tenant with meridian.key.'
        else format('List the columns of the INSERT, and leave out %I.', child.tenant) end;
  end if;
  if tg_when = 'AFTER' or tg_op = 'UPDATE' or own is not null or has_parent and missing is null then return new; end if;

  wanted := coalesce(nullif(current_setting('meridian.key', true), ''),
    (select nullif(current_setting(name, true), '') from meridian.tenant_setting));
  -- Until then, the home has the row.
  if wanted is null and child.is_required and not is_loose and col_description(child.relation, child.place) is not distinct from 'Meridian fills this column with the tenant of the parent row.' then
    select low into wanted from meridian.shard where start_key = '';
  end if;
  if wanted is null and child.is_required then
    raise exception using errcode = case when is_loose then '23502' else '23503' end,
      schema = tg_table_schema, table = tg_table_name, constraint = coalesce(missing, key, ''),
      message = format('meridian: a row of %I has no parent by %s, so its tenant is unknown', tg_table_name, child.via),
      hint = 'Insert the parent first, or name its tenant with meridian.key.';
  end if;
  if wanted is null then return new; end if;
  return jsonb_populate_record(new, jsonb_build_object(child.tenant, wanted));
end $_$;

CREATE FUNCTION meridian.follow_value(i meridian.claimed_index, value text, writer bigint, image anyelement, is_taken boolean, may_be_held boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  hashed uuid := meridian.claim_hash(meridian.claim_key(), i.name, value);
  entry text collate "C" := concat(is_taken, left(hashed::text, 8), ';');
  begun text collate "C" := encode(timestamptz_send(statement_timestamp()), 'hex') || ';';
  changed text collate "C" := current_setting('meridian.changed_values', true);
begin
  if starts_with(changed, begun) then
    may_be_held := may_be_held or strpos(changed, concat(';', not is_taken, substr(entry, 2))) > 0 or strpos(changed, concat(not is_taken, '*')) > 0;
    if octet_length(changed) > 4000 then
      changed := concat(begun, case when strpos(changed, ';t') > 0 then 't*;' end, case when strpos(changed, ';f') > 0 then 'f*;' end);
    end if;
    changed := set_config('meridian.changed_values', changed || case strpos(changed, concat(is_taken, '*')) when 0 then entry else '' end, true);
  else
    changed := set_config('meridian.changed_values', begun || entry, true);
  end if;
  if may_be_held then
    perform meridian.settle_claim(i, value, writer, image);
  else
    perform meridian.assign_claim(i, hashed, writer, is_taken, case when is_taken then writer end);
  end if;
end $$;

CREATE FUNCTION meridian.forbid() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  if current_setting('meridian.migrating', true) = 'on' then return null; end if;
  raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: %s is not allowed on the sharded table %s', tg_argv[0], quote_ident(tg_table_name)), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: truncate.',
      hint = tg_argv[1];
end $$;

CREATE FUNCTION meridian.gauge(kind text, gate integer) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
begin
  return coalesce((
    select case when kind = 'meridian.until_' then meridian.lease_end(lease) when state = 'open' then opening else -opening end
    from meridian.shard s where s.gate = gauge.gate and state <> 'closed' and meridian.lease_end(lease) is not null
      and (xmax = '0' or not current_setting('transaction_isolation') in ('repeatable read', 'serializable'))), 0);
end $$;

CREATE FUNCTION meridian.give_up_tenant(own text, tenant text) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  is_home boolean := coalesce(tenant = '0', true);
  a bytea := case when is_home then '' else convert_to(lpad(tenant, 19, '0'), 'UTF8') end;
  b bytea := case when is_home then convert_to('0000000000000000001', 'UTF8') else a || decode('01', 'hex') end;
  next bigint := meridian.next_version();
begin
  perform meridian.put_copy(part.start_key, part.end_key, part.document - 'stream' - 'source' || jsonb_build_object('state', 'sealed', 'position',
      part.document -> 'position' || jsonb_strip_nulls(jsonb_build_object('n', m.n, 'wallMs', m.wall_ms, 'boot', m.boot, 'lsn', m.lsn, 'doubted', true))), next)
    from meridian.copies_in(a, b) part left join meridian.mark m on m.shard = '' and m.term = split_part(own, '_', 2)
    where part.document ->> 'state' = 'following' and part.document ->> 'stream' = own;
  if found then perform set_config('meridian.accepted', '', true), pg_notify('meridian_copies', ''); end if;
end $$;

CREATE FUNCTION meridian.global_obstacle(is_direct boolean) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
declare
  nodes text[] := (select awaited from meridian.reader_list);
  unconfirmed bigint := pg_sequence_last_value('meridian.unconfirmed_lsn');
begin
  if (nodes <> '{}' and (is_direct or unconfirmed > 0)) is not true or exists (select from meridian.forced where ended_ms is null and until_ms > meridian.now_ms()) then return null; end if;
  if is_direct then return 'direct'; end if;
  if exists (select from meridian.lacking_readers(nodes, least('0/0'::pg_lsn + unconfirmed, pg_current_wal_insert_lsn()))) then
    return 'overdue';
  end if;
  perform setval('meridian.unconfirmed_lsn', 0);
  return null;
end $$;

CREATE FUNCTION meridian.global_parents(changes jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
declare
  lookup record;
  is_there boolean;
  parents jsonb[] := '{}';
begin
  if changes = '[]' then return '[]'; end if;
  for lookup in select * from meridian.parent_lookups(changes) loop
    execute lookup.query into is_there;
    if is_there then parents := parents || lookup.parent; end if;
  end loop;
  return to_jsonb(parents);
end $$;

CREATE FUNCTION meridian.global_right() RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
declare
  now_ms bigint := meridian.now_ms();
  copy jsonb := (select document from meridian.copy where start_key = '');
  home_node text := (select home from meridian.reader_list);
  end_ms bigint := (select case when id is null then meridian.now_ms() + 2000
    when state <> 'closed' then meridian.lease_end(lease) end from meridian.shard where start_key = '');
  is_whole boolean := copy -> 'isEmpty' is null and copy -> 'refusal' is null and copy #> '{unproven,difference}' is null;
begin
  if home_node is null or exists (select from meridian.forced where ended_ms is null and until_ms > meridian.now_ms()) then return '{}'; end if;
  -- The stream of a copy that was given up confirms rows that it skips. That matters only while its source is still the home.
  if (is_whole and (copy ->> 'state' in ('following', 'leading') or copy -> 'position' ? 'barrier'
        or coalesce(copy -> 'position', copy -> 'was') ->> 'node' <> home_node)) is true then
    end_ms := greatest(end_ms, pg_sequence_last_value('meridian.right_until'));
  end if;
  return jsonb_build_object('globalRightMs', least(greatest(end_ms - now_ms, 0), 2000),
    'homeNode', (select copy -> 'source' from meridian.mark where is_whole and copy ->> 'state' = 'following'
      and shard = '' and term = split_part(copy ->> 'stream', '_', 2) and meridian.is_sound(copy ->> 'stream', tables)));
end $$;

CREATE FUNCTION meridian.guard_keys() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "IntervalStyle" TO 'postgres'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    SET "DateStyle" TO 'ISO, MDY'
    SET lc_monetary TO 'C'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
declare
  has_old_snapshot boolean := current_setting('transaction_isolation') in ('repeatable read', 'serializable');
  query text;
  old_image jsonb := '{}';
  new_image jsonb;
  r record;
begin
  if current_setting('meridian.rows', true) = 'unfenced'
    or not exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(tg_relid), tg_relid)) then return new; end if;
  if tg_op = 'INSERT' and not has_old_snapshot and not exists (select from meridian.tombstone) then return new; end if;
  query := meridian.image_query(tg_relid);
  execute query into new_image using new;
  if tg_op = 'UPDATE' then execute query into old_image using old; end if;
  if old_image = new_image then return new; end if;
  for r in select * from meridian.referable_keys(tg_relid, old_image) except select * from meridian.referable_keys(tg_relid, new_image) loop
    if r.action <> 'p' then
      continue when meridian.holds_all(tg_relid);
      raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a key of the global rows of %s cannot change, because tenants of other regions can refer to it', quote_ident(tg_table_name)), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: global-key-change.',
      hint = 'Insert a new row, let the tenants refer to that, and delete the old one.', schema = tg_table_schema, table = tg_table_name;
    end if;
    perform meridian.guard_period(tg_relid, old, new, false);
    -- PostgreSQL checks that the rows of this database stay covered. The tombstone makes the other databases check theirs.
    insert into meridian.tombstone values (r.relation, r.key) on conflict do nothing;
  end loop;
  if tg_when = 'BEFORE' then return new; end if;
  for r in select relation, key from meridian.referable_keys(tg_relid, new_image) where action <> 'p'
      except select relation, key from meridian.referable_keys(tg_relid, old_image) loop
    if exists (select from meridian.tombstone where relation = r.relation and key = r.key) then
      if meridian.holds_all(tg_relid) and not meridian.awaits_cascade(r.relation, r.key) then
        delete from meridian.tombstone where relation = r.relation and key = r.key;
        continue;
      end if;
      raise exception using errcode = case when meridian.would_be_caught('55000') then 'P0004' else '55000' end,
      message = pg_catalog.concat(format('meridian: a row of %s with this key was deleted, and its cascade has not ended in all regions', r.relation), case when meridian.would_be_caught('55000') then pg_catalog.format(' (SQLSTATE %s)', '55000') end), schema = tg_table_schema, table = tg_table_name,
        hint = 'Use another key, or try again later. If it lasts, see meridian status.';
    end if;
    -- A tombstone that the snapshot hides fails this with 40001.
    continue when not has_old_snapshot;
    begin
      insert into meridian.tombstone values (r.relation, r.key) on conflict do nothing;
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
  end loop;
  return null;
end $$;

CREATE FUNCTION meridian.guard_period(part regclass, old_row anyelement, new_row anyelement, is_deleted boolean) RETURNS void
    LANGUAGE plpgsql
    AS $_$
declare
  fk record;
  is_kept boolean := false;
begin
  if not pg_sequence_last_value('meridian.check_tickets') is not null or meridian.coverage() ->> 'state' in ('owner', 'complete') then return; end if;
  for fk in select conname, string_agg(format(case n when cardinality(confkey) then '($2).%1$I @> ($1).%1$I'
        else '($2).%1$I::text = ($1).%1$I::text' end, attname), ' and ') as keeps
      from pg_constraint c cross join unnest(confkey) with ordinality k (number, n) join pg_attribute on (attrelid, attnum) = (confrelid, number)
      where contype = 'f' and conparentid = 0 and coalesce(pg_partition_root(confrelid), confrelid) = coalesce(pg_partition_root(part), part)
        and exists (select from pg_index where indexrelid = c.conindid and indisexclusion) and exists (select from pg_trigger where tgconstraint = c.oid) and not exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column = '') group by c.oid, conname loop
    if not is_deleted then execute 'select ' || fk.keeps into is_kept using old_row, new_row; end if;
    continue when is_kept;
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a period of the global rows of %s cannot be removed or shortened, because this database lacks tenants that can refer to it', part), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: global-period-change.',
      hint = 'Move the home to a region that has a copy of every tenant.', constraint = fk.conname;
  end loop;
end $_$;

CREATE FUNCTION meridian.has_changed(part oid, was anyelement, becomes anyelement) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if was is not distinct from becomes then return false; end if;
  if (current_setting('meridian.migrating', true) = 'on') is not true then perform meridian.admit_change(part, was::bigint, becomes::bigint); end if;
  return meridian.tell_change(part, was::bigint, becomes::bigint);
end $$;

CREATE FUNCTION meridian.has_mark_after(stream text, ms bigint) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  select exists (select from meridian.mark where shard = '' and term = split_part(stream, '_', 2) and wall_ms > ms) $$;

CREATE FUNCTION meridian.has_origin_as_agent() RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if has_function_privilege('pg_catalog.pg_replication_origin_session_is_setup'::regproc, 'execute') then return pg_replication_origin_session_is_setup(); end if;
  return null;
end $$;

CREATE FUNCTION meridian.has_vote(request uuid, vote text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if current_setting('transaction_isolation') not in ('repeatable read', 'serializable') then
    return exists (select from meridian.mixed_request where ballot = request || has_vote.vote);
  end if;
  insert into meridian.mixed_request (id, ballot) values (gen_random_uuid(), request || vote);
  raise sqlstate 'MD010';
exception
  when unique_violation then return true;
  when sqlstate 'MD010' then return false;
end $$;

CREATE FUNCTION meridian.hmac(key bytea, message bytea) RETURNS bytea
    LANGUAGE plpgsql IMMUTABLE
    AS $$
declare
  pads record := meridian.hmac_pads(key);
begin
  return sha256(pads.outer_pad || sha256(pads.inner_pad || message));
end $$;

CREATE FUNCTION meridian.hmac_pads(key bytea, OUT inner_pad bytea, OUT outer_pad bytea) RETURNS record
    LANGUAGE plpgsql IMMUTABLE
    AS $$
begin
  if length(key) > 64 then key := sha256(key); end if;
  key := key || decode(repeat('00', 64 - length(key)), 'hex');
  inner_pad := meridian.xor(key, decode(repeat('36', 64), 'hex'));
  outer_pad := meridian.xor(key, decode(repeat('5c', 64), 'hex'));
end $$;

CREATE FUNCTION meridian.holds_all(part regclass) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  entry text := concat(' ', part::oid, ';');
  s record;
begin
  if strpos(current_setting('meridian.holds_all', true), entry) > 0 then return true; end if;
  perform pg_advisory_xact_lock_shared(1296388671, version) from meridian.fence;
  select bool_and(start_key = below) and bool_or(end_key = '') as is_whole, bool_and(opening is null or state = 'open') as is_open,
      (select version from meridian.fence) as seen into s
    from (select *, lag(end_key, 1, '') over (order by start_key) as below from meridian.shard) shards;
  if s.is_whole is not true then return false; end if;
  if not s.is_open or pg_sequence_last_value('meridian.narrowed') > s.seen then
    perform meridian.refuse('RANGE_FROZEN', 'This write concerns all tenants, and a range is not open.');
  end if;
  insert into meridian.mixed_write values (pg_current_xact_id(), meridian.now_ms(), '/*;', entry, '');
  perform set_config('meridian.holds_all', concat(current_setting('meridian.holds_all', true), entry), true);
  return true;
end $$;

CREATE FUNCTION meridian.hush() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if has_function_privilege(to_regproc('meridian.hide_errors'), 'execute') then perform meridian.hide_errors(); end if;
end $$;

CREATE FUNCTION meridian.id_sequences() RETURNS TABLE(sequence regclass, name text, step bigint, cache bigint, top bigint)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
#variable_conflict use_column
begin
  return query select seqrelid::regclass, seqrelid::regclass::text, seqincrement, seqcache, least(seqmax, min(case coalesce(nullif(typbasetype, 0), atttypid)
  when 'int2'::regtype then 32767 when 'int4'::regtype then 2147483647 end))
    from (
  select sequence, relation, number, tenant_column
  from (
  select refobjid as sequence, adrelid as relation, adnum as number from pg_attrdef f
    join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid and refclassid = 'pg_class'::regclass
  union all select objid, refobjid, refobjsubid from pg_sequence
    join pg_depend on classid = 'pg_class'::regclass and objid = seqrelid and refclassid = classid and deptype = 'i'
  union all select refobjid, attrelid, attnum from pg_depend
    join pg_attribute on atttypid = objid and attrelid in (select relation from meridian.listed_table)
    where classid = 'pg_type'::regclass and refclassid = 'pg_class'::regclass and refobjid in (select seqrelid from pg_sequence)) feeds join meridian.listed_table using (relation)
    full join (
  select s.seqrelid from pg_sequence s
  where (select relpersistence <> 't' and relnamespace is distinct from to_regnamespace('meridian') from pg_class where oid = s.seqrelid)
    and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = s.seqrelid and (deptype = 'e'
      or refclassid = classid and deptype in ('a', 'i') and coalesce(pg_partition_root(refobjid)::oid, refobjid) not in (select relation::oid from meridian.listed_table)) offset 0)) non_local (sequence) using (sequence)) watched join pg_sequence on seqrelid = sequence
      left join pg_attribute on (attrelid, attnum) = (relation, number) left join pg_type y on y.oid = atttypid
    where (tenant_column is not null or relation is null) and seqincrement > 0 and seqincrement % 16 = 0 and not seqcycle
      and has_sequence_privilege(seqrelid, 'select')
      and has_schema_privilege((select relnamespace from pg_class where oid = seqrelid), 'usage')
    group by seqrelid, seqincrement, seqcache, seqmax having bool_or(attname = tenant_column) is not true;
end $$;

CREATE FUNCTION meridian.image_query(part regclass) RETURNS text
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $_$
begin
  return (select concat('select jsonb_build_object(', string_agg(format('%L, %s', attname, (
  select format(case
    when y.typoutput::text ~ '(^|[.])citextout$' then 'lower(%s::text collate "default")'
    when exists (select from pg_cast join pg_type source on source.oid = castsource
                 where casttarget = 'json'::regtype and source.typoutput = y.typoutput and source.typtype = 'b' and source.oid > 16383)
      then 'case when num_nulls(%1$s) = 0 then concat(%1$s) end'
    else '%s' end, format('($1).%I', attname))
  from pg_type y where y.oid = atttypid)), ', '), ')')
    from (select distinct attname, atttypid from pg_trigger join pg_constraint c on c.oid = tgconstraint
      and tgrelid = any(array(select pg_partition_ancestors(part)::oid) || part::oid) and confrelid = tgrelid and conparentid = 0
      and not exists (select from meridian.listed_table t
                      where t.relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column = '') join pg_attribute on attrelid = confrelid and attnum = any(confkey)) referred);
end $_$;

CREATE FUNCTION meridian.image_sql(root regclass, alias text) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $_$
begin
  return (select format('jsonb_object(%L::text[], array[%s])', array_agg(attname),
      string_agg(format('case when num_nulls(%1$s.%2$I) = 0 then concat(%1$s.%2$I) collate "C" end', alias, attname), ', '))
    from pg_attribute where attrelid = root and attnum > 0 and not attisdropped and attgenerated <> 'v');
end $_$;

CREATE FUNCTION meridian.index_keys() RETURNS TABLE(name text, keys text[], predicate text)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $$
begin
  return query select s.name, array[
      concat(s.relation, array(select pg_get_indexdef(i.indexrelid, k, false) collate "C" from generate_series(1, i.indnkeyatts) k order by 1)),
      concat_ws(' ', system_identifier, i.indrelid, array(select unnest((i.indkey::int2[])[0:i.indnkeyatts - 1]) order by 1), regexp_replace(i.indexprs::text, ' :location -?[0-9]+', '', 'g'))],
    concat(regexp_replace(i.indpred::text, ' :location -?[0-9]+', '', 'g'))
  from meridian.spanning_indexes() s join pg_index i on i.indexrelid = s.index, pg_control_system();
end $$;

CREATE FUNCTION meridian.index_shape(target regclass, index_name text, numbers integer[]) RETURNS text
    LANGUAGE sql IMMUTABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $$
  select concat(pg_get_indexdef(to_regclass(case cardinality(parse_ident(index_name)) when 1 then 'public.' else '' end || index_name)), ' ', string_agg(identity, ' ' order by number))
  from unnest(numbers) number, pg_identify_object('pg_class'::regclass, target, number)
$$;

CREATE FUNCTION meridian.insert_claim(image jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  c meridian.claim := jsonb_populate_record(null::meridian.claim, image);
begin
  insert into meridian.claim select (c).* on conflict do nothing;
  if found then return; end if;
  perform meridian.refuse_duplicate(index_name) from meridian.claim
    where (index_name, hash) = (c.index_name, c.hash) and (tenant = c.tenant) is not true;
  -- The tenant's own earlier claim had not reached its database yet.
  perform meridian.raise_conflict('a unique value');
end $$;

CREATE FUNCTION meridian.is_sound(stream text, tables text) RETURNS boolean
    LANGUAGE sql
    AS $_$
  select exists (select from meridian.stream s join pg_catalog.pg_subscription sub on subname = s.name
    where s.name = $1 and document ->> 'tables' = $2 and document ->> 'timeline' = meridian.timeline()
      and subdbid = (select oid from pg_catalog.pg_database where datname = current_database())
      and not exists (select from pg_catalog.pg_subscription_rel where srsubid = sub.oid and srsubstate <> 'r')
      and not exists (select from meridian.proof where id = split_part($1, '_', 2) and has_hole)) $_$;

CREATE FUNCTION meridian.is_source(own text, tenant text) RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  -- Unlike PERFORM, an assignment does not start the executor. The query below takes its snapshot after this lock.
  is_locked boolean := pg_advisory_xact_lock_shared(1296388697, hashtext(own)) is not null;
  key bytea := convert_to(lpad(tenant, 19, '0'), 'UTF8');
  is_own boolean;
begin
  if (current_setting('meridian.restart', true) in ('noted', 'marked')) is not true then perform meridian.note_restart(own); end if;
  if (current_setting('meridian.source_list_version', true) = concat(own, ' ', pg_sequence_last_value('meridian.copy_writer'))) is not true then perform meridian.list_sources(own); end if;
  select (stream = own) is true into is_own from meridian.copy where start_key <= key order by start_key desc limit 1;
  return is_own is true;
end $$;

CREATE FUNCTION meridian.is_upsert() RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  callers text;
begin
  get diagnostics callers = pg_context;
  return concat(current_query(), callers) ~* 'on[[:space:]]+conflict';
end $$;

CREATE FUNCTION meridian.keep_barrier() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  if exists (select from meridian.migration where state in ('open', 'prepared') and until_ms is not null) then
    raise exception using errcode = 'MD001', message = 'meridian: a migration keeps the writes paused';
  end if;
  return new;
end $$;

CREATE FUNCTION meridian.keep_generated() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
declare
  noted text := coalesce(nullif(current_setting('meridian.generated', true), ''), '[]');
  earlier jsonb := convert_from(decode(nullif(substr(current_setting('meridian.replayed', true), 2), ''), 'hex'), 'UTF8');
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  -- The tables in which this transaction has found no generated column that its role may set. The query itself is not kept in
  -- a setting, because the caller of a SECURITY DEFINER function could replace it.
  plain text := current_setting('meridian.plain_tables', true);
  tag text := concat(' ', root::oid, '/', current_user, ';');
  query text;
  digest text;
  generated jsonb;
  place integer;
begin
  -- Only a transaction that has written no tenant is replayed with its values. The global rows may have a gate of their own.
  if noted = 'too many' or strpos(plain, tag) > 0
    or earlier is null and current_setting('meridian.gates', true) like '%; %' then return new; end if;
  select format('select row(%s)::text, (select to_jsonb(g.*) from (select %s) g)',
      string_agg(format(stable_form, field), ', ' order by attname) filter (where not is_generated),
      string_agg(field, ', ') filter (where is_generated)) into query
    from (select attname, format('($1).%I', attname) as field, coalesce(nullif(typbasetype, 0), atttypid) = any('{int2,int4,int8,uuid,text,varchar,timestamp,timestamptz}'::regtype[])
      and (attidentity <> '' or coalesce(pg_get_expr(adbin, adrelid), typdefault, '') ~* '(nextval|now|timestamp|random[a-z0-9_]*|uuid[a-z0-9_]*)[(]|current_timestamp|localtimestamp')
      and has_column_privilege(attrelid, attnum, 'insert') and has_column_privilege(attrelid, attnum, 'select') as is_generated,
        -- now() is later in the replay.
        case when atttypid = any('{timestamp,timestamptz}'::regtype[])
          then 'nullif(%s, now()::' || format_type(atttypid, atttypmod) || ')' else '%s' end as stable_form
      from pg_attribute join pg_type t on t.oid = atttypid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
      where attrelid = root and attnum > 0 and not attisdropped and attgenerated = '') columns
    having bool_or(is_generated);
  if query is null then
    perform set_config('meridian.plain_tables', concat(plain, tag), true);
    return new;
  end if;
  execute query into digest, generated using new;
  digest := left(encode(sha256(convert_to(root::text || digest, 'UTF8')), 'base64'), 16);
  select min(n) - 1 into place from jsonb_array_elements(earlier) with ordinality e (entry, n) where entry ->> 0 = digest;
  if place is not null then
    select jsonb_object_agg(key, coalesce(earlier -> place -> 1 -> key, value)) into generated from jsonb_each(generated);
    new := jsonb_populate_record(new, generated);
    perform set_config('meridian.replayed', 'x' || encode(convert_to((earlier - place)::text, 'UTF8'), 'hex'), true);
    -- currval and lastval would return an id that no row has. Now they fail instead.
    discard sequences;
  end if;
  noted := noted::jsonb || jsonb_build_array(jsonb_build_array(digest, generated, extract(epoch from statement_timestamp())));
  perform set_config('meridian.generated', case when octet_length(noted) > 8000 then 'too many' else noted end, true);
  return new;
end $_$;

CREATE FUNCTION meridian.key_condition(root regclass, image jsonb) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return (select string_agg(format('r.%I operator(%s.%s) %L::%s', attname, oprnamespace::regnamespace, oprname, image ->> attname,
      format_type(atttypid, atttypmod)), ' and ' order by n)
    from (select indkey, indclass from pg_index where indrelid = root and (indisprimary or indisreplident) and not indisexclusion
          order by indisprimary desc limit 1) i
      cross join unnest(indkey::int2[], indclass::oid[]) with ordinality k (number, class, n)
      join pg_attribute on attrelid = root and attnum = number join pg_opclass c on c.oid = class
      join pg_amop on (amopfamily, amoplefttype, amoprighttype, amopstrategy) = (opcfamily, opcintype, opcintype, 3)
      join pg_operator o on o.oid = amopopr);
end $$;

CREATE FUNCTION meridian.key_of_any_tenant(part regclass) RETURNS name
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  k record;
begin
  for k in select conname, conrelid, conkey from pg_trigger join pg_constraint c on c.oid = tgconstraint
        join meridian.listed_table t on t.relation = coalesce(pg_partition_root(conrelid), conrelid) and t.tenant_column <> ''
      where tgrelid in (part, pg_partition_root(part)) and confrelid = tgrelid and conparentid = 0
        and not exists (select from pg_attribute where attrelid = conrelid and attnum = any(conkey) and attname = t.tenant_column) loop
    if not to_regproc('meridian.follow') is not null then return k.conname; end if;
    perform from meridian.child_table c, lateral (
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = c.relation and not attisdropped and (attname = c.via_column or attnum = c.via_number)
  order by attname = c.via_column desc limit 1) v where relation = k.conrelid and attnum = any(k.conkey)
      and not ((select count(*) from meridian.child_table child_ where child_.relation = k.conrelid) > 1);
    if not found then return k.conname; end if;
  end loop;
  return null;
end $$;

CREATE FUNCTION meridian.keys_to_tenants(root regclass) RETURNS TABLE(name name, columns text[], image text, lookup text)
    LANGUAGE plpgsql STABLE
    AS $_$
begin
  return query select conname, own, format('select jsonb_object(%L::text[], array[%s])', own, texts),
      format('select true, p.%I::text from %s p where %s', referenced.tenant_column, confrelid::regclass, matches)
    from pg_constraint fk
      join meridian.listed_table child on child.relation = conrelid and conrelid = root
        and contype = 'f' and conparentid = 0 and exists (select from pg_trigger where tgconstraint = fk.oid)
      join meridian.listed_table referenced on referenced.relation = coalesce(pg_partition_root(confrelid), confrelid)
        and referenced.tenant_column <> '',
      lateral (select array_agg(c.attname::text) as own, string_agg(format('($1).%I::text collate "C"', c.attname), ', ') as texts,
          string_agg(format('p.%I operator(%s.%s) ($1 ->> %L)::%s', p.attname, oprnamespace::regnamespace, oprname, c.attname,
            format_type(c.atttypid, c.atttypmod)), ' and ') as matches
        from unnest(conkey, confkey, conpfeqop) u (ours, theirs, equals) join pg_operator o on o.oid = equals
          join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)) parts
    order by fk.oid;
end $_$;

CREATE FUNCTION meridian.lacking_readers(nodes text[], asked pg_lsn) RETURNS TABLE(reader text, is_active boolean, is_steady boolean, has_marks boolean)
    LANGUAGE plpgsql
    AS $$
declare
  is_home boolean := (select document ->> 'state' = 'leading' and document #> '{position,barrier}' is null
    from meridian.copy where start_key = '');
begin
  return query with slots as materialized (
      select slot_name, active, confirmed_flush_lsn as confirmed, f.reader,
        not exists (select from meridian.filter where name = 'meridian_' || split_part(slot_name, '_', 2)) as is_steady
      from pg_replication_slots join meridian.filter f on f.name = 'meridian_' || split_part(slot_name, '_', 3)
      where database = current_database())
    select wanted, slot.active, slot.is_steady, exists (
        select from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        where s.document ->> 'kind' = 'steady' and s.document ->> 'source' = wanted and m.wall_ms >= meridian.now_ms() - 1500)
    from unnest(nodes) wanted left join meridian.reader named on named.node = wanted and is_home
      -- A reader has several steady slots for a while after it has replaced its subscription.
      left join lateral (select * from slots s where s.reader = wanted and coalesce(slot_name = named.subscription, s.is_steady)
        order by confirmed >= asked desc nulls last, s.active desc limit 1) slot on true
    where (slot.confirmed >= asked) is not true;
end $$;

CREATE FUNCTION meridian.lacks(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if tenant is null or tenant < 0 or meridian.owns(tenant) then return false; end if;
  return (select document is not null from meridian.copy where start_key <= convert_to(lpad(tenant::text, 19, '0'), 'UTF8') order by start_key desc limit 1) is not true;
end $$;

CREATE FUNCTION meridian.lead_children() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
begin
  perform meridian.follow(relation, new, 'parent')
    from (select distinct relation from meridian.child_table where parent = coalesce(pg_partition_root(tg_relid), tg_relid)) children;
  return null;
end $$;

CREATE FUNCTION meridian.leads_global_rows() RETURNS boolean
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  return exists (select from meridian.copy where start_key = '' and document ->> 'state' = 'leading');
end $$;

CREATE SEQUENCE meridian.openings
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE FUNCTION meridian.lease_end(lease integer) RETURNS bigint
    LANGUAGE sql
    RETURN (CASE WHEN (pg_sequence_last_value(('meridian.leased_in'::text)::regclass) <> ((hashtextextended(pg_relation_filepath('meridian.openings'::regclass), ((date_part('epoch'::text, pg_postmaster_start_time()) * (1000)::double precision))::bigint) & '549755813887'::bigint) | (2)::bigint)) THEN array_fill(NULL::bigint, ARRAY[1]) ELSE array_replace(ARRAY[pg_sequence_last_value((textcat('meridian.lease_'::text, (lease)::text))::regclass)], ((hashtextextended(pg_relation_filepath('meridian.openings'::regclass), ((date_part('epoch'::text, pg_postmaster_start_time()) * (1000)::double precision))::bigint) & '549755813887'::bigint) | (2)::bigint), '253370764800000'::bigint) END)[1];

CREATE FUNCTION meridian.lease_ends() RETURNS bigint[]
    LANGUAGE plpgsql
    AS $$
begin
  return case when pg_sequence_last_value('meridian.leased_in'::text::regclass) <> (hashtextextended(pg_relation_filepath('meridian.openings'),
    (date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint) & 549755813887 | 2) then array_fill(null::bigint, array[32])
    else array_replace(array[pg_sequence_last_value('meridian.lease_1'),
    pg_sequence_last_value('meridian.lease_2'),
    pg_sequence_last_value('meridian.lease_3'),
    pg_sequence_last_value('meridian.lease_4'),
    pg_sequence_last_value('meridian.lease_5'),
    pg_sequence_last_value('meridian.lease_6'),
    pg_sequence_last_value('meridian.lease_7'),
    pg_sequence_last_value('meridian.lease_8'),
    pg_sequence_last_value('meridian.lease_9'),
    pg_sequence_last_value('meridian.lease_10'),
    pg_sequence_last_value('meridian.lease_11'),
    pg_sequence_last_value('meridian.lease_12'),
    pg_sequence_last_value('meridian.lease_13'),
    pg_sequence_last_value('meridian.lease_14'),
    pg_sequence_last_value('meridian.lease_15'),
    pg_sequence_last_value('meridian.lease_16'),
    pg_sequence_last_value('meridian.lease_17'),
    pg_sequence_last_value('meridian.lease_18'),
    pg_sequence_last_value('meridian.lease_19'),
    pg_sequence_last_value('meridian.lease_20'),
    pg_sequence_last_value('meridian.lease_21'),
    pg_sequence_last_value('meridian.lease_22'),
    pg_sequence_last_value('meridian.lease_23'),
    pg_sequence_last_value('meridian.lease_24'),
    pg_sequence_last_value('meridian.lease_25'),
    pg_sequence_last_value('meridian.lease_26'),
    pg_sequence_last_value('meridian.lease_27'),
    pg_sequence_last_value('meridian.lease_28'),
    pg_sequence_last_value('meridian.lease_29'),
    pg_sequence_last_value('meridian.lease_30'),
    pg_sequence_last_value('meridian.lease_31'),
    pg_sequence_last_value('meridian.lease_32')], (hashtextextended(pg_relation_filepath('meridian.openings'),
    (date_part('epoch', pg_postmaster_start_time()) * 1000)::bigint) & 549755813887 | 2), 253370764800000) end;
end $$;

CREATE FUNCTION meridian.leaves_out(tenant anyelement) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  if current_setting('meridian.rows', true) <> '' then return meridian.passes_over(tenant::bigint); end if;
  return false;
end $$;

CREATE FUNCTION meridian.list_sources(own text) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  writer xid8 := pg_sequence_last_value('meridian.copy_writer')::text::xid8;
  list text;
begin
  -- With a list, the guard no longer records the restart of its worker. A snapshot can count its own transaction as ended.
  if (current_setting('meridian.restart', true) in ('noted', 'marked')) is not true or writer = pg_current_xact_id_if_assigned()
    or not pg_visible_in_snapshot(writer, pg_current_snapshot()) then return; end if;
  select concat(string_agg(('x' || encode(start_key, 'hex')), ' ' order by start_key)) into list
    from (select start_key, is_own, lag(is_own, 1, false) over (order by start_key) as was_own
      from (select start_key, (stream = own) is true and row_number() over (order by start_key) < 10000 as is_own
        from meridian.copy order by start_key limit 10000) first) pairs
    where is_own <> was_own;
  perform set_config('meridian.source_list', case when length(list) > 8000 then '' else list end, false),
    set_config('meridian.source_list_version', concat(own, ' ', writer), false);
end $$;

CREATE FUNCTION meridian.local_names() RETURNS SETOF name
    LANGUAGE sql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$select relname from meridian.local_table join pg_class c on c.oid = relation$$;

CREATE FUNCTION meridian.log_changed_keys() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
declare
  its_source text collate "default" := tg_table_name;
  next bigint := coalesce((select n from meridian.changed_keys where source = its_source order by 1 desc limit 1), 0) + 1;
  first_key text := '';
  last_end text := 'g';
begin
  if tg_op <> 'TRUNCATE' and its_source = 'shard' then
    select min(encode(start_key, 'hex') collate "C"), max(coalesce(nullif(encode(end_key, 'hex') collate "C", ''), 'g')) into first_key, last_end from changed;
  elsif tg_op <> 'TRUNCATE' then
    -- A copy reaches up to the next row.
    select min(encode(start_key, 'hex') collate "C"), max(encode(start_key, 'hex') collate "C") into first_key, last_end from changed;
    last_end := coalesce(nullif(encode((select start_key from meridian.copy where start_key > decode(last_end, 'hex') order by 1 limit 1), 'hex') collate "C", ''), 'g');
  end if;
  if first_key is null then return null; end if;
  insert into meridian.changed_keys values (its_source, next, first_key, last_end);
  delete from meridian.changed_keys where source = its_source and n = next - 100;
  return null;
end $$;

CREATE FUNCTION meridian.look_for_changes() RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'on'
    SET jit TO 'off'
    AS $$
declare
  horizon bigint := pg_snapshot_xmin(pg_current_snapshot())::text::bigint;
  -- The setting passes the digest on to meridian.pulse.
  digest bigint := set_config('meridian.catalog_digest', meridian.catalog_digest()::text, true);
  is_calm boolean := true;
  changed record;
  what text;
  lasting text;
  place text;
  doubt jsonb;
begin
  -- An upgrade and uninstall change the triggers.
  if not exists (select from meridian.installation where complete and version >= 7) then
    delete from meridian.seen;
    return '{}';
  end if;
  if digest = pg_sequence_last_value('meridian.seen_catalog') then
    perform setval('meridian.seen_before', horizon);
    return '{}';
  end if;
  place := (select 'in the database of ' || node || ', ' from meridian.agent);
  lasting := coalesce((
    select min(case when c.oid is null then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('was dropped. Run `meridian postgres install` in every region, with a tables file that lacks it', c.oid::regclass)
      when c.relkind = 'r' and c.relpersistence <> 'p' then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('is unlogged, so its rows are not copied. Run: ALTER TABLE %s SET LOGGED', c.oid::regclass)
      when c.relkind = 'f' then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('is a foreign partition, so its rows are not copied. Detach it', c.oid::regclass)
      when c.oid = t.relation and (exists (select from pg_inherits where inhrelid = c.oid)
      or c.relkind = 'r' and exists (select from pg_inherits where inhparent = c.oid)) then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('has got a parent, or a child by INHERITS, whose rows are not copied. Undo that', c.oid::regclass)
      when c.oid is not null and (select count(*) from pg_trigger
      where tgrelid = c.oid and tgname = any('{meridian_guard_write,meridian_guard_delete}') and tgenabled in ('R', 'A')) < 2 then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('has lost the triggers that keep out the rows of former owners. Streams to this database stand still until the agent has restored them', c.oid::regclass)
      when c.relkind = 'r' and current_setting('server_version_num')::integer <@ any('{"[160000,160016)","[170000,170012)","[180000,180007)"}'::int4range[]) and exists (select from pg_index where indexrelid = coalesce((select indexrelid from pg_index where indrelid = c.oid and indisvalid and indimmediate
  and (indisprimary or indisreplident and c.relreplident = 'i') order by indisreplident desc limit 1), (
  select min(indexrelid) from pg_index join pg_class i on i.oid = indexrelid join pg_am on pg_am.oid = i.relam
    join pg_attribute on attrelid = indrelid and attnum = indkey[0]
  where indrelid = c.oid and indislive and indpred is null and attgenerated = ''
    and (amname = 'btree' or not indisvalid and amname not in ('gin', 'brin')))) and not indisvalid) then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('has no key, and an index that is unfinished or invalid, so PostgreSQL before 16.16, 17.12 and 18.7 can skip its replicated updates and deletes. Wait for the build, drop an invalid index, or update PostgreSQL', c.oid::regclass)
      when current_setting('server_version_num')::integer between 180000 and 180006 and exists (
  select from pg_index join pg_opclass on pg_opclass.oid = any(indclass) where indexrelid = (select indexrelid from pg_index where indrelid = c.oid and indisvalid and indimmediate
  and (indisprimary or indisreplident and c.relreplident = 'i') order by indisreplident desc limit 1) and indisexclusion and opcintype = 'anymultirange'::regtype) then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('has a multirange in its key, so PostgreSQL before 18.7 can replicate an update or a delete to the wrong row. Update PostgreSQL', c.oid::regclass)
      when current_setting('server_version_num')::integer < 150003 and c.relkind = 'r' and (select indexrelid from pg_index where indrelid = c.oid and indisvalid and indimmediate
  and (indisprimary or indisreplident and c.relreplident = 'i') order by indisreplident desc limit 1) is null
  and exists (select from pg_attribute where attrelid = c.oid and (attisdropped or attgenerated <> '')) then case when c.oid is null then 'a listed table ' else format('the table %s ', concat((select nspname || '.' from pg_namespace where oid = c.relnamespace and nspname <> 'public'), c.relname)) end
     || format('has no key, and a dropped or generated column, so PostgreSQL before 15.3 skips its replicated updates and deletes. Update PostgreSQL', c.oid::regclass) end) from (
  with recursive part (root, oid) as (
    select relation, relation::oid from meridian.listed_table where tenant_column is not null
    union all select root, inhrelid from part join pg_inherits on inhparent = part.oid join pg_class on pg_class.oid = inhrelid and relispartition
  ) table part) part join meridian.listed_table t on t.relation = part.root left join pg_class c on c.oid = part.oid),
    (select min(format('the publication %s has other options than the agent gave it', breaker)) from (select pubname from meridian.stamp join pg_publication on pubname = name where not (pubinsert and pubupdate and pubdelete and pubviaroot) or pubtruncate) found (breaker)), (select min(format('the subscription %s was told to skip a transaction', breaker)) from (select subname from pg_subscription join meridian.stream on name = subname
      where subdbid = (select oid from pg_database where datname = current_database()) and subskiplsn <> '0/0') found (breaker)));
  for changed in select relation, now.state, states, last
      from (select * from meridian.table_states() union all select 'meridian.seen', coalesce(to_jsonb(lasting), 'null')) now
      full join (select relation, array_agg(state order by n desc) as states, max(n) as last from meridian.seen group by 1) was using (relation)
      where states is distinct from array[now.state] loop
    is_calm := false;
    if what is null and changed.state <> all(changed.states) then
      begin
        what := meridian.change_of(changed.relation, changed.states[1], changed.state);
      exception when lock_not_available then continue;
      end;
    end if;
    delete from meridian.seen where relation = changed.relation and n <= changed.last;
    insert into meridian.seen (relation, state) select changed.relation, changed.state where changed.state is not null;
  end loop;
  if what is not null then raise log 'meridian: the copies are in doubt, because %', what; end if;
  -- A rollback would not undo setval, so it runs only if nothing had to be recorded.
  if is_calm then perform setval('meridian.seen_before', horizon); end if;
  if is_calm and lasting is null then perform setval('meridian.seen_catalog', digest); end if;
  if lasting is not null then
    doubt := jsonb_build_object('difference', concat(place, lasting, '. Until then, this copy cannot take over'), 'lasts', true);
  elsif what is not null then
    doubt := jsonb_build_object('difference', concat(place, what, '. This copy cannot take over until it has been compared'));
  else
    return '{}';
  end if;
  perform meridian.doubt(null, doubt);
  return jsonb_build_object('doubt', doubt);
end $$;

CREATE FUNCTION meridian.look_up(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  held text collate "C" := coalesce(current_setting('meridian.gates', true), '');
  tag text collate "C" := concat('/', tenant, ';');
  s record;
  entry text collate "C";
  locked bigint;
  is_stale boolean := false;
  refusal text;
begin
  if strpos(held, tag) > 0 or current_setting('meridian.admitted', true) = tag or current_setting('meridian.migrating', true) = 'on' then
    return (current_setting('meridian.migrating', true) = 'on' and current_setting('meridian.noting', true) <> '') is true;
  end if;
  if has_function_privilege(session_user, 'pg_catalog.pg_replication_origin_session_setup'::regproc, 'execute') then
    if has_function_privilege('pg_catalog.pg_replication_origin_session_is_setup'::regproc, 'execute') then
      if pg_replication_origin_session_is_setup() then perform meridian.refuse_origin(); end if;
    elsif meridian.has_origin_as_agent() then perform meridian.refuse_origin();
    end if;
  end if;
  -- Lock first, then read the row again if it may have changed. A freeze changes the row first, and then polls for locks.
  loop
    select *, (select version from meridian.fence) as seen into s
      from (select high, opening, token, layout, state, lease, xmax <> '0' as is_changed from meridian.shard
            where low <= tenant order by low desc limit 1) below
      where high is null or tenant < high;
    if not found then
      if tenant < 0 then
        raise exception using errcode = case when meridian.would_be_caught('23514') then 'P0004' else '23514' end,
      message = pg_catalog.concat(format('meridian: the tenant %s is negative', tenant), case when meridian.would_be_caught('23514') then pg_catalog.format(' (SQLSTATE %s)', '23514') end);
      end if;
      refusal := 'NOT_LEADER';
    elsif locked = coalesce(s.opening, -s.layout) then
      is_stale := s.is_changed and current_setting('transaction_isolation') in ('repeatable read', 'serializable');
      exit;
    elsif s.opening is null then
      perform pg_advisory_xact_lock_shared(1296388677, s.layout);
    elsif octet_length(held) < 200 or regexp_count(held, ';') < 20 then
      entry := concat(' ', s.opening, '/', s.lease, '/', s.seen, tag);
      if not pg_try_advisory_xact_lock_shared(hashint8(tenant) & 1048575 | 1297088512, s.opening::integer) then refusal := 'RANGE_FROZEN'; end if;
    elsif strpos(held, ' 0/') > 0 then
      entry := case when strpos(held, concat(' 0/', s.lease, '/')) = 0 then concat(' 0/', s.lease, '/', s.seen, '/*;') end;
    elsif held ~ concat(' ', s.opening, '/[0-9/]+[*]') then
      entry := null;
    elsif regexp_count(held, ';') < 40 then
      entry := concat(' ', s.opening, '/', s.lease, '/', s.seen, '/*;');
      perform pg_advisory_xact_lock_shared(1296388672, s.opening::integer);
    else
      entry := concat(' 0/', s.lease, '/', s.seen, '/*;');
      perform pg_advisory_xact_lock_shared(1296388671, s.seen);
    end if;
    exit when refusal is not null or (pg_sequence_last_value('meridian.narrowed') > s.seen) is not true
      and ((pg_sequence_last_value('meridian.regrouped') > s.seen) is not true or meridian.lease_end(0) > date_part('epoch', clock_timestamp()) * 1000);
    locked := coalesce(s.opening, -s.layout);
  end loop;

  if refusal is not null then null;
  elsif s.opening is null then
    if is_stale then perform meridian.refuse('TOKEN_MISMATCH', 'The ranges have changed since this transaction began.'); end if;
  elsif current_setting('meridian.token', true) not in ('', s.token) then
    perform meridian.refuse('TOKEN_MISMATCH',
      format('Tenant %s has token %s, not %s.', tenant, s.token, current_setting('meridian.token')));
  elsif s.state = 'open' and not is_stale then
    refusal := case meridian.lease_end(s.lease) > date_part('epoch', clock_timestamp()) * 1000 when true then null when false then 'NO_REGION_LEASE' else 'NOT_LEADER' end;
  elsif s.state = 'closed' or meridian.lease_end(s.lease) is null or is_stale and pg_sequence_last_value('meridian.replaced') > s.seen then
    refusal := 'NOT_LEADER';
  -- A freeze waits for the transactions that have already written to the shard, so they may go on.
  elsif strpos(held, concat(' ', s.opening, '/')) = 0 then
    refusal := 'RANGE_FROZEN';
  end if;
  if refusal is not null then perform meridian.refuse_tenant(refusal, tenant::text, held <> ''); end if;

  if entry is null then return set_config('meridian.admitted', tag, true) is null; end if;
  return set_config('meridian.gates', held || entry, true) = entry;
end $$;

CREATE FUNCTION meridian.mark_cascade(begins boolean) RETURNS text
    LANGUAGE sql
    RETURN CASE WHEN begins THEN set_config('meridian.cascade_at'::text, (length(concat(current_setting('meridian.gates'::text, true))))::text, true) ELSE (set_config('meridian.cascaded'::text, concat(current_setting('meridian.cascaded'::text, true), substr(current_setting('meridian.gates'::text, true), ((current_setting('meridian.cascade_at'::text))::integer + 1))), true) || set_config('meridian.cascade_at'::text, (length(concat(current_setting('meridian.gates'::text, true))))::text, true)) END;

CREATE FUNCTION meridian.may_be_refused(graves jsonb) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return exists (
    with recursive reached (id) as (
      select fk.oid from pg_constraint fk
        where contype = 'f' and conparentid = 0 and exists (select from pg_trigger where tgconstraint = fk.oid) and not exists (select from pg_index where indexrelid = fk.conindid and indisexclusion) and not exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column = '')
          and confrelid in (select to_regclass(relation) from jsonb_to_recordset(graves) g (relation text))
      union select further.oid from reached join pg_constraint fk on fk.oid = id and fk.confdeltype = 'c'
        join pg_constraint further on further.contype = 'f' and further.conparentid = 0
          and coalesce(pg_partition_root(further.confrelid), further.confrelid) = coalesce(pg_partition_root(fk.conrelid), fk.conrelid) and exists (select from pg_trigger where tgconstraint = further.oid))
    select from reached join pg_constraint fk on fk.oid = id
    where confdeltype in ('a', 'r') or exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column = '')
      -- The bits 8 and 16 of tgtype stand for DELETE and UPDATE.
      or exists (select from pg_trigger join pg_proc p on p.oid = tgfoid
        where tgrelid in (select fk.conrelid union select relid::oid from pg_partition_tree(fk.conrelid)) and not tgisinternal and tgenabled in ('O', 'A')
          and pronamespace <> 'meridian'::regnamespace and tgtype & case confdeltype when 'c' then 8 else 16 end <> 0)
      or exists (select from pg_rewrite where ev_class = conrelid)
      or confdeltype <> 'c' and exists (
        select from pg_attribute join pg_type t on t.oid = atttypid join pg_class c on c.oid = attrelid
        where attrelid = conrelid and attnum = any(coalesce(confdelsetcols, conkey))
          and (attnotnull or typtype = 'd' or relkind = 'p' or atthasdef and confdeltype = 'd' or exists (
            select from pg_depend where refclassid = 'pg_class'::regclass and (refobjid, refobjsubid) = (attrelid, attnum)
              and (classid, objid) <> ('pg_constraint'::regclass, fk.oid) and classid <> 'pg_rewrite'::regclass
              and not (classid = 'pg_class'::regclass and exists (
                select from pg_index where indexrelid = objid and not indisunique and indexprs is null))))));
end $$;

CREATE FUNCTION meridian.may_change_claim(claimant bigint, writer bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if claimant is not distinct from writer or claimant is null and (current_setting('meridian.tentative', true) <> '') is true then return true; end if;
  if not meridian.claims_for(claimant) then return false; end if;
  if claimant is not null then perform meridian.admit(claimant); end if;
  return true;
end $$;

CREATE FUNCTION meridian.merge_claim(was jsonb, becomes jsonb, writers jsonb) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
declare
  wanted meridian.claim := jsonb_populate_record(null::meridian.claim, coalesce(becomes, was));
  tenants bigint[] := array(select jsonb_array_elements_text(writers))::bigint[] || (was ->> 'tenant')::bigint;
begin
  if becomes is null then
    delete from meridian.claim where index_name = wanted.index_name and hash = wanted.hash and tenant = any(tenants);
    if found then return; end if;
  end if;
  -- A delete gets here too, because only an insert waits for a claim that is prepared, and not yet visible.
  insert into meridian.claim as c values (wanted.index_name, wanted.hash, wanted.tenant, coalesce(wanted.stamp, gen_random_uuid()))
    on conflict (index_name, hash) do update set tenant = excluded.tenant, stamp = excluded.stamp where c.tenant = any(tenants);
  if found and becomes is null then
    delete from meridian.claim where index_name = wanted.index_name and hash = wanted.hash;
  elsif not found and becomes is not null then
    perform meridian.refuse_duplicate(wanted.index_name);
  end if;
end $$;

CREATE FUNCTION meridian.mixed_obstacle(part regclass) RETURNS text
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $$
declare
  root regclass := coalesce(pg_partition_root(part), part);
  -- Claims are never written tentatively (see claims/write-sql.ts), so they also work in synchronous mode, and under SERIALIZABLE.
  is_claim boolean := (part = to_regclass('meridian.claim')) is true;
begin
  return case
    when current_setting('max_prepared_transactions') = '0' then 'Set max_prepared_transactions above 0 in every database, and restart them.'
    when strpos(current_setting('synchronous_standby_names'), 'meridian_') > 0 and not is_claim then 'Switch synchronous mode off.'
    when current_setting('transaction_isolation') = 'serializable' and not is_claim then 'Use a lower isolation level than SERIALIZABLE.'
    when not exists (select from meridian.mixed_secret) then 'Upgrade all agents.'
    when part is null or is_claim then null
    when not exists (select from pg_trigger where tgrelid = part and tgname = 'meridian_written' and tgenabled = 'O')
      then 'Run meridian postgres install again.'
    when exists (select from pg_index where indrelid = part and not indimmediate)
      then format('Make the unique and exclusion constraints of %s NOT DEFERRABLE.', root)
    when exists (select from pg_trigger join pg_proc p on p.oid = tgfoid
                 where tgrelid in (part, root) and tgenabled in ('A', 'R') and pronamespace <> 'meridian'::regnamespace)
      or exists (select from pg_rewrite where ev_class in (part, root) and ev_enabled in ('A', 'R'))
      then format('Use no ENABLE ALWAYS or ENABLE REPLICA on %s.', root)
    when exists (select from pg_trigger join pg_constraint k on k.oid = tgconstraint and contype = 'f' and conparentid = 0
                 where (tgrelid = part or tgrelid = any(array(select pg_partition_ancestors(part)::oid)))
                   and (tgrelid <> root or exists (select from pg_index where indexrelid = k.conindid and indisexclusion)))
      then format('Use no foreign key with a period, or of a single partition, on %s.', root) end;
end $$;

CREATE FUNCTION meridian.name_mixed(request uuid, document jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $_$
declare
  sent tid;
begin
  if not jsonb_path_exists(document, '$.changes[*] ? (@.schema != "meridian" || @.table != "claim")') then return; end if;
  insert into meridian.signal values ('{}', jsonb_build_object('mixed', request, 'xid', document -> 'xid', 'held', document -> 'held'))
    returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $_$;

CREATE FUNCTION meridian.names_of(child regclass, parent regclass, objects oid[]) RETURNS bigint
    LANGUAGE sql IMMUTABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET quote_all_identifiers TO 'off'
    AS $$
  select hashtextextended(array_agg(identity order by n)::text, 0)
  from generate_subscripts(objects, 1) n, pg_identify_object(objects[n][1], objects[n][2], objects[n][3]::integer)
$$;

CREATE FUNCTION meridian.net_changes() RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
declare
  r record;
  changes jsonb[] := '{}';
begin
  if not exists (select from meridian.tentative_image) then return '[]'; end if;
  for r in
    with summed as (
      select relation, image, sum(sign) as net, max(cmin::text::bigint) as command, meridian.key_condition(relation, image) as key
      from meridian.tentative_image group by 1, 2
    ), paired as (
      select relation, key, jsonb_agg(image) filter (where net < 0) -> 0 as old_image, jsonb_agg(image) filter (where net > 0) -> 0 as new_image,
        max(command) as command from summed where key is not null group by 1, 2
      union all select relation, key, case when net < 0 then image end, case when net > 0 then image end, command
        from summed, generate_series(1, abs(net)) where key is null
    )
    select paired.*, nspname, relname from paired join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
    order by new_image is not null, old_image is null, command
  loop
    if coalesce(r.old_image, r.new_image) is null then
      execute format('select %s from %s r where %s', meridian.image_sql(r.relation, 'r'), r.relation, r.key) into r.old_image;
      continue when r.old_image is null or r.old_image ->> (select tenant_column from meridian.listed_table where relation = r.relation) is not null;
      r.new_image := r.old_image;
    end if;
    changes := changes || jsonb_build_object('schema', r.nspname, 'table', r.relname, 'old', r.old_image, 'new', r.new_image);
  end loop;
  delete from meridian.tentative_image;
  return to_jsonb(changes);
end $$;

CREATE FUNCTION meridian.next_mark(changes jsonb) RETURNS meridian.mark
    LANGUAGE plpgsql
    AS $$
declare
  m meridian.mark;
  present record;
begin
  select * into strict m from meridian.mark where shard = '' and term = '' for update;
  select id, standing into strict present from meridian.boot where ended_ms is null;
  m := jsonb_populate_record(m, changes);
  m.n := m.n + 1;
  m.prior_boot := m.boot;
  m.boot := present.id;
  m.lsn := pg_current_wal_insert_lsn() - '0/0';
  m.freezes := (select freezes from meridian.schema);
  if present.standing = 'resumed' then m.wall_ms := meridian.now_ms(); end if;
  if changes ? 'handover' then m.handover := m.handover || jsonb_build_object('n', m.n); end if;
  update meridian.mark set (n, wall_ms, boot, prior_boot, lsn, barrier, tables, columns, synchronous, level, freezes, frozen_at, handover) = (select n, wall_ms, boot, prior_boot, lsn, barrier, tables, columns, synchronous, level, freezes, frozen_at, handover from (select (m).*) given) where shard = '' and term = '';
  return m;
end $$;

CREATE FUNCTION meridian.next_of(sequence regclass) RETURNS numeric
    LANGUAGE plpgsql
    AS $_$
declare
  result numeric;
begin
  execute format('select last_value::numeric + is_called::int * seqincrement from %s, pg_catalog.pg_sequence where seqrelid = $1', sequence)
    into result using sequence;
  return result;
end $_$;

CREATE FUNCTION meridian.next_version() RETURNS bigint
    LANGUAGE plpgsql
    AS $$
begin
  perform pg_advisory_xact_lock(1296388696, 0);
  return nextval('meridian.versions');
end $$;

CREATE FUNCTION meridian.note_closed(node text, closed text) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  id uuid := ('00000000-0000-' || left(md5(node), 20))::uuid;
begin
  if closed is not distinct from (select keys from meridian.mixed_hold where request = id) then return; end if;
  if closed is null then
    perform meridian.end_hold(id);
  else
    insert into meridian.mixed_hold values (id, closed) on conflict (request) do update set keys = closed;
    perform pg_notify('meridian_read_lease', case when length(closed) > 7000 then 'changed' else concat_ws(' ', 'hold', id, closed) end);
  end if;
end $$;

CREATE FUNCTION meridian.note_copy_writer() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  perform pg_advisory_xact_lock(1296388696, 0);
  perform setval('meridian.copy_writer', pg_current_xact_id()::text::bigint);
  return null;
end $$;

CREATE FUNCTION meridian.note_due_references(request uuid, changes jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  r record;
  is_here boolean;
  tenant text;
  places bigint[] := '{}';
begin
  for r in select lookup, change -> 'new' as image
      from (select format('%I.%I', change ->> 'schema', change ->> 'table')::regclass as root, array_agg(change) as some from jsonb_array_elements(changes) change
            where change -> 'new' <> 'null' group by 1) written, meridian.keys_to_tenants(root), unnest(written.some) change
      where root in (select relation from meridian.listed_table where tenant_column = '')
        and exists (select from unnest(columns) c where change -> 'new' -> c is distinct from change -> 'old' -> c) loop
    execute r.lookup into is_here, tenant using r.image;
    if tenant is not null then places := places || hashtext(tenant collate "C")::bigint * 2147483648 + pg_current_xact_id()::text::bigint % 2147483648; end if;
  end loop;
  if places <> '{}' then
    insert into meridian.due_reference select distinct note_due_references.request, int8range(n, n + 1) from unnest(places) n;
  end if;
end $$;

CREATE FUNCTION meridian.note_duplicate_handling(writer xid) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  noted text := concat(current_setting('meridian.survives_duplicate', true));
  statement text := extract(epoch from statement_timestamp());
  may_survive boolean := writer <> pg_current_xact_id()::xid;
begin
  if noted = 'on' or noted = statement and not may_survive then return; end if;
  -- A text without a write of its own, such as a call of a function or an EXECUTE, may hide an ON CONFLICT.
  may_survive := may_survive or meridian.is_upsert() or current_query() !~* '[[:<:]](insert|update|merge|copy)[[:>:]]';
  perform set_config('meridian.survives_duplicate', case when may_survive then 'on' else statement end, true);
end $$;

CREATE FUNCTION meridian.note_replica_write(part oid) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if current_setting('session_replication_role') = 'replica' then perform meridian.note_unclaimed(part); end if;
end $$;

CREATE FUNCTION meridian.note_restart(own text) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  is_first boolean := coalesce(current_setting('meridian.restart', true), '') = '';
  origin text;
  applied numeric;
begin
  -- A table synchronization worker has another origin, and a copy that is not complete yet.
  select 'pg_' || subid into origin from pg_catalog.pg_stat_get_subscription(null) where pid = pg_backend_pid() and relid is null;
  if origin is not null and has_function_privilege('pg_catalog.pg_replication_origin_progress(text, boolean)', 'execute') then
    applied := pg_replication_origin_progress(origin, false) - '0/0';
  elsif origin is not null and has_function_privilege('pg_show_replication_origin_status()', 'execute') then
    select nullif(remote_lsn, '0/0') - '0/0' into applied from pg_show_replication_origin_status() where external_id = origin;
  end if;
  if applied::text = current_setting('meridian.restart', true) then return; end if;
  update meridian.worker_restart set to_lsn = applied where stream = own and to_lsn is null and from_lsn < applied;
  is_first := is_first and applied is not null;
  if is_first then insert into meridian.worker_restart values (own, applied) on conflict do nothing; end if;
  perform set_config('meridian.restart', case when is_first then applied::text else 'noted' end, false);
end $$;

CREATE FUNCTION meridian.note_row(part oid, removed tid, added tid, image anyelement) RETURNS void
    LANGUAGE plpgsql
    AS $_$
declare
  root oid := coalesce(pg_partition_root(part), part);
  tenant text;
begin
  if current_setting('meridian.noting') = 'tenants' then
    execute coalesce((select format('select ($1).%I::text', attname) from meridian.listed_table
      join pg_catalog.pg_attribute on attrelid = relation and attname = tenant_column where relation = root), 'select null') into tenant using image;
  end if;
  insert into meridian.written (root, part, removed, added, hash, tenant)
    values (root, part, removed, added, case when removed is not null then hashtextextended(image::text collate "C", 0) end, tenant);
end $_$;

CREATE FUNCTION meridian.note_session(proxy_id integer) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
  insert into meridian.proxy_session values (pg_backend_pid(), session_user, proxy_id)
    on conflict (pid) do update set login = excluded.login, proxy = excluded.proxy
$$;

CREATE FUNCTION meridian.note_unclaimed(part oid) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  entry text := concat(' ', part, ';');
begin
  if strpos(current_setting('meridian.unclaimed', true), entry) > 0 then return; end if;
  perform set_config('meridian.unclaimed', concat(current_setting('meridian.unclaimed', true), entry), true);
  insert into meridian.unclaimed_write select part where exists (select from meridian.claimed_index where part in (0, relation));
end $$;

CREATE FUNCTION meridian.now_ms() RETURNS bigint
    LANGUAGE sql
    RETURN ((date_part('epoch'::text, clock_timestamp()) * (1000)::double precision))::bigint;

CREATE FUNCTION meridian.only_agent() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  raise insufficient_privilege using message = format('meridian: only the role of the agent may write meridian.%I', tg_table_name),
    hint = 'Leave the schema meridian out of this job.';
end $$;

CREATE FUNCTION meridian.open_request(id uuid, signature bytea, encrypted bytea) RETURNS bytea
    LANGUAGE plpgsql STABLE
    AS $$
declare
  keys bytea := (select secret from meridian.mixed_secret);
  key bytea;
  body bytea;
begin
  for place in 1..coalesce(length(keys), 0) by 32 loop
    key := substr(keys, place, 32);
    continue when (sha256(signature) = sha256(meridian.request_signature(key, id, encrypted))) is not true;
    body := meridian.request_cipher(key, id, encrypted);
    return case when id = encode(substr(sha256(body), 1, 16), 'hex')::uuid then body end;
  end loop;
  return null;
end $$;

CREATE TABLE meridian.shard (
    id text,
    start_key bytea NOT NULL,
    end_key bytea NOT NULL,
    low bigint,
    high bigint,
    gate integer,
    opening bigint,
    token text,
    layout integer,
    state text DEFAULT 'closed'::text NOT NULL,
    lease integer,
    version integer,
    shut integer
);

CREATE FUNCTION meridian.open_token(tenant text) RETURNS text
    LANGUAGE sql
    RETURN (SELECT CASE WHEN ((meridian.gauge('meridian.open_'::text, below.gate) = below.opening) AND (meridian.gauge('meridian.until_'::text, below.gate) > meridian.now_ms()) AND (COALESCE(pg_sequence_last_value(('meridian.paused_until'::text)::regclass), (0)::bigint) <= meridian.now_ms())) THEN below.token ELSE NULL::text END AS "case" FROM (SELECT shard.gate, shard.opening, shard.token, shard.high FROM meridian.shard WHERE (shard.low <= (open_token.tenant)::bigint) ORDER BY shard.low DESC LIMIT 1) below WHERE ((below.gate IS NOT NULL) AND ((below.high IS NULL) OR ((open_token.tenant)::bigint < below.high))));

CREATE FUNCTION meridian.outdated_claim_copies(suffix text, target regclass) RETURNS TABLE(copy text, original oid, statement text)
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $$
  select name || suffix, o.oid, format('create or replace function meridian.%s%s%s %L', name, suffix, options, body)
  from meridian.claim_branches(target), lateral (values ('claim_values', '(root regclass, operation text, old anyelement, new anyelement) returns void language plpgsql
  set search_path = pg_catalog, pg_temp set timezone = ''UTC'' set datestyle = ''ISO, MDY'' set intervalstyle = postgres
  set bytea_output = hex set extra_float_digits = 3 set quote_all_identifiers = off set standard_conforming_strings = on set jit = off set row_security = off set enable_seqscan = off as', of_values),
      ('claim_row', '() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as', of_row)) wanted (name, options, branches)
    join pg_proc o on o.proname = name::name and o.pronamespace = 'meridian'::regnamespace,
    replace(replace(o.prosrc, 'meridian.claim_values(', 'meridian.claim_values' || suffix || '('), '-- A copy has its compiled part here.', concat(branches)) body
  where not exists (select from pg_proc where proname = (name || suffix)::name and pronamespace = o.pronamespace and prosrc = body)
$$;

CREATE FUNCTION meridian.outdated_copies(target regclass) RETURNS TABLE(copy name, body text)
    LANGUAGE plpgsql STABLE
    SET jit TO 'off'
    AS $_$
begin
  return query with used as materialized (
      select tgfoid, string_agg(meridian.child_branch(tgrelid), ' ' order by tgrelid) as branches from pg_trigger
      where tgname = 'zz_meridian_via' and tgparentid = 0 and (target is null or tgfoid in (select tgfoid from pg_trigger where tgrelid = target))
      group by 1)
    select proname, wanted from pg_proc f left join used on tgfoid = f.oid,
      replace((select prosrc from pg_proc where oid = to_regproc('meridian.follow_parent')::oid), '-- A copy has its compiled part here.', coalesce(branches, '')) wanted
    where pronamespace = to_regnamespace('meridian') and proname ~ '^follow_parent_[0-9]+$' and (target is null or tgfoid is not null) and prosrc <> wanted;
end $_$;

CREATE FUNCTION meridian.own_stream() RETURNS text
    LANGUAGE plpgsql
    AS $_$
declare
  own text;
begin
  if current_setting('meridian.stream', true) <> '' then return current_setting('meridian.stream'); end if;
  select subname into own from pg_catalog.pg_stat_subscription where pid = pg_backend_pid() and subname ~ '^meridian_[0-9a-f]{12}_[0-9a-f]{12}$';
  if own is not null then
    if exists (select from meridian.stream where name = own and document ->> 'timeline' <> meridian.timeline()) then
      raise exception using errcode = '55000',
        message = 'meridian: this server was promoted or restored, so the stream waits for the agent of this database';
    end if;
  end if;
  return set_config('meridian.stream', coalesce(own, '-'), false);
end $_$;

CREATE FUNCTION meridian.owns(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
begin
  tenant := coalesce(tenant, '0');
  return coalesce((select high is null or tenant < high from meridian.shard
                   where low <= tenant order by low desc limit 1), false);
end $$;

CREATE FUNCTION meridian.parent_link(child record, via smallint, child_row text) RETURNS TABLE(name name, parent regclass, tenant name, own_key text, matches text, is_given text)
    LANGUAGE plpgsql STABLE
    AS $_$
begin
  return query select conname, confrelid::regclass, p.attname, key.*
    from pg_constraint k
      cross join lateral coalesce(pg_partition_root(confrelid), confrelid) root
      join pg_attribute p on p.attrelid = confrelid and p.attname = coalesce(
        (select tenant_column from meridian.listed_table where relation = root), case root when child.parent then child.parent_column end)
      cross join lateral (
        select string_agg(format('%s.%I', child_row, mine), ', '), string_agg(format('p.%I %s %s.%I', theirs, equals, child_row, mine), ' and '),
               string_agg(format('p.%1$I %2$s ($1).%1$I', theirs, same), ' and ') filter (where root = child.parent)
        from generate_subscripts(conkey, 1) n,
          lateral (select (select attname from pg_attribute where attrelid = conrelid and attnum = conkey[n]) as mine,
                          (select attname from pg_attribute where attrelid = confrelid and attnum = confkey[n]) as theirs,
                          (select format('operator(%s.%s)', oprnamespace::regnamespace, oprname) from pg_operator where oid = conpfeqop[n]) as equals, (select format('operator(%s.%s)', oprnamespace::regnamespace, oprname) from pg_operator where oid = conppeqop[n]) as same) pair) key
    where conrelid = child.relation and contype = 'f' and conparentid = 0 and via = any(conkey)
    order by root = child.parent desc, cardinality(conkey), conname limit 1;
end $_$;

CREATE FUNCTION meridian.parent_lookups(changes jsonb) RETURNS TABLE(parent jsonb, query text)
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return query select distinct jsonb_build_object('table', confrelid::regclass::text, 'key', key),
      format('select true from %s p where %s%s for key share', confrelid::regclass, refers,
        ' and p.' || quote_ident(nullif(tenant_column, '')) || ' is null')
    from jsonb_array_elements(changes) change
      join pg_constraint fk on conrelid = format('%I.%I', change ->> 'schema', change ->> 'table')::regclass and contype = 'f' and conparentid = 0 and exists (select from pg_trigger where tgconstraint = fk.oid)
      join meridian.listed_table on relation = coalesce(pg_partition_root(confrelid), confrelid) and tenant_column is not null,
      lateral (select jsonb_object_agg(p.attname, change -> 'new' -> a.attname) as key,
          string_agg(format('p.%I operator(%s.%s) %L::%s', p.attname, oprnamespace::regnamespace, oprname,
            change -> 'new' ->> a.attname, format_type(a.atttypid, a.atttypmod)), ' and ') as refers
        from unnest(conkey, confkey, conpfeqop) u (own, theirs, equals) join pg_operator o on o.oid = equals
          join pg_attribute a on (a.attrelid, a.attnum) = (conrelid, own) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        having every(change -> 'new' ->> a.attname is not null)
          and bool_or(change -> 'new' -> a.attname is distinct from change -> 'old' -> a.attname)) columns;
end $$;

CREATE FUNCTION meridian.passes_over(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  wanted text := current_setting('meridian.rows');
begin
  if wanted = 'owned' then
    return pg_trigger_depth() = 0 and not meridian.owns(tenant);
  elsif starts_with(wanted, 'cascade ') then
    -- A transaction that may delete one global row may write the others too, if only tentatively.
    return pg_trigger_depth() = split_part(wanted, ' ', 2)::integer and tenant is not null and not meridian.owns(tenant);
  elsif wanted not in ('all', 'unfenced') then
    raise exception using errcode = case when meridian.would_be_caught('22023') then 'P0004' else '22023' end,
      message = pg_catalog.concat(format('meridian: meridian.rows cannot be %L', wanted), case when meridian.would_be_caught('22023') then pg_catalog.format(' (SQLSTATE %s)', '22023') end),
      hint = 'Set it to ''owned'' or ''all''.';
  end if;
  return false;
end $$;

CREATE FUNCTION meridian.prepare_mixed(id uuid, document jsonb) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $_$
declare
  has_only_claims boolean := jsonb_path_query_array(document, '$.changes[*] ? (@.schema == "meridian" && @.table == "claim")') = document -> 'changes';
  obstacle text := meridian.mixed_obstacle(case when has_only_claims then to_regclass('meridian.claim') end);
  removed jsonb := case when not has_only_claims then meridian.removed_keys(document -> 'changes') end;
  forbidden regclass;
  query text;
  is_there boolean;
  r record;
begin
  -- If the BEGIN before this call had failed, the rows would commit at once.
  if current_setting('meridian.will_prepare', true) is distinct from 'on' then raise sqlstate '25P01'; end if;
  if obstacle is not null then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: the home cannot commit global rows together with a tenant of another region', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: home-cannot-commit-mixed.',
      hint = obstacle || ' Or: Write the global rows in a transaction of their own, or move the tenant to the home.';
  end if;
  -- A write runs the table's constraints and defaults as the agent, even if it is rolled back.
  if not has_only_claims then
    select target into forbidden from jsonb_array_elements(document -> 'changes') change
        cross join lateral (select format('%I.%I', change ->> 'schema', change ->> 'table')::regclass) named (target) left join meridian.listed_table on relation = target
      where target <> 'meridian.claim'::regclass
        and (tenant_column is null or coalesce(change -> 'old' ->> tenant_column, change -> 'new' ->> tenant_column) is not null) limit 1;
    if found then
      raise exception using errcode = '42501', hint = 'The regions must have the same tables file. See: meridian postgres check',
        message = format('meridian: the request changes a row of %s, which is not a global row at the home', forbidden);
    end if;
  end if;
  perform meridian.admit('0'::bigint);
  insert into meridian.mixed_receipt values (id);
  if pg_sequence_last_value('meridian.has_synchronous') = 1 and current_setting('lock_timeout')::interval > '100ms' then
    set local lock_timeout = '100ms';
  end if;
  perform meridian.apply_changes(document -> 'changes', false);
  if jsonb_path_exists(document, '$.changes[*] ? (@.schema == "meridian" && @.table == "claim")') then perform meridian.check_claim_doubts(); end if;
  -- PREPARE TRANSACTION is not replicated, and a synchronous standby may be waiting for the origin's transaction.
  perform meridian.durable();
  if document -> 'referenced' <> '[]' then
    for query in select meridian.required_parents(document) loop
      execute query into is_there;
      if is_there is null then perform meridian.raise_conflict('a referenced global row'); end if;
    end loop;
  end if;
  -- The origin has dealt with the referring rows that it had. Tombstones among the changes lead to the actions on all others.
  for r in select * from meridian.referrers(removed) where removed is not null and meridian.owns(tenant) loop
    if not r.acts then
      raise exception using errcode = '23503', constraint = r.name,
        message = format('meridian: rows of %s still refer to the deleted row, by the foreign key %I', r.child, r.name);
    elsif r.tenant is null and exists (select from meridian.listed_table where relation = r.child::regclass and tenant_column is not null) then
      perform meridian.raise_conflict(format('the global rows of %s', r.child));
    end if;
  end loop;
  perform meridian.name_mixed(id, document);
  if current_setting('meridian.gates', true) <> '' then perform meridian.check_gates(); end if;
end $_$;

CREATE FUNCTION meridian.present_graves(graves jsonb) RETURNS jsonb
    LANGUAGE sql STABLE
    AS $$
  select coalesce(jsonb_agg(t), '[]') from jsonb_to_recordset(graves) g (relation text, key jsonb) join meridian.tombstone t using (relation, key) $$;

CREATE FUNCTION meridian.publish(publication text, conditions jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  list text;
  before text;
begin
  -- Longer than deadlock_timeout, after which autovacuum gives way. Reads and writes do not queue behind these locks.
  set local lock_timeout = '3s';
  perform pg_advisory_xact_lock(1296388679, 0);
  if not exists (select from pg_publication where pubname = 'meridian_marks') then
    create publication meridian_marks for table meridian.signal with (publish = 'insert');
  end if;
  if exists (select from meridian.listed_table join pg_class on oid = relation where not conditions ? tenant_column) then
    raise exception 'meridian: the sharded tables have changed meanwhile';
  end if;
  select string_agg(format('only %s %s %s', t.relation, (
  select coalesce('(' || string_agg(quote_ident(attname), ', ' order by attnum) filter (where h.number is null) || ')', '')
  from pg_attribute left join meridian.hidden h on h.relation = attrelid and h.number = attnum
  where attrelid = t.relation and attnum > 0 and not attisdropped and attgenerated = '' having count(h.number) > 0), 'where ' || (conditions ->> t.tenant_column)), ', ')
    into list from meridian.listed_table t join pg_class c on c.oid = t.relation where t.tenant_column is not null;
  before := meridian.stamp_of(publication);
  execute format(case when before is null then 'create publication %I for table %s with (publish_via_partition_root = true)'
    else 'alter publication %I set table %s' end, publication, list);
  perform meridian.announce(publication, before);
end $$;

CREATE FUNCTION meridian.pulse(wanted text[]) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2ms'
    SET enable_seqscan TO 'on'
    SET synchronize_seqscans TO 'off'
    SET jit TO 'off'
    AS $_$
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
      when 'catalog' then answer := concat_ws(' ',
        coalesce(nullif(current_setting('meridian.catalog_digest', true), '')::bigint, meridian.catalog_digest()),
        hash_array_extended(array(select xmin from pg_class where oid > 16383 and relkind = 'S' and relpersistence <> 't'
          union all select xmin from pg_index where indisreplident or indisprimary
          union all select xmin from pg_constraint where contype = 'f' and conrelid in (select relation::oid from meridian.listed_table where tenant_column = '')
          union all select xmin from pg_rewrite where ev_enabled in ('R', 'A')
          union all select xmin from pg_type where oid > 16383 and typtype = 'd'
          union all select xmin from pg_proc where oid > 16383 and prorettype in ('trigger'::regtype, 'event_trigger'::regtype)
          union all select xmin from pg_depend where refclassid = 'pg_extension'::regclass and classid = 'pg_class'::regclass
          union all select xmin from pg_attrdef
          union all select xmin from pg_sequence
          union all select xmin from pg_namespace
          union all select xmin from pg_database
          union all select xmin from pg_event_trigger
          union all select xmin from meridian.installation
          union all select xmin from meridian.local_table
          union all select xmin from meridian.directory_table
          union all select xmin from meridian.filter
          union all select xmin from meridian.stream), 0),
        hash_array_extended(array(select t::text from (select oid, rolsuper, rolinherit, rolbypassrls from pg_roles) t), 0),
        hash_array_extended(array(select xmin from pg_auth_members
          union all select xmin from pg_db_role_setting), 0));
      when 'configuration' then answer := pg_conf_load_time();
      when 'sequences' then answer := (select concat(sum(hash_record_extended(row(xmin, coalesce(pg_sequence_last_value(sequence), ~meridian.stored_value(sequence))), 0)))
        from meridian.course);
      when 'reportedIds' then answer := concat_ws(' ',
        hash_array_extended(array(select t::text from (select freezes, jsonb_hash_extended(ids, 0) from meridian.drawn order by source) t), 0),
        hash_array_extended(array(select xmin from meridian.schema), 0));
      when 'tombstones' then answer := case when not exists (select from meridian.tombstone) then '' end;
      when 'questions' then answer := case when not (coalesce(pg_sequence_last_value('meridian.packet_header'), 0) <> 0 and coalesce(pg_sequence_last_value('meridian.packet_header'), 0) & 32768 = 0) then '' end;
      when 'awaitedReaders' then answer := case when coalesce(pg_sequence_last_value('meridian.awaited_lsn'), 0) = 0 then '' end;
      when 'migration' then answer := hash_array_extended(array(select xmin from meridian.migration), 0);
      when 'claims' then answer := case when not exists (select from meridian.unclaimed_write) then '' end || concat_ws(' ',
        hash_array_extended(array(select t::text from (
select concat_ws(' ', pg_sequence_last_value('meridian.seen_catalog'), (select xmin from meridian.claim_settings),
    (select sum(hashtext(concat(indexrelid::regclass, i.xmin))) from pg_index i join meridian.listed_table on relation = indrelid where indisunique)) as schema,
  concat_ws(' ', (select version from meridian.fence), home #>> '{position,term}', home ->> 'stream',
    hashtext((select hash from meridian.claim where index_name = '')::text)) as ownership,
  (select was_on from meridian.claim_settings) as "wasOn", (select commit_obstacle from meridian.claim_settings) as "commitObstacle",
  exists (select from meridian.migration where state in ('open', 'prepared') and until_ms is not null) as "isPaused",
  case when exists (select from meridian.listed_table where relation = 'meridian.claim'::regclass) then (
    select every(coalesce(state = 'open' and meridian.lease_end(lease) > meridian.now_ms(), false))
    from (select distinct state, lease from meridian.shard where state <> 'closed') leases) end is true as "isOwner",
  meridian.claims_for(null) as "isHome", case home ->> 'state' when 'following' then home ->> 'source' end as home, (select hash from meridian.claim where index_name = '') is not null as "hasKey",
  null as written,
  (select coalesce(json_object_agg(name, concat_ws(' ', since, t.xmin, pg_snapshot_xmin(pg_current_snapshot()) > since)), '{}')
   from meridian.claimed_index join pg_trigger t on tgrelid = relation and exists (select from pg_proc f where f.oid = tgfoid and pronamespace = 'meridian'::regnamespace and starts_with(proname::text, 'claim_row'))) as versions
from (select (select document from meridian.copy where start_key = '') as home) copy) t), 0),
        meridian.mixed_obstacle(null));
      when 'roles' then answer := concat_ws(' ',
        hash_array_extended(array(select t::text from pg_roles t), 0),
        hash_array_extended(array(select xmin from pg_auth_members
          union all select xmin from pg_db_role_setting
          union all select xmin from pg_shdescription
          union all select xmin from meridian.role_record
          union all select xmin from meridian.role_secret), 0),
        to_regproc('meridian.change_role')::oid);
      when 'passwords' then if has_function_privilege(to_regproc('meridian.role_secrets'), 'execute') then answer := hash_array_extended(array(select t::text from meridian.role_secrets() t), 0); end if;
      when 'proxySessions' then answer := case when not exists (select from meridian.proxy_session where ((pid, login) in (select a.pid, pg_get_userbyid(a.usesysid) from pg_stat_get_activity(null) a)) is not true or proxy::oid not in (select objid from pg_locks where classid = 1296388669 and locktype = 'advisory' and objsubid = 2 and granted and mode = 'ShareLock'
  and database = (select oid from pg_database where datname = current_database()))) then '' end;
      when 'quarantine' then answer := hash_array_extended(array(select t::text from (select shard, count(*) from meridian.lost group by 1 order by 1) t), 0);
      when 'halves' then answer := case when not exists (select from meridian.lost where closes <> '{}')
        and not exists (select from meridian.mixed_hold where request <= '00000000-0000-ffffffffffffffffffff' and request <> ('00000000-0000-' || left(md5(''), 20))::uuid
        and not exists (select from meridian.stream where document ->> 'kind' = 'steady' and request = ('00000000-0000-' || left(md5(document ->> 'source'), 20))::uuid)) then '' end;
      when 'mixedWrites' then answer := case when not exists (select from meridian.mixed_write)
        and not exists (select from meridian.tenant_change) then '' end;
      when 'materializedViews' then answer := case when not exists (select from pg_class where relkind = 'm') then '' end;
      when 'physicalStandbys' then answer := case when not exists (select from pg_replication_slots where slot_type = 'physical')
        and not exists (select from pg_stat_get_wal_senders() where pid not in (select coalesce(active_pid, 0) from pg_get_replication_slots()))
        and not exists (select from current_setting('synchronized_standby_slots', true) names where names <> '') then '' end;
      when 'uncopyableRows' then answer := case when not exists (select from pg_constraint where not convalidated and contype in ('c', 'n'))
        and not exists (select from pg_subscription where subname !~ '^meridian_[0-9a-f]{12}_[0-9a-f]{12}$')
        and not exists (select from pg_replication_origin where roname !~ '^(pg_|meridian_copy_[0-9]+$)') then '' end;
      when 'applyWorkers' then answer := (select coalesce(json_object_agg(w.subid, a.wait_event is distinct from 'LogicalApplyMain'), '{}')
        from pg_stat_get_subscription(null) w, pg_stat_get_activity(w.pid) a where w.relid is null and a.backend_type is not null);
      end case;
    exception when others then
      answer := null;
      raise debug 'meridian: the input % cannot be read: %', input_name, sqlerrm;
    end;
    answers := answers || jsonb_build_object(input_name, jsonb_build_array(answer, date_part('epoch', clock_timestamp() - begun) * 1000));
  end loop;
  return answers;
end $_$;

CREATE FUNCTION meridian.put_copies(starts bytea[], ends bytea[], copies jsonb[], seen bigint) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  next bigint := meridian.next_version();
begin
  if exists (select from unnest(starts, ends) keys (a, b), meridian.copies_in(a, b) where version > seen) then
    raise exception using errcode = 'MD001', message = 'meridian: the copies have changed since they were read';
  end if;
  perform meridian.put_copy(a, b, copy, next) from unnest(starts, ends, copies) given (a, b, copy);
end $$;

CREATE FUNCTION meridian.put_copy(a bytea, b bytea, copy jsonb, next bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  below meridian.copy;
  above meridian.copy;
begin
  select * into below from meridian.copy where start_key < a order by start_key desc limit 1;
  if found and below.document::text is not distinct from copy::text then a := below.start_key; end if;
  if b <> '' then
    select * into above from meridian.copy where start_key <= b order by start_key desc limit 1;
    if above.document::text is not distinct from copy::text then
      delete from meridian.copy where start_key = b;
    elsif above.start_key is distinct from b then
      insert into meridian.copy values (b, above.document, above.stream, coalesce(above.version, 0));
    end if;
  end if;
  delete from meridian.copy where start_key >= a and start_key < meridian.bound(b);
  insert into meridian.copy values (a, copy, copy ->> 'stream', next);
end $$;

CREATE FUNCTION meridian.put_packet(ticket integer, flags integer, data bytea) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  header bigint;
  is_free boolean;
begin
  perform pg_advisory_xact_lock(1296388720, 0);
  header := coalesce(pg_sequence_last_value('meridian.packet_header'), 0);
  is_free := header = 0 or header >> 16 <> ticket and pg_try_advisory_xact_lock_shared(1296388721, (header >> 16)::integer);
  if is_free then
    perform setval('meridian.packet_header', 0);
    perform setval(('meridian.packet_' || n)::regclass, ('x' || encode(substr(data, 8 * n - 7, 8), 'hex'))::bit(64)::bigint)
      from generate_series(1, (length(data) + 7) / 8) n;
    perform setval('meridian.packet_header', ticket::bigint << 16 | flags | length(data));
  end if;
  -- The rollback of this block releases the locks, and keeps the values of the sequences.
  raise sqlstate 'MD010';
exception when sqlstate 'MD010' then
  return is_free;
end $$;

CREATE FUNCTION meridian.raise_conflict(what text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat(format('meridian: another transaction has changed %s in the meantime', what), case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), hint = 'Run the transaction again.';
end $$;

CREATE FUNCTION meridian.record_claim(claimed_index text, hashed uuid, is_held boolean, holder bigint, writer bigint) RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
declare
  pending text := concat(current_setting('meridian.pending_claims', true));
  place tid := nullif(split_part(split_part(pending, hashed::text, 2), ';', 1), '');
  present jsonb;
  claimant bigint;
  wanted jsonb := case when is_held then jsonb_object('{index_name,hash,tenant,stamp}', array[claimed_index::text collate "C", hashed::text collate "C", holder::text collate "C", gen_random_uuid()::text collate "C"]) end;
  is_merged boolean := writer is not null and (holder is not null or not is_held);
  written_by xid;
begin
  if current_setting('meridian.tentative', true) = 'withdrawn' then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a cursor WITH HOLD cannot write %s', 'claimed unique values outside the home'), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: held-cursor-writes.';
  end if;
  update meridian.pending_claim set new_image = wanted, old_image = case
      when not is_merged then old_image - 'writers'
      when old_image -> 'writers' ? writer::text then old_image
      else jsonb_insert(old_image, '{writers,0}', to_jsonb(writer::text)) end
    where ctid = place and hash = hashed and xact = pg_current_xact_id() returning ctid, xmin into place, written_by;
  if not found then
    is_merged := is_merged and exists (select from pg_index where indexrelid = to_regclass(case cardinality(parse_ident(claimed_index)) when 1 then 'public.' else '' end || claimed_index) and indimmediate);
    select jsonb_object('{index_name,hash,tenant,stamp}', array[index_name::text collate "C", hash::text collate "C", tenant::text collate "C", stamp::text collate "C"]), tenant into present, claimant
      from meridian.claim where index_name = claimed_index and hash = hashed;
    if present is not null and meridian.may_change_claim(claimant, writer) then
      is_merged := is_merged and claimant is not null;
    elsif is_held and present is null or not is_held and is_merged then
      -- The home may have a claim that has not come back yet. The copy then has none, or still that of an earlier holder.
      present := jsonb_build_object('index_name', claimed_index, 'hash', hashed);
    else
      return false;
    end if;
    if is_merged then present := present || jsonb_build_object('writers', jsonb_build_array(writer::text)); end if;
    if pending = '' then perform meridian.schedule_claims(); end if;
    insert into meridian.pending_claim values (claimed_index, hashed, present, wanted) returning ctid, xmin into place, written_by;
  end if;
  if is_held then perform meridian.note_duplicate_handling(written_by); end if;
  perform set_config('meridian.pending_claims', concat(hashed, place, ';', pending), true);
  return true;
end $$;

CREATE FUNCTION meridian.record_tentative() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $_$
declare
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  tenant_column name := (select t.tenant_column from meridian.listed_table t where relation = root);
  old_image jsonb;
  new_image jsonb;
  writer xid;
begin
  -- Anybody can put this trigger on a table of their own.
  if tenant_column is null or tg_when <> 'AFTER' then return null; end if;
  if tg_op <> 'INSERT' then execute 'select ' || meridian.image_sql(root, '($1)') into old_image using old; end if;
  if tg_op <> 'DELETE' then execute 'select ' || meridian.image_sql(root, '($1)') into new_image using new; end if;
  -- The fence lets no row pass between a tenant and the global rows here, so one image with a tenant means a tenant's row.
  if coalesce(old_image ->> tenant_column, new_image ->> tenant_column) is not null then return null; end if;
  if current_setting('meridian.tentative') = 'withdrawn' then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a cursor WITH HOLD cannot write %s', 'global rows in a transaction that writes a tenant'), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: held-cursor-writes.';
  end if;
  if old_image is not null then insert into meridian.tentative_image values (root, old_image, -1); end if;
  if new_image is not null then
    insert into meridian.tentative_image values (root, new_image, 1) returning xmin into writer;
    perform meridian.note_duplicate_handling(writer);
  end if;
  if not exists (select from meridian.commit_turn) then insert into meridian.commit_turn values (null); end if;
  return null;
end $_$;

CREATE FUNCTION meridian.referable_keys(part regclass, image jsonb) RETURNS TABLE(relation text, key jsonb, action "char")
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $$
begin
  return query select confrelid::regclass::text, k.key, case when exists (select from pg_index where indexrelid = c.conindid and indisexclusion) then 'p' else confdeltype end
    from pg_trigger join pg_constraint c on c.oid = tgconstraint
      and tgrelid = any(array(select pg_partition_ancestors(part)::oid) || part::oid) and confrelid = tgrelid and conparentid = 0
      and not exists (select from meridian.listed_table t
                      where t.relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column = ''),
      lateral (select jsonb_object_agg(attname, image -> attname) as key from pg_attribute where attrelid = confrelid and attnum = any(confkey)) k
    where not exists (select from jsonb_each(k.key) where value = 'null');
end $$;

CREATE FUNCTION meridian.references_to(graves jsonb) RETURNS TABLE(relation text, keys jsonb, name name, action "char", child text, tenant_column name, source text, condition text, resets jsonb, refers text)
    LANGUAGE sql STABLE
    AS $_$
  select g.relation, g.keys, conname, confdeltype, case c.relkind when 'p' then '' else 'only ' end || conrelid::regclass,
    (select nullif(t.tenant_column, '') from meridian.listed_table t where t.relation = coalesce(pg_partition_root(conrelid), conrelid)),
    format('jsonb_array_elements($1 -> %L) e (key), jsonb_to_record(e.key) k (%s)', g.relation, columns),
    format('%s and not exists (select from %s p where %s%s)', refers, g.relation, is_present, covers), resets, parts.refers
  from (select relation, jsonb_object_agg(relation, jsonb_agg(key)) over () as keys
        from jsonb_to_recordset(graves) t (relation text, key jsonb) group by 1) g
    join pg_constraint fk on confrelid = to_regclass(g.relation) and contype = 'f' and conparentid = 0 and exists (select from pg_trigger where tgconstraint = fk.oid)
    join pg_class c on c.oid = conrelid,
    lateral (
      select string_agg(format('%I %s', p.attname, format_type(p.atttypid, p.atttypmod)), ', ') as columns,
        string_agg(format('k.%I operator(%s.%s) c.%I', p.attname, f.oprnamespace::regnamespace, f.oprname, a.attname), ' and ') as refers,
        string_agg(format('k.%1$I operator(%2$s.%3$s) p.%1$I', p.attname, o.oprnamespace::regnamespace, o.oprname), ' and ')
          filter (where not is_period) as is_present,
        min(format(' having range_agg(p.%I) @> c.%I', p.attname, a.attname)) filter (where is_period) as covers,
        jsonb_object_agg(a.attname, coalesce(case confdeltype when 'd' then coalesce(
            (select pg_get_expr(adbin, adrelid) from pg_attrdef where (adrelid, adnum) = (conrelid, own)),
            (select pg_get_expr(typdefaultbin, 0) from pg_type where oid = a.atttypid)) end, 'null'))
          filter (where a.attnum = any(coalesce(confdelsetcols, conkey))) as resets
      from unnest(conkey, confkey, conpfeqop, conppeqop) with ordinality u (own, theirs, to_child, to_parent, n)
        cross join lateral (select n = cardinality(conkey) and exists (select from pg_index where indexrelid = fk.conindid and indisexclusion) as is_period) kind
        join pg_attribute a on (a.attrelid, a.attnum) = (conrelid, own) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        join pg_operator f on f.oid = to_child join pg_operator o on o.oid = to_parent) parts
  order by fk.oid $_$;

CREATE FUNCTION meridian.referrers(graves jsonb) RETURNS TABLE(relation text, key jsonb, tenant bigint, name name, child text, acts boolean)
    LANGUAGE plpgsql STABLE
    AS $_$
declare
  r record;
begin
  for r in select * from meridian.references_to(graves) loop
    return query execute format('select distinct $2, e.key, %s::bigint, $3, $4, $5 from %s c, %s where %s',
      coalesce('c.' || quote_ident(r.tenant_column), 'null'), r.child, r.source, r.condition)
      using r.keys, r.relation, r.name, regexp_replace(r.child, '^only ', ''), r.action in ('c', 'n', 'd');
  end loop;
end $_$;

CREATE FUNCTION meridian.refresh_claimed() RETURNS TABLE(schema name, name name)
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $$
#variable_conflict use_column
begin
  perform meridian.follow_exemptions();
  if not exists (select from meridian.claim_settings, meridian.installation, meridian.listed_table
      where is_on and complete and relation = 'meridian.claim'::regclass) then
    delete from meridian.claimed_index;
    return;
  end if;
  -- This statement may see an index that follow_exemptions has not seen yet.
  with wanted as (select name, relation, 0::regclass, definition, value_sql, holders_sql from meridian.spanning_indexes()
      where obstacle is null and name <> all((select meridian.exempt_names())::text[])),
    dropped as (delete from meridian.claimed_index where name not in (select name from wanted))
  insert into meridian.claimed_index table wanted except select name, relation, index, definition, value_sql, holders_sql from meridian.claimed_index
    on conflict (name) do update set (name, relation, index, definition, value_sql, holders_sql, since, is_filled) = row(excluded.*);
  perform meridian.compile_claims();
  return query select nspname, relname from pg_class c join pg_namespace n on n.oid = relnamespace
    where c.oid in (select relation from meridian.claimed_index)
      and not exists (select from pg_trigger where tgrelid = c.oid and exists (select from pg_proc f where f.oid = tgfoid and pronamespace = 'meridian'::regnamespace and starts_with(proname::text, 'claim_row'))) order by 1, 2;
end $$;

CREATE FUNCTION meridian.refuse(code text, detail text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: ' || code, case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), detail = detail,
    hint = case code when 'NO_REGION_LEASE'
  then 'Run the transaction again. If Meridian stays down, an operator can open this database with: meridian postgres force-open'
  else 'Run the transaction again, in the region that owns the tenant.' end;
end $$;

CREATE FUNCTION meridian.refuse_claimed(claimed_index text, hashed uuid) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  claimant text := (select tenant from meridian.claim where index_name = claimed_index and hash = hashed);
begin
  -- An old snapshot can show a claim that has been deleted since. Locking such a row raises 40001, and the retry gets the value.
  if current_setting('transaction_isolation') in ('repeatable read', 'serializable') then
    perform from meridian.claim where index_name = claimed_index and hash = hashed for share skip locked;
  end if;
  if meridian.is_upsert() and (select document ->> 'state' = 'following' from meridian.copy
      where start_key <= convert_to(lpad(claimant, 19, '0'), 'UTF8') order by start_key desc limit 1) then
    perform meridian.refuse_for_now('CLAIM_LOCKED', 'Another region has taken the same unique value, and its row has not arrived yet.');
  end if;
  perform meridian.refuse_duplicate(claimed_index);
end $$;

CREATE FUNCTION meridian.refuse_duplicate(index_name text) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  r record;
begin
  select nspname, c.relname, x.relname as index,
      (select string_agg(pg_get_indexdef(x.oid, k, true), ', ' order by k) from generate_series(1, indnkeyatts) k) as columns
    into r from meridian.claimed_index i join pg_index on indexrelid = to_regclass(case cardinality(parse_ident(i.name)) when 1 then 'public.' else '' end || i.name) join pg_class x on x.oid = indexrelid
      join pg_class c on c.oid = indrelid join pg_namespace n on n.oid = c.relnamespace where i.name = index_name;
  raise unique_violation using schema = concat(r.nspname), table = concat(r.relname), constraint = coalesce(r.index, index_name),
    message = format('duplicate key value violates unique constraint "%s"', coalesce(r.index, index_name)),
    detail = format('Key (%s)=(...) already exists.', r.columns),
    hint = 'A row in another region has this value. ON CONFLICT does not see that row.';
end $$;

CREATE FUNCTION meridian.refuse_for_now(code text, detail text) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: ' || code, case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), detail = detail, schema = 'meridian home',
    hint = 'Run the transaction again. If that fails too, see: meridian status';
end $$;

CREATE FUNCTION meridian.refuse_origin() RETURNS void
    LANGUAGE plpgsql
    AS $_$
begin
  -- A slot that is created later waits for every transaction that has an ID, so its first copy includes this write.
  perform pg_current_xact_id();
  if current_setting('server_version_num')::integer >= 160000 and exists (select from pg_catalog.pg_replication_slots
      where database = current_database() and slot_name ~ '^meridian_[0-9a-f]{12}_[0-9a-f]{12}$') then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: a subscription or a session with a replication origin cannot write to a replicated table', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: replication-origin.',
      hint = 'Write to a local table, and copy the rows from there in a session without a replication origin.';
  end if;
end $_$;

CREATE FUNCTION meridian.refuse_tenant(code text, tenant text, has_written boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  relation text := coalesce(current_setting('meridian.global', true), '');
  detail text := format(case code when 'RANGE_FROZEN' then 'The range of tenant %s is frozen.'
    when 'NOT_LEADER' then 'This database does not own tenant %s.' else 'The lease for tenant %s has ended.' end, tenant);
  deleting constant text := ' To delete a global row, delete only that, and give the foreign keys to it an ON DELETE action (Django: with on_delete=DO_NOTHING).';
  replay text;
begin
  if code = 'NOT_LEADER' and relation <> '' and tenant <> '0' then
    replay := meridian.replay_value();
  end if;
  if current_setting('meridian.tentative', true) <> '' then relation := ''; end if;
  -- The transaction has to stay here for its tenant. A wait helps it if this database is the home, or was until a moment
  -- ago and can commit the transaction together with the new one.
  if tenant = '0' and (has_written or current_setting('meridian.replayed', true) <> '') then
    if code <> 'NOT_LEADER' or meridian.leads_global_rows()
        or (meridian.owns(null) or relation <> '') and meridian.transaction_obstacle() is null then
      perform meridian.refuse_for_now(code, detail);
    end if;
  end if;
  if replay is not null then
    raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: NOT_LEADER', case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), column = tenant, constraint = replay, detail = detail,
      hint = case code when 'NO_REGION_LEASE'
  then 'Run the transaction again. If Meridian stays down, an operator can open this database with: meridian postgres force-open'
  else 'Run the transaction again, in the region that owns the tenant.' end;
  elsif has_written and code = 'NOT_LEADER' and relation <> '' then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: this transaction writes global rows of %s and rows of a tenant that is not at the home', relation), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: cannot-be-mixed.',
      hint = concat(meridian.transaction_obstacle() || ' Or: ', 'Write them in two transactions, or move the tenant to the home.', deleting), table = relation;
  elsif code = 'NOT_LEADER' and relation = '' and current_setting('meridian.visitor', true) <> '' then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: this transaction has gone to the home for global rows, and writes a tenant that is not there', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: tenant-write-at-home.',
      hint = 'Write them in two transactions, or move the tenant to the home.';
  elsif has_written and code = 'NOT_LEADER' then
    raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: NOT_LEADER', case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), detail = detail, datatype = coalesce(tenant, ''),
      hint = 'Run the transaction again, in the region that owns the tenant.'
        || case when exists (select from meridian.listed_table where tenant_column = '') then deleting else '' end;
  elsif has_written then
    perform meridian.refuse(code, detail);
  elsif code = 'NOT_LEADER' and relation <> '' then
    raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: NOT_HOME', case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), column = tenant, table = relation,
      detail = format('Only the home writes the global rows of %s.', relation),
      hint = format('Run the transaction again. If the proxy cannot lead it to the home, begin it with: SET LOCAL meridian.key = %L', tenant);
  end if;
  raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: ' || code, case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end), column = tenant, table = relation, detail = detail,
    hint = case code when 'NO_REGION_LEASE'
  then 'Run the transaction again. If Meridian stays down, an operator can open this database with: meridian postgres force-open'
  else 'Run the transaction again, in the region that owns the tenant.' end;
end $$;

CREATE FUNCTION meridian.removed_keys(changes jsonb) RETURNS jsonb
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return (select jsonb_agg(jsonb_build_object('relation', format('%I.%I', change ->> 'schema', change ->> 'table')::regclass::text, 'key', change -> 'old'))
    from jsonb_array_elements(changes) change where change -> 'old' <> 'null' and exists (
      select from pg_constraint join pg_attribute on attrelid = confrelid and attnum = any(confkey)
      where confrelid = format('%I.%I', change ->> 'schema', change ->> 'table')::regclass and change -> 'new' -> attname is distinct from change -> 'old' -> attname));
end $$;

CREATE FUNCTION meridian.replace_claim(was jsonb, becomes jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  c meridian.claim := jsonb_populate_record(null::meridian.claim, was);
  wanted meridian.claim := jsonb_populate_record(null::meridian.claim, becomes);
begin
  if becomes is null then
    delete from meridian.claim where (index_name, hash, stamp) = (c.index_name, c.hash, c.stamp);
  else
    update meridian.claim set tenant = wanted.tenant, stamp = wanted.stamp where (index_name, hash, stamp) = (c.index_name, c.hash, c.stamp);
  end if;
  if not found then perform meridian.raise_conflict('a unique value'); end if;
end $$;

CREATE FUNCTION meridian.replay(target regclass, operation text, tenants text[]) RETURNS void
    LANGUAGE plpgsql
    AS $$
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
      for each row when (current_setting('meridian.gates', true) <> '') execute function meridian.at_commit();
    alter table pg_temp.meridian_replay enable always trigger constraints, enable always trigger fence;
    create temporary table meridian_absent (key oid, parent text) on commit drop;
  end if;
  if exists (select from pg_trigger where tgrelid = target and tgname = 'Meridian_references')
      and not exists (select from pg_temp.meridian_replay where relation = target) then
    for query in select format('insert into pg_temp.meridian_absent select distinct %s, row(%s)::text from %s c where not exists (select from %s p where %s)',
          fk.oid, string_agg(format('c.%I', c.attname), ', ' order by n), conrelid::regclass, confrelid::regclass,
          string_agg(format('p.%I operator(%s.%s) c.%I', p.attname, oprnamespace::regnamespace, oprname, c.attname), ' and '))
        from pg_constraint fk
      join meridian.listed_table child on child.relation = conrelid and child.tenant_column = ''
        and contype = 'f' and conparentid = 0 and exists (select from pg_trigger where tgconstraint = fk.oid)
      join meridian.listed_table referenced on referenced.relation = coalesce(pg_partition_root(confrelid), confrelid)
        and referenced.tenant_column <> ''
          cross join unnest(conkey, confkey, conpfeqop) with ordinality u (ours, theirs, equals, n) join pg_operator o on o.oid = equals
          join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        where referenced.relation = replay.target group by fk.oid, conrelid, confrelid loop
      execute query;
    end loop;
  end if;
  insert into pg_temp.meridian_replay select target, operation, tenants except table pg_temp.meridian_replay;
end $$;

CREATE FUNCTION meridian.replay_value() RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
declare
  -- At the home, the global rows have a gate of their own.
  own_gates integer := case when current_setting('meridian.tentative', true) <> '' then 0 else 1 end;
begin
  if regexp_count(current_setting('meridian.gates', true), ';') > own_gates or meridian.transaction_obstacle() is not null then return null; end if;
  return (select 'x' || encode(convert_to(coalesce(jsonb_agg(entry), '[]')::text, 'UTF8'), 'hex')
    from jsonb_array_elements(nullif(nullif(current_setting('meridian.generated', true), ''), 'too many')::jsonb) entry
    where entry -> 2 <> to_jsonb(extract(epoch from statement_timestamp())));
end $$;

CREATE FUNCTION meridian.replayed() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$
declare
  parts oid[] := array(select new.relation union select relid from pg_partition_tree(new.relation));
  is_global boolean := (select case key_type when 'bigint' then '0' when 'uuid' then '00000000-0000-0000-0000-000000000000' when 'text' then '' end from meridian.installation) = any(new.keys);
  k record;
  query text;
  is_broken boolean;
begin
  for k in select c.*, conrelid = any(parts) and new.kind <> 'delete' as has_new, confrelid = any(parts) and new.kind <> 'insert' as has_gone,
        -- Any tenant may refer to a global row that is deleted. Other actions than these follow from its tombstone.
        coalesce((select format('(c.%1$I = any(%2$L) or %3$L and c.%1$I is null)', tenant_column, new.keys, is_global) from meridian.listed_table
          where relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column <> ''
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
end $_$;

CREATE FUNCTION meridian.request_cipher(key bytea, id uuid, body bytea) RETURNS bytea
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $$
declare
  pads record := meridian.hmac_pads(meridian.hmac(key, 'cipher'));
  prefix bytea := pads.inner_pad || uuid_send(id);
  stream bytea := (select string_agg(sha256(pads.outer_pad || sha256(prefix || int4send(n))), '' order by n)
    from generate_series(0, length(body) / 32) n);
begin
  return meridian.xor(body, substr(stream, 1, length(body)));
end $$;

CREATE FUNCTION meridian.request_signature(key bytea, id uuid, encrypted bytea) RETURNS bytea
    LANGUAGE plpgsql STABLE
    AS $$
begin
  return meridian.hmac(meridian.hmac(key, 'signature'), uuid_send(id) || encrypted);
end $$;

CREATE FUNCTION meridian.required_parents(document jsonb) RETURNS SETOF text
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $$
begin
  return query select query from meridian.parent_lookups(document -> 'changes')
    where parent in (select jsonb_array_elements(document -> 'referenced'));
end $$;

CREATE FUNCTION meridian.retry_duplicate() RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  if current_setting('meridian.survives_duplicate', true) is distinct from 'on' then return; end if;
  -- Before a COMMIT, the application has got the results of its writes, so the proxy cannot hide the conflict by a replay.
  raise exception using errcode = '40001', hint = 'Run the transaction again.',
    message = 'meridian: another region has taken a unique value of this transaction in the meantime',
    schema = case when current_query() ~* '^[[:space:]]*(commit|end)[[:>:]]' then '' else 'meridian home' end;
end $$;

CREATE FUNCTION meridian.schedule_check(depth integer) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  place tid;
begin
  if depth is null then set constraints meridian.at_late_check deferred; end if;
  insert into meridian.late_check values (depth) returning ctid into place;
  delete from meridian.late_check where ctid = place;
end $$;

CREATE FUNCTION meridian.schedule_claims() RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  if not current_setting('transaction_isolation') = 'serializable' then
    if exists (select from meridian.commit_turn) then return; end if;
  elsif exists (select from pg_locks where pid = pg_backend_pid() and relation = 'meridian.commit_turn'::regclass and mode = 'RowExclusiveLock') then
    raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat('meridian: a SERIALIZABLE transaction cannot write claimed unique values outside the home both before and after RESET ALL', case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: claims-after-reset.',
      hint = 'Reset the settings after the commit.';
  end if;
  insert into meridian.commit_turn values (null);
end $$;

CREATE FUNCTION meridian.seal_request(id uuid, body bytea) RETURNS bytea
    LANGUAGE plpgsql STABLE
    AS $$
declare
  key bytea := (select substr(secret, 1, 32) from meridian.mixed_secret);
begin
  body := meridian.request_cipher(key, id, body);
  return meridian.request_signature(key, id, body) || body;
end $$;

CREATE FUNCTION meridian.send_mark(news jsonb) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  sent tid;
  closed text := meridian.close_tenants();
begin
  insert into meridian.signal select to_jsonb(mark) || meridian.look_for_changes()
      || jsonb_build_object('echoes', meridian.echoes(), 'closed', closed, 'global_stream', (select coalesce(stream, '') from meridian.copy
  where start_key = '' and document is not null and document -> 'isEmpty' is null)), news
    from meridian.mark where shard = '' and term = ''
    and (select standing <> 'behind' from meridian.boot where ended_ms is null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

CREATE FUNCTION meridian.send_packets(ticket integer, is_answer boolean, message text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  data bytea := convert_to(message, 'UTF8');
  direction integer := is_answer::integer * 32768;
  end_ms bigint;
begin
  for place in 1..length(data) by 256 loop
    end_ms := meridian.now_ms() + 5000;
    while not meridian.put_packet(ticket, direction | (place + 256 > length(data))::integer * 16384,
        substr(data, place, 256)) loop
      if meridian.now_ms() > end_ms or is_answer and pg_try_advisory_xact_lock_shared(1296388721, ticket) then return false; end if;
      perform pg_sleep(0.001);
    end loop;
  end loop;
  while coalesce(pg_sequence_last_value('meridian.packet_header'), 0) >> 15 = (ticket::bigint << 16 | direction) >> 15 loop
    if meridian.now_ms() > end_ms or is_answer and pg_try_advisory_xact_lock_shared(1296388721, ticket) then return false; end if;
    perform pg_sleep(0.001);
  end loop;
  return true;
end $$;

CREATE FUNCTION meridian.settle_claim(i meridian.claimed_index, value text, writer bigint, image anyelement) RETURNS void
    LANGUAGE plpgsql
    AS $_$
declare
  holder bigint;
  is_held boolean;
begin
  execute format($sql$select tenant, true from (%s offset 0) h
      where tenant::bigint is not distinct from $2 or tenant is null and $3 or meridian.claims_for(tenant::bigint)
      order by tenant::bigint is distinct from $2 limit 1$sql$, i.holders_sql)
    into holder, is_held using image, writer, (current_setting('meridian.tentative', true) <> '') is true;
  perform meridian.assign_claim(i, meridian.claim_hash(meridian.claim_key(), i.name, value), writer, is_held is true, holder);
end $_$;

CREATE FUNCTION meridian.signal_change(moment text, root regclass, was text, becomes text) RETURNS void
    LANGUAGE plpgsql
    AS $$
declare
  sent tid;
begin
  if current_setting('meridian.migrating', true) = 'on' then return; end if;
  insert into meridian.signal values ('{}', jsonb_build_object('change', moment, 'table', root::text, 'was', was, 'becomes', becomes))
    returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

CREATE FUNCTION meridian.skip() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ begin return null; end $$;

CREATE FUNCTION meridian.skips(tenant text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  own text;
begin
  if current_setting('meridian.accepted', true) = ('=' || coalesce(tenant, '0')) collate "C" then return false; end if;
  tenant := coalesce(tenant, '0');
  own := coalesce(nullif(current_setting('meridian.stream', true), ''), meridian.own_stream());
  if own = '-' then
    perform meridian.admit_replica(tenant);
    return false;
  end if;
  -- The lock comes first, because the agent may change meridian.copy until it is granted.
  if pg_advisory_xact_lock_shared(1296388697, hashtext(own)) is not null and current_setting('meridian.source_list_version', true) = concat(own, ' ', pg_sequence_last_value('meridian.copy_writer'))
    and width_bucket(('x' || encode(convert_to(lpad(tenant, 19, '0'), 'UTF8'), 'hex')) collate "C", string_to_array(current_setting('meridian.source_list', true), ' ')) % 2 = 1 then
    return set_config('meridian.accepted', '=' || tenant, true) is null;
  end if;
  return not meridian.is_source(own, tenant) or set_config('meridian.accepted', '=' || tenant, true) is null;
end $$;

CREATE FUNCTION meridian.sources_of(keys text[]) RETURNS jsonb
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
begin
  return (with places as (
      select distinct (owned.end_key is not null or copied.is_kept) is true as is_kept, owned.is_open is true as is_open, copied.stream
      from unnest(keys) hex cross join decode(hex, 'hex') wanted
        left join lateral (select end_key, state = 'open' and meridian.lease_end(lease) > meridian.now_ms() as is_open
          from meridian.shard where start_key <= wanted order by start_key desc limit 1) owned on wanted < meridian.bound(owned.end_key)
        left join lateral (select document is not null and document -> 'refusal' is null as is_kept, case when document is not null and document -> 'refusal' is null and document ->> 'state' = 'following' and document #> '{unproven,difference}' is null then stream end as stream
          from meridian.copy where start_key <= wanted order by start_key desc limit 1) copied on true
    ), sources as (
      select s.name, s.document ->> 'source' as source, greatest(m.lsn, p.receipt) as receipt
      from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        left join meridian.proof p on p.id = m.term
      where s.document ->> 'kind' = 'steady' and meridian.is_sound(s.name, m.tables)
    )
    select case when every(is_kept) then coalesce(jsonb_agg(jsonb_build_array(source, receipt)) filter (where not is_open), '[]') end
    from places left join sources on sources.name = places.stream);
end $$;

CREATE FUNCTION meridian.spanning_indexes() RETURNS TABLE(name text, relation regclass, index regclass, definition text, value_sql text, holders_sql text, obstacle text)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'postgres'
    SET bytea_output TO 'hex'
    SET extra_float_digits TO '3'
    SET quote_all_identifiers TO 'off'
    SET standard_conforming_strings TO 'on'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_column
begin
  return query 
  with classified as materialized (
  with listed as materialized (select relation, tenant_column from meridian.listed_table)
  select regexp_replace(format('%s.%I', x.relnamespace::regnamespace, x.relname), '^public[.]', '') collate "C" as name, t.relation, t.tenant_column,
    i.indexrelid, case
    when t.tenant_column = any(equal) then 'tenant'
    when not i.indisready then 'unbuilt'
    when (not i.indisvalid or x.relname ~ '^index_[0-9]+$') and exists (select from pg_index o join pg_class ox on ox.oid = o.indexrelid
      where o.indrelid = i.indrelid and o.indisunique and o.indisready and ((not o.indisvalid or ox.relname ~ '^index_[0-9]+$'), ox.relname) < (true, x.relname)
        and ((o.indkey::int2[])[0:o.indnkeyatts - 1], o.indclass, o.indcollation, o.indnullsnotdistinct,
        pg_get_expr(o.indexprs, o.indrelid), pg_get_expr(o.indpred, o.indrelid)) is not distinct from ((i.indkey::int2[])[0:i.indnkeyatts - 1], i.indclass, i.indcollation, i.indnullsnotdistinct,
        pg_get_expr(i.indexprs, i.indrelid), pg_get_expr(i.indpred, i.indrelid))) then 'twin'
    when pg_get_expr(i.indpred, i.indrelid) = format('(%I IS NULL)', t.tenant_column) then 'global'
    when exists (select from pg_attribute join pg_type y on y.oid = atttypid
        left join pg_attrdef on adrelid = attrelid and adnum = attnum, coalesce(pg_get_expr(adbin, adrelid), pg_get_expr(typdefaultbin, 0)) generator
      where attrelid = t.relation and attname = any(equal) and (attidentity <> '' or typcategory = 'N'
        and generator ~ '^[(]?nextval[(]''([^'']|'''')+''::regclass[)]([)]::(smallint|integer|bigint|numeric))?$')) then 'sequence'
    when i.indisprimary and exists (select from pg_attribute join pg_type y on y.oid = atttypid
        left join pg_attrdef on adrelid = attrelid and adnum = attnum, coalesce(pg_get_expr(adbin, adrelid), pg_get_expr(typdefaultbin, 0)) generator
      where attrelid = t.relation and attname = any(equal) and (atttypid = 'uuid'::regtype and generator ~ '(random_uuid|uuid\w*v[147]\w*)[(][)]$')) then 'uuid'
    when exists (select from pg_constraint f join listed parent on parent.relation = confrelid
        join pg_attribute tenant on tenant.attrelid = confrelid and tenant.attname = parent.tenant_column
        join pg_index u on u.indrelid = confrelid and u.indisunique and u.indpred is null
      where conrelid = t.relation and (tenant.attnotnull or tenant.attnum = any(confkey)) and (u.indkey::int2[])[0:u.indnkeyatts - 1] <@ array(
        select theirs from unnest(conkey, confkey) pair (ours, theirs) join pg_attribute a on a.attrelid = f.conrelid and a.attnum = ours
        where a.attname = any(equal))) then 'parent'
    when i.indisexclusion then 'exclusion' end as skipped
  from pg_index i join listed t on t.relation = coalesce(pg_partition_root(i.indrelid), i.indrelid) join pg_class x on x.oid = i.indexrelid,
    lateral (select array(select attname from generate_series(0, i.indnkeyatts - 1) k join pg_attribute on attrelid = i.indrelid and attnum = i.indkey[k]
      where (attnotnull or not i.indnullsnotdistinct or attname = t.tenant_column) and (not i.indisexclusion or exists (
        select from pg_constraint join pg_operator o on o.oid = conexclop[k + 1] where conrelid = i.indrelid and conindid = i.indexrelid and oprname = '='))) as equal offset 0) facts
  where (i.indisunique or i.indisexclusion) and not x.relispartition and t.tenant_column <> '')
  select t.name, t.relation, i.indexrelid::regclass as index, pg_get_indexdef(i.indexrelid) as definition,
    format('case when %s then case when %L or num_nulls(%s) = 0 then array[%s]::text end end', predicate, i.indnullsnotdistinct, parts, texts) as value_sql,
    format('select a.tenant from (select %I, %s from %s where %s) a (tenant, %s), (select %2$s from (select ($1).*) %6$I) b (%5$s) where %7$s',
      t.tenant_column, parts, t.relation, predicate, names, c.relname, matches) as holders_sql,
    case when i.indrelid <> t.relation then 'it is an index of a single partition'
      when not is_hashable then 'its type, operator class or collation cannot be hashed' end as obstacle
  from classified t join pg_index i using (indexrelid) join pg_class c on c.oid = i.indrelid,
    lateral (select coalesce(pg_get_expr(i.indpred, c.oid), 'true') as predicate offset 0) facts,
    lateral (select string_agg(part, ', ' order by k) as parts, string_agg('v' || k, ', ' order by k) as names,
        string_agg(canonical || ' collate "C"', ', ' order by k) as texts, every(canonical is not null) as is_hashable,
        string_agg(format('(a.v%1$s operator(%2$s.=) b.v%1$s or %3$L and a.v%1$s is null and b.v%1$s is null)',
          k, opcnamespace::regnamespace, i.indnullsnotdistinct), ' and ' order by k) as matches
      from generate_series(0, i.indnkeyatts - 1) k join pg_opclass p on p.oid = i.indclass[k],
        format('((%s)%s)', pg_get_indexdef(i.indexrelid, k + 1, false), ' collate ' || nullif(i.indcollation[k], 0)::regcollation::text) part,
        lateral (select case
          when exists (select from pg_collation where oid = i.indcollation[k] and not collisdeterministic) then null
          when opcname in ('citext_ops', 'citext_pattern_ops') then format('lower(%s::text collate "default")', part)
          when opcnamespace <> 'pg_catalog'::regnamespace then null
          when opcintype = 'numeric'::regtype then format('trim_scale(%s::numeric)::text', part)
          -- The digest of the labels changes this SQL when a label is renamed, so that the claims are rebuilt.
          when opcintype = 'anyenum'::regtype then part || '::text /* ' || (select sum(hashtext(concat(e.oid, enumlabel)))
            from pg_attribute join pg_enum e on enumtypid = atttypid where attrelid = i.indexrelid and attnum = k + 1) || ' */'
          when opcintype = any('{text,bpchar,int2,int4,int8,bool,uuid,bytea,date,time,timestamp,timestamptz,inet,macaddr}'::regtype[])
            then format('%s::%s::text', part, format_type(opcintype, -1)) end as canonical) form) keys
  where skipped is null;
end $_$;

CREATE FUNCTION meridian.stamp_of(publication text) RETURNS text
    LANGUAGE sql STABLE
    AS $$
  select concat(p.xmin, ' ', (select sum(oid::bigint) from pg_publication_rel where prpubid = p.oid))
  from pg_publication p where pubname = publication $$;

CREATE FUNCTION meridian.stays_for_tenant(part regclass) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if (current_setting('meridian.relayed', true) = 'on') is not true then return false; end if;
  if meridian.owns(null) then return false; end if;
  if current_setting('meridian.replayed', true) ^@ 'x' then return true; end if;
  if meridian.mixed_obstacle(part) is not null then return false; end if;
  if current_setting('meridian.replayed', true) = 's' then return true; end if;
  if current_setting('meridian.gates', true) <> '' then return true; end if;
  return exists (select from pg_catalog.pg_locks l join meridian.listed_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation)
      join pg_catalog.pg_attribute on attrelid = t.relation and attname = tenant_column and attnotnull
    where pid = pg_backend_pid() and mode in ('RowShareLock', 'RowExclusiveLock'));
end $$;

CREATE FUNCTION meridian.stored_value(sequence regclass) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
declare
  result bigint;
begin
  execute format('select last_value from %s', sequence) into result;
  return result;
end $$;

CREATE FUNCTION meridian.submit_mixed(id uuid, request text, refusal text) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  signature bytea := decode(left(request, 64), 'hex');
  encrypted bytea := decode(substr(request, 65), 'hex');
  document jsonb := convert_from(meridian.open_request(id, signature, encrypted), 'UTF8');
begin
  if document is null then
    raise exception using errcode = '42501', message = 'meridian: this database has not signed the request';
  end if;
  -- A crash would also end the transaction that waits for this request.
  set local synchronous_commit = off;
  -- The agent would take a refusal with the key "gid" for a prepared transaction.
  insert into meridian.mixed_request (id, document, refusal) values (id, document, nullif(refusal, '')::jsonb - 'gid') on conflict do nothing;
  perform pg_notify('meridian_mixed', id::text);
end $$;

CREATE FUNCTION meridian.sweep(graves jsonb, tenant bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if not meridian.owns(null) and not exists (select from meridian.copy, meridian.fence
      where start_key = '' and document ->> 'state' = 'following' and meridian.has_mark_after(stream, changed_ms)) then
    return false;
  end if;
  perform meridian.cascade(meridian.present_graves(graves), tenant);
  return true;
end $$;

CREATE FUNCTION meridian.swept(graves jsonb) RETURNS jsonb
    LANGUAGE sql STABLE
    AS $$
  select coalesce(jsonb_agg(done), '[]') from (
    select * from jsonb_to_recordset(case when exists (select from meridian.copy where start_key = '' and document is not null)
      then meridian.present_graves(graves) else graves end) g (relation text, key jsonb)
    except select relation, key from meridian.referrers(graves)) done $$;

CREATE FUNCTION meridian.table_states() RETURNS TABLE(relation regclass, state jsonb)
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'on'
    SET jit TO 'off'
    AS $$
#variable_conflict use_column
begin
  return query select root, jsonb_build_object('parts', parts, 'indexes', indexes,
    'columns', (select sum(hashtext(concat(attnum, ' ', atttypid, ' ', attname))) from pg_attribute where attrelid = root and attnum > 0 and not attisdropped),
    'labels', (select coalesce(jsonb_object_agg(e.oid, enumlabel), '{}') from pg_enum e
               where enumtypid = any(array(select atttypid from pg_attribute where attrelid = root and atttypid > 16383))))
  from (select root, jsonb_object_agg(c.oid, jsonb_build_object('file', c.relfilenode, 'place', c.reltablespace, 'triggers', (
      select sum(hashtext(concat(oid, ' ', case when tgnargs = 2 and split_part(encode(tgargs, 'escape'), chr(92) || '000', 1) = xmin::text then split_part(encode(tgargs, 'escape'), chr(92) || '000', 2) else xmin::text end))) from pg_trigger where tgrelid = c.oid and tgfoid = any(array(select oid from pg_proc where pronamespace = 'meridian'::regnamespace))
        and tgname <> all('{meridian_truncate,Meridian_claim,Meridian_parents,Meridian_references}')
        and tgfoid <> 'meridian.too_early'::regproc))) as parts,
      jsonb_object_agg(c.oid, coalesce(coalesce((select indexrelid from pg_index where indrelid = c.oid and indisvalid and indimmediate
  and (indisprimary or indisreplident and c.relreplident = 'i') order by indisreplident desc limit 1), (
  select min(indexrelid) from pg_index join pg_class i on i.oid = indexrelid join pg_am on pg_am.oid = i.relam
    join pg_attribute on attrelid = indrelid and attnum = indkey[0]
  where indrelid = c.oid and indislive and indpred is null and attgenerated = ''
    and (amname = 'btree' or not indisvalid and amname not in ('gin', 'brin')))), 0)) filter (where c.relkind = 'r' and current_setting('server_version_num')::integer <@ any('{"[160000,160016)","[170000,170012)","[180000,180007)"}'::int4range[])) as indexes
    from (
  with recursive part (root, oid) as (
    select relation, relation::oid from meridian.listed_table where tenant_column is not null
    union all select root, inhrelid from part join pg_inherits on inhparent = part.oid join pg_class on pg_class.oid = inhrelid and relispartition
  ) table part) part join meridian.listed_table t on t.relation = part.root left join pg_class c on c.oid = part.oid where c.oid is not null group by root) tables
  union all select 'meridian.stamp'::regclass, coalesce(jsonb_object_agg(name, case own when found_as then other else coalesce(found_as, '') end), '{}')
  from meridian.stamp, meridian.stamp_of(name) found_as;
end $$;

CREATE FUNCTION meridian.take_packet(wanted integer, wait_ms bigint, OUT ticket integer, OUT is_last boolean, OUT data bytea) RETURNS record
    LANGUAGE plpgsql
    AS $$
declare
  end_ms bigint := meridian.now_ms() + wait_ms;
  header bigint;
begin
  loop
    header := coalesce(pg_sequence_last_value('meridian.packet_header'), 0);
    if header <> 0 and (case when header & 32768 <> 0 then header >> 16 end) is not distinct from wanted then
      begin
        perform pg_advisory_xact_lock(1296388720, 0);
        if header = coalesce(pg_sequence_last_value('meridian.packet_header'), 0) then
          select header >> 16, header & 16384 <> 0,
              substr(string_agg(int8send(pg_sequence_last_value(('meridian.packet_' || n)::regclass)), '' order by n), 1, (header & 16383)::integer)
            into ticket, is_last, data from generate_series(1, 32) n;
          perform setval('meridian.packet_header', 0);
        end if;
        raise sqlstate 'MD010';
      exception when sqlstate 'MD010' then null;
      end;
    end if;
    exit when ticket is not null or meridian.now_ms() >= end_ms;
    perform pg_sleep(0.001);
  end loop;
end $$;

CREATE FUNCTION meridian.take_pending_claims() RETURNS jsonb
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $$
declare
  places tid[] := array(select entry[1] from regexp_matches(current_setting('meridian.pending_claims', true), '[(][0-9,]+[)]', 'g') entry);
  changes jsonb;
begin
  if not current_setting('transaction_isolation') = 'serializable' or places = '{}' then places := array(select ctid from meridian.pending_claim); end if;
  with taken as (delete from meridian.pending_claim where ctid = any(places) and xact = pg_current_xact_id() returning *)
  select jsonb_agg(jsonb_build_object('schema', 'meridian', 'table', 'claim', 'old', was, 'new', new_image)
      || jsonb_strip_nulls(jsonb_build_object('writers', old_image -> 'writers')) order by index_name, hash) into changes
    from taken, lateral (select case when old_image ? 'stamp' or old_image ? 'writers' and new_image is null then old_image - 'writers' end) sent (was)
    where coalesce(was, new_image) is not null;
  return coalesce(changes, '[]');
end $$;

CREATE FUNCTION meridian.tell_change(part regclass, was bigint, becomes bigint) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
declare
  root regclass := coalesce(pg_partition_root(part), part);
begin
  if pg_current_xact_id_if_assigned() is not null and exists (select from meridian.listed_table where relation = root and tenant_column <> '')
    and (pg_stat_get_xact_tuples_updated(part) + pg_stat_get_xact_tuples_deleted(part) > 0 or current_setting('track_counts') = 'off') then
    perform meridian.signal_change('after', root, was::text, becomes::text);
  end if;
  if not to_regproc('meridian.follow') is not null then return false; end if;
  return exists (select from meridian.child_table where parent = root);
end $$;

CREATE FUNCTION meridian.tell_ids() RETURNS void
    LANGUAGE plpgsql
    SET lock_timeout TO '50ms'
    AS $$
declare
  news jsonb;
  ids jsonb;
  sent tid;
begin
  select jsonb_build_object('n', n, 'freezes', freezes) into news from meridian.mark where shard = '' and term = '' for update;
  select jsonb_object_agg(name, meridian.next_of(sequence) - step) into ids from meridian.id_sequences();
  if news is null or ids is null then return; end if;
  insert into meridian.signal select '{}', news || jsonb_build_object('ids', ids) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
exception when lock_not_available or undefined_table then null;
end $$;

CREATE FUNCTION meridian.tenant_of_absent_parent(root regclass, key_name name, is_insert boolean, was anyelement, becomes anyelement) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $$
declare
  query text;
  key jsonb;
  old_key jsonb;
  tenant text;
begin
  if current_setting('meridian.migrating', true) = 'on' or meridian.coverage() ->> 'state' in ('owner', 'complete') then return null; end if;
  if is_insert and exists (select from pg_constraint where conrelid = root and conname = key_name and condeferrable) then return null; end if;
  select image into query from meridian.keys_to_tenants(root) where name = key_name;
  if not found then return null; end if;
  execute query into key using becomes;
  if not is_insert then execute query into old_key using was; end if;
  if old_key = key then return null; end if;
  tenant := meridian.ask_for_parent(root, key_name, key);
  -- A parent in this database is too new for the snapshot, so the foreign key decides.
  return case when not meridian.owns(tenant::bigint) then tenant end;
end $$;

CREATE FUNCTION meridian.tenant_of_parent(question jsonb) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET "TimeZone" TO 'UTC'
    SET "DateStyle" TO 'ISO, MDY'
    SET "IntervalStyle" TO 'iso_8601'
    SET extra_float_digits TO '3'
    SET bytea_output TO 'hex'
    SET lc_monetary TO 'C'
    SET xmloption TO 'content'
    SET array_nulls TO 'on'
    SET quote_all_identifiers TO 'off'
    SET row_security TO 'off'
    SET jit TO 'off'
    AS $$
declare
  query text := (select lookup from meridian.keys_to_tenants((question ->> 'table')::regclass) where name = question ->> 'name');
  is_here boolean;
  tenant text;
begin
  execute query into is_here, tenant using question -> 'key';
  return case when meridian.owns(tenant::bigint) then tenant end;
end $$;

CREATE FUNCTION meridian.timeline() RETURNS text
    LANGUAGE sql
    RETURN "left"(pg_walfile_name(pg_current_wal_insert_lsn()), 8);

CREATE FUNCTION meridian.too_early() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
begin
  raise exception using errcode = case when meridian.would_be_caught('40001') then 'P0004' else '40001' end,
      message = pg_catalog.concat('meridian: SCHEMA_NOT_ACTIVE', case when meridian.would_be_caught('40001') then pg_catalog.format(' (SQLSTATE %s)', '40001') end),
    detail = format('%s of %I belongs to a schema version that is not active yet.', tg_argv[0], tg_table_name),
    hint = 'Wait for the version. See: meridian schema status';
end $$;

CREATE FUNCTION meridian.transaction_obstacle() RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
begin
  if (current_setting('meridian.relayed', true) = 'on') is not true then return 'Connect through a proxy of this version.'; end if;
  return (select min(meridian.mixed_obstacle(entry[1]::oid)) from regexp_matches(current_setting('meridian.globals', true), '[0-9]+', 'g') entry);
end $$;

CREATE FUNCTION meridian.try_cascade(graves jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
begin
  declare
    r record;
    obstacle record;
    tenant bigint;
  begin
    for r in select f.tenant, bool_or(acts) as has_action, bool_or(not acts) as has_obstacle
        from meridian.referrers(graves) f where true group by 1 order by has_action loop
      select f.name, f.child, fk.confdeltype, not (fk.condeferrable and fk.confdeltype = 'a') and not exists (select from pg_constraint other
  where (other.conrelid, other.confrelid) = (fk.conrelid, fk.confrelid) and other.confdeltype in ('c', 'n', 'd') and other.oid < fk.oid) as is_first into obstacle
        from meridian.referrers(graves) f join pg_constraint fk on (fk.conrelid, fk.conname) = (f.child::regclass, f.name)
        where r.has_obstacle and not f.acts and f.tenant is not distinct from r.tenant and true order by is_first desc limit 1;
      tenant := r.tenant;
      if r.has_action and obstacle.is_first is not true then
        begin
          perform set_config('meridian.rows', '', true), set_config('meridian.admitted', concat('/', tenant, ';'), true),
            set_config('meridian.globals', '', true);
          perform meridian.cascade(graves, tenant);
          perform meridian.write_as_application('set constraints all immediate', null, null);
          if current_setting('meridian.globals') <> '' and not meridian.owns(tenant) then
            raise exception using errcode = case when meridian.would_be_caught('0A000') then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: the cascade of this delete %s', format('writes global rows of %s for tenant %s, which is not at the home',
                substring(current_setting('meridian.globals') from '[0-9]+')::oid::regclass, tenant)), case when meridian.would_be_caught('0A000') then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: cascade-leaves-region.',
      hint = 'Move the tenant to the home, or change the trigger or foreign key that writes them.';
          end if;
          select f.name, f.child, fk.confdeltype, not (fk.condeferrable and fk.confdeltype = 'a') and not exists (select from pg_constraint other
  where (other.conrelid, other.confrelid) = (fk.conrelid, fk.confrelid) and other.confdeltype in ('c', 'n', 'd') and other.oid < fk.oid) as is_first into obstacle
        from meridian.referrers(graves) f join pg_constraint fk on (fk.conrelid, fk.conname) = (f.child::regclass, f.name)
        where r.has_obstacle and not f.acts and f.tenant is not distinct from r.tenant and true order by is_first desc limit 1;
          raise sqlstate 'MD010';
        -- PostgreSQL allows a delete whose cascade leaves rows.
        exception when sqlstate 'MD010' or sqlstate 'MD011' then null;
        end;
      end if;
      continue when obstacle.name is null;
      -- From version 18 on, PostgreSQL has a SQLSTATE of its own for RESTRICT.
      raise exception using constraint = obstacle.name,
        errcode = case when current_setting('server_version_num')::integer >= 180000 and obstacle.confdeltype = 'r' then '23001' else '23503' end,
        message = format('meridian: rows of %s still refer to the deleted row, by the foreign key %I', obstacle.child, obstacle.name);
    end loop;
  end;
end $$;

CREATE FUNCTION meridian.unseen(statement text, image anyelement) RETURNS text
    LANGUAGE plpgsql
    AS $$
declare
  place text;
begin
  set local session_replication_role = replica;
  execute statement || ' returning ctid' into strict place using image;
  set local session_replication_role = origin;
  return place;
end $$;

CREATE FUNCTION meridian.update_coverage(known jsonb) RETURNS jsonb
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
declare
  versions jsonb := jsonb_build_object('log', (select string_agg(xmin::text, ' ' order by oid) from pg_trigger
  where tgrelid in ('meridian.shard'::regclass, 'meridian.copy'::regclass) and tgfoid = 'meridian.log_changed_keys'::regproc
    and tgenabled = 'A' having count(*) = 10),
    'shard', coalesce((select n from meridian.changed_keys where source = 'shard' order by 1 desc limit 1), 0), 'copy', coalesce((select n from meridian.changed_keys where source = 'copy' order by 1 desc limit 1), 0));
  seen jsonb := known -> 'versions';
  changed jsonb := '[["", "g"]]';
  gaps jsonb := '{}';
  question text;
begin
  if seen ->> 'log' = versions ->> 'log' and (select every((versions -> its)::bigint - (seen -> its)::bigint between 0 and 100)
      from unnest('{shard, copy}'::text[]) its) then
    changed := to_jsonb(array(select distinct jsonb_build_array(a, b) from meridian.changed_keys
      where source = 'shard' and n > (seen -> 'shard')::bigint or source = 'copy' and n > (seen -> 'copy')::bigint));
  end if;
  foreach question in array '{open, owned, counting, kept}'::text[] loop
    -- The rows of these questions include those of an earlier one.
    if gaps -> 'open' = '[]' or question = 'kept' and '[]' in (gaps -> 'owned', gaps -> 'counting') then
      gaps := gaps || jsonb_build_object(question, '[]'::jsonb);
      continue;
    end if;
    with ranges as (
      select (it ->> 0) collate "C" as a, (it ->> 1) collate "C" as b from jsonb_array_elements(changed || coalesce(known -> 'gaps' -> question, '[]')) it
    ), merged as (
      select min(a) as a, max(b) as b from (select a, b, count(*) filter (where a > reached) over (order by a, b) as run
        from (select a, b, max(b) over (order by a, b rows between unbounded preceding and 1 preceding) as reached from ranges) sorted) runs
      group by run
    ), found as (
      select gap collate "C" as a, b, least(row_number() over (order by b), 8) as place
      from merged, meridian.first_gap(question, a, b) gap where gap is not null
    )
    select gaps || jsonb_build_object(question, array(select jsonb_build_array(min(a), max(b)) from found group by place)) into gaps;
  end loop;
  return jsonb_build_object('versions', versions, 'gaps', gaps, 'isAllOwned', gaps -> 'owned' = '[]',
    'state', case '[]'::jsonb when gaps -> 'open' then 'owner' when gaps -> 'counting' then 'complete' when gaps -> 'kept' then 'coming' else 'absent' end,
    'streams', array(with recursive found (it) as (
        (select coalesce(stream, '') from meridian.copy where document is not null and document -> 'refusal' is null and document ->> 'state' = 'following' and document #> '{unproven,difference}' is null order by 1 limit 1)
        union all select (select coalesce(stream, '') from meridian.copy where document is not null and document -> 'refusal' is null and document ->> 'state' = 'following' and document #> '{unproven,difference}' is null and coalesce(stream, '') > it order by 1 limit 1) from found where it is not null)
      select it from found where it is not null),
    'leases', array(with recursive found (it) as (
        (select lease from meridian.shard where (id is null or state = 'open') order by 1 limit 1)
        union all select (select lease from meridian.shard where (id is null or state = 'open') and lease > it order by 1 limit 1) from found where it is not null)
      select it from found where it is not null));
end $$;

CREATE FUNCTION meridian.use_update_of(target regclass) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
declare
  trigger_name name;
  tenant text;
begin
  -- An older snapshot could hide a trigger of the application.
  if current_setting('transaction_isolation') <> 'read committed' or not exists (select from pg_event_trigger where evtfoid = to_regproc('meridian.leave_update_of')
  and evtenabled = 'A' and current_setting('event_triggers', true) is distinct from 'off') then return; end if;
  execute format('lock table only %s in share row exclusive mode', target);
  if not exists (select from pg_class c where oid = target and exists (select from pg_trigger where tgrelid = c.oid and tgname = any('{meridian_tenant,zz_meridian_whole}'::name[]) and not tgattr[0] is not null) and c.relkind = 'r' and not c.relispartition and exists (select from pg_event_trigger where evtfoid = to_regproc('meridian.leave_update_of')
  and evtenabled = 'A' and current_setting('event_triggers', true) is distinct from 'off')
  and not exists (select from pg_trigger where tgrelid = c.oid and tgtype & 19 = 19 and (tgfoid::regproc in
  (to_regproc('meridian.skip'), to_regproc('meridian.drop_row'), to_regproc('meridian.write_whole'))) is not true)) then return; end if;
  for trigger_name, tenant in select distinct tgname, quote_ident(attname) from pg_trigger t
      join pg_depend on classid = 'pg_trigger'::regclass and objid = t.oid and refclassid = 'pg_class'::regclass
      join pg_attribute on attrelid = refobjid and attnum = refobjsubid and attnum > 0
      where tgrelid = target and tgname = any('{meridian_tenant,zz_meridian_whole}'::name[]) loop
    declare
      statement text := 'create or replace ' || case trigger_name when 'meridian_tenant' then 'trigger meridian_tenant after update of %2$s on %1$s for each row
       when (meridian.has_changed(old.tableoid, old.%2$s, new.%2$s)) execute function meridian.lead_children(%3$s)'
        when 'zz_meridian_whole' then 'trigger zz_meridian_whole before update of %2$s on %1$s for each row
       when (meridian.will_change(old.tableoid, old.ctid, old.%2$s, new.%2$s)) execute function meridian.write_whole(%3$s)' end;
      version text := (select case when tgnargs = 2 and split_part(encode(tgargs, 'escape'), chr(92) || '000', 1) = xmin::text then split_part(encode(tgargs, 'escape'), chr(92) || '000', 2) else xmin::text end from pg_trigger where tgrelid = target and tgname = trigger_name and tgenabled = 'O');
    begin
      execute format(statement, target, tenant, '');
      if version is not null then
        execute format(statement, target, tenant, (select format('%L, %L', xmin, version) from pg_trigger where tgrelid = target and tgname = trigger_name order by age(xmin) limit 1));
      end if;
    end;
  end loop;
end $_$;

CREATE FUNCTION meridian.watch_copy(has_writer boolean, unchecked bigint) RETURNS jsonb
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
declare
  -- Read this first, because a copy is given up before the counter rises.
  purges bigint := coalesce(pg_sequence_last_value('meridian.purges'), 0);
  now_ms bigint := meridian.now_ms();
  receipts jsonb;
  echoes jsonb;
  coverage jsonb;
  state text;
  current_ms bigint;
  leased_until bigint;
  is_leased boolean := false;
  is_unread boolean := false;
begin
  -- Before the coverage: a later mark may have sealed a copy.
  select coalesce(jsonb_object_agg(s.document ->> 'source', greatest(m.lsn, p.receipt)), '{}'),
      jsonb_object_agg(s.name, case when meridian.is_sound(s.name, m.tables) then e.wall_ms end)
    into receipts, echoes from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
      left join meridian.proof p on p.id = m.term left join meridian.echo e on e.source = s.document ->> 'source'
    where s.document ->> 'kind' = 'steady';
  coverage := meridian.coverage();
  state := coverage ->> 'state';
  if state in ('owner', 'complete') and exists (select from jsonb_array_elements_text(coverage -> 'leases') lease
      where (meridian.lease_end(lease::integer) > now_ms) is not true) then
    state := 'coming';
  elsif state = 'owner' then
    current_ms := now_ms;
  elsif state = 'complete' then
    select case when every(coalesce((echoes ->> stream)::bigint <= meridian.now_ms(), false)) then least(min((echoes ->> stream)::bigint), now_ms) end
      into current_ms from jsonb_array_elements_text(coverage -> 'streams') stream;
    if current_ms is null then state := 'coming'; end if;
  end if;
  perform pg_advisory_xact_lock(1296388698, 0);
  leased_until := coalesce(pg_sequence_last_value('meridian.copy_leased_until'), 0);
  if current_ms + 2000 > now_ms then
    is_leased := current_ms >= greatest(pg_sequence_last_value('meridian.copy_outdated_at'), date_part('epoch', pg_postmaster_start_time()) * 1000);
    if is_leased then perform setval('meridian.copy_leased_until', greatest(leased_until, current_ms + 2000)); end if;
  -- Only while the copy is too old in any case. Otherwise a stream of writers would never let it be read again.
  elsif has_writer and leased_until < now_ms then
    is_unread := setval('meridian.copy_outdated_at', meridian.now_ms() + 1) > 0;
  end if;
  if unchecked > 0 then perform setval('meridian.unchecked', coalesce(pg_sequence_last_value('meridian.unchecked'), 0) + least(unchecked, 2147483648)); end if;
  -- After a move, the copy may follow the new owner before the closed shard has left the fence.
  -- Proxies of 0.8.0 read a second switch.
  return (select jsonb_build_object('isOn', is_on, 'checksNamed', is_on) from meridian.read_checks) || jsonb_build_object(
    'state', case when coverage -> 'isAllOwned' = 'true' and coverage ->> 'state' <> 'complete' then 'owner' else state end,
    'ageMs', now_ms - current_ms,
    'isLeased', is_leased, 'isUnread', is_unread, 'purges', purges, 'receipts', receipts,
    'followed', array(select document ->> 'source' from meridian.stream where coverage -> 'streams' ? name)) || meridian.global_right();
end $$;

CREATE FUNCTION meridian.watch_fence() RETURNS jsonb
    LANGUAGE plpgsql
    AS $$
declare
  seen integer := coalesce(nullif(current_setting('meridian.seen', true), ''), '0');
  changes jsonb;
begin
  changes := meridian.fence_changes(seen);
  perform set_config('meridian.seen', changes->>'version', false);
  return changes || jsonb_build_object('holds', (select jsonb_object_agg(request, keys) from meridian.mixed_hold));
end $$;

CREATE FUNCTION meridian.will_change(part oid, place tid, was anyelement, becomes anyelement) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if was is not distinct from becomes then return false; end if;
  if (current_setting('meridian.migrating', true) = 'on') is not true then perform meridian.admit_change(part, was::bigint, becomes::bigint); end if;
  return true;
end $$;

CREATE FUNCTION meridian.will_insert(given anyelement) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
declare
  tenant bigint := given::bigint;
begin
  if false then return false; end if;
  return meridian.withhold(tenant);
end$$;

CREATE FUNCTION meridian.with_successors(names text[]) RETURNS text[]
    LANGUAGE plpgsql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  if (names <> '{}') is not true then return '{}'; end if;
  return names || array(select p.name from meridian.index_keys() p where p.name <> all(names) and (
    select k.name = any(names) from meridian.known_index k where k.keys && p.keys
    order by k.name = p.name desc, k.predicate = p.predicate desc, 1 desc limit 1) order by 1);
end $$;

CREATE FUNCTION meridian.withhold(tenant bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
begin
  if strpos(current_setting('meridian.gates', true) collate "C", concat('/', tenant, ';')) > 0 or not meridian.lacks(tenant) then return false; end if;
  perform meridian.hush();
  if current_setting('meridian.migrating', true) = 'on' then
    raise exception using errcode = case when meridian.would_be_caught('55000') then 'P0004' else '55000' end,
      message = pg_catalog.concat('meridian: a database would get rows of a tenant that it does not hold', case when meridian.would_be_caught('55000') then pg_catalog.format(' (SQLSTATE %s)', '55000') end),
      hint = 'Insert them through the proxy.';
  end if;
  perform meridian.refuse_tenant('NOT_LEADER', tenant::text, (current_setting('meridian.gates', true) <> '') is true);
  return false;
end $$;

CREATE FUNCTION meridian.would_be_caught(code text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $_$
declare
  conditions text := concat_ws('|', 'others', code, left(code, 2) || '000', '{"22023":"invalid_parameter_value|data_exception","23503":"foreign_key_violation|integrity_constraint_violation","23514":"check_violation|integrity_constraint_violation","40001":"serialization_failure|transaction_rollback","54000":"program_limit_exceeded","55000":"object_not_in_prerequisite_state","0A000":"feature_not_supported","57P03":"cannot_connect_now|operator_intervention"}'::jsonb ->> code);
  callers text;
  texts text;
  handler record;
begin
  get diagnostics callers = pg_context;
  if callers !~ 'PL/(?![^\n]* meridian[.])' and not exists (select from pg_language where lanispl and lanname <> 'plpgsql')
    or current_query() ^@ concat('do $', '$ begin perform meridian.open_token(') then return false; end if;
  texts := concat(current_query(), ' ', callers);
  select name, not is_plpgsql or source operator(pg_catalog.~*) pg_catalog.concat('[[:<:]]exception[[:space:]]*(when|--|/[*]).*[[:<:]](', 'assert_failure|plpgsql_error|P0004|P0000', ')[[:>:]]') as catches_all into handler
    from (select p.oid::regproc::text, prosrc, lanname = 'plpgsql' from pg_proc p join pg_language l on l.oid = prolang
        where lanispl and pronamespace <> 'meridian'::regnamespace and (strpos(texts, proname) > 0
          and case lanname when 'plpgsql' then callers else texts end
            ~ concat('(?<![[:alnum:]_])', regexp_replace(proname, '[^[:alnum:]_]', '.', 'g'), ' ?(["(]|[^[:ascii:]])')
          or lanname !~ '^pl(pgsql|python|perl)' and prorettype = 'trigger'::regtype and callers !~ 'PL/[^\n]* meridian[.][^\n]*$')
      union all select 'DO', texts, true where strpos(callers, 'inline_code_block') > 0
      union all select 'DO', texts, false where current_query() ~* '[[:<:]]language[[:space:]"'']+pl(?!pgsql)'
        and current_query() ~* '(^|;)[[:space:]]*do[[:>:]]') running (name, source, is_plpgsql)
    where case when is_plpgsql then source operator(pg_catalog.~*) pg_catalog.concat('[[:<:]]exception[[:space:]]*(when|--|/[*]).*[[:<:]](', conditions, ')[[:>:]]') else source ~* '[[:<:]](try|suppress|eval|catch|trycatch|x?pcall)[[:>:]]' end
    order by 2 desc limit 1;
  if handler.catches_all is not true then return found; end if;
  perform set_config('exit_on_error', 'on', true);
  raise exception using errcode = case when false then 'P0004' else '0A000' end,
      message = pg_catalog.concat(pg_catalog.format('meridian: a write was refused, and %s could catch that error, so the session ends', handler.name), case when false then pg_catalog.format(' (SQLSTATE %s)', '0A000') end),
      detail = 'Reason: handler-catches-refusal.',
      hint = 'Nothing more has committed. Remove that handler, or name the tenant with meridian.key, so that the transaction begins at its owner.';
end $_$;

CREATE FUNCTION meridian.write_as_application(statement text, keys jsonb, tenant bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
begin
  perform set_config('search_path', meridian.application_path(), true);
  execute statement using keys, tenant;
end $$;

CREATE FUNCTION meridian.write_claim(claimed_index text, hashed uuid, is_held boolean, holder bigint, writer bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
declare
  place tid;
  has_existed boolean;
begin
  if not is_held and current_setting('transaction_isolation') = 'serializable' then
    -- Unlike a WHERE clause, ON CONFLICT finds the claim without locking an index page into which other writers insert.
    insert into meridian.claim as c values (claimed_index, hashed, writer, hashed) on conflict (index_name, hash)
      do update set stamp = c.stamp where meridian.may_change_claim(c.tenant, writer) returning ctid, stamp <> hashed into place, has_existed;
    delete from meridian.claim where ctid = place;
    return has_existed is true;
  elsif not is_held then
    delete from meridian.claim where index_name = claimed_index and hash = hashed and meridian.may_change_claim(tenant, writer);
    return found;
  end if;
  -- Most values are new, and PostgreSQL prepares DO UPDATE anew for each row.
  insert into meridian.claim values (claimed_index, hashed, holder) on conflict do nothing;
  if not found then
    insert into meridian.claim as c values (claimed_index, hashed, holder) on conflict (index_name, hash)
      do update set tenant = excluded.tenant, stamp = excluded.stamp where meridian.may_change_claim(c.tenant, writer);
    if not found then return false; end if;
  end if;
  if exists (select from meridian.claim_doubt) then perform meridian.check_claim_doubts(); end if;
  return true;
end $$;

CREATE FUNCTION meridian.write_claim_briefly(claimed_index text, hashed uuid, is_held boolean, holder bigint, writer bigint) RETURNS boolean
    LANGUAGE plpgsql
    SET lock_timeout TO '100ms'
    AS $$
begin
  return meridian.write_claim(claimed_index, hashed, is_held, holder, writer);
exception when lock_not_available then
  perform meridian.refuse_for_now('CLAIM_LOCKED', 'Another transaction is committing the same unique value.');
end $$;

CREATE FUNCTION meridian.write_claim_copies(suffix text, target regclass) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
declare
  f record;
  is_new boolean;
  role text;
begin
  if not exists (select from meridian.outdated_claim_copies(suffix, target)) then return; end if;
  perform pg_advisory_xact_lock(1296388670, 2);
  for f in select * from meridian.outdated_claim_copies(suffix, target) loop
    is_new := to_regproc('meridian.' || f.copy) is null;
    execute f.statement;
    continue when not is_new;
    -- A copy gets the owner and the privileges of its original, whoever creates it and whatever the default privileges are.
    execute (select format('alter function meridian.%s owner to %s', f.copy, proowner::regrole) from pg_proc where oid = f.original);
    for role in select distinct case grantee when 0 then 'public' else grantee::regrole::text end
        from pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner))) where oid = ('meridian.' || f.copy)::regproc and grantee <> proowner loop
      execute format('revoke all on function meridian.%s from %s', f.copy, role);
    end loop;
    if has_function_privilege('public', f.original, 'execute') then execute format('grant execute on function meridian.%s to public', f.copy); end if;
  end loop;
end $$;

CREATE FUNCTION meridian.write_whole() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
declare
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  tenant name := (select attname from meridian.listed_table join pg_attribute on attrelid = relation and attname = tenant_column where relation = root);
begin
  -- Lock the parent as a change of its key would. So the writer of a new child has committed, or waits and reads the new tenant.
  if to_regproc('meridian.follow') is not null then
    if exists (select from meridian.child_table where parent = root) then
      execute format('select from only %s where ctid = $1 for update', tg_relid::regclass) using old.ctid;
    end if;
  end if;
  -- Anybody can put this trigger on a table of their own.
  if tenant is null then return new; end if;
  execute format('select meridian.signal_change(''before'', $1, ($2).%1$I::text, ($3).%1$I::text)', tenant) using root, old, new;
  -- A row filter can turn the update into an insert, in which an unchanged TOAST value would arrive as NULL. Copying the row
  -- makes PostgreSQL write all its values anew.
  execute 'select ($1).*' into new using new;
  return new;
end $_$;

CREATE FUNCTION meridian.xor(a bytea, b bytea) RETURNS bytea
    LANGUAGE plpgsql IMMUTABLE
    AS $$
begin
  return substr(varbit_send(('x' || encode(a, 'hex'))::varbit # ('x' || encode(b, 'hex'))::varbit), 5);
end $$;

CREATE TABLE meridian.agent (
    single boolean DEFAULT true NOT NULL,
    node text,
    node_epoch bigint DEFAULT 0 NOT NULL,
    attempt text DEFAULT ''::text NOT NULL,
    probed_at timestamp with time zone,
    CONSTRAINT agent_single_check CHECK (single)
);

CREATE TABLE meridian.applied_mixed (
    request uuid NOT NULL,
    xid text
);

CREATE UNLOGGED SEQUENCE meridian.awaited_lsn
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.boot (
    id text NOT NULL,
    standing text NOT NULL,
    system text,
    timeline text,
    rejoins boolean DEFAULT false NOT NULL,
    ended_ms bigint,
    ended_lsn numeric,
    ended_by_promotion boolean,
    ended_cleanly boolean,
    doubt text,
    lost_writes boolean
);

CREATE TABLE meridian.burial (
    graves jsonb NOT NULL
);

ALTER TABLE ONLY meridian.burial REPLICA IDENTITY FULL;

CREATE UNLOGGED SEQUENCE meridian.calm
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.changed_keys (
    source text NOT NULL,
    n bigint NOT NULL,
    a text COLLATE pg_catalog."C",
    b text COLLATE pg_catalog."C"
);

CREATE SEQUENCE meridian.check_tickets
    AS integer
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
    CYCLE;

CREATE UNLOGGED TABLE meridian.checked_delete (
    ticket integer NOT NULL
)
WITH (vacuum_truncate='false');

CREATE TABLE meridian.child_table (
    relation regclass NOT NULL,
    tenant_column name NOT NULL,
    tenant_number smallint NOT NULL,
    via_column name NOT NULL,
    via_number smallint NOT NULL,
    parent regclass NOT NULL,
    parent_column name NOT NULL,
    is_composite boolean NOT NULL,
    "position" smallint DEFAULT 1 NOT NULL
);

CREATE TABLE meridian.claim (
    index_name text NOT NULL COLLATE pg_catalog."C",
    hash uuid NOT NULL,
    tenant bigint,
    stamp uuid DEFAULT gen_random_uuid() NOT NULL
);

CREATE TABLE meridian.claim_doubt (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    since_ms bigint,
    taken_at jsonb,
    tenant text
);

CREATE SEQUENCE meridian.claim_key_place
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.claim_settings (
    single boolean DEFAULT true NOT NULL,
    is_on boolean NOT NULL,
    was_on boolean NOT NULL,
    exempt text[] NOT NULL,
    commit_obstacle text,
    CONSTRAINT claim_settings_single_check CHECK (single)
);

CREATE UNLOGGED TABLE meridian.commit_turn (
    depth integer
)
WITH (vacuum_truncate='false');

CREATE TABLE meridian.copy (
    start_key bytea NOT NULL,
    document json,
    stream text,
    version bigint
);

CREATE UNLOGGED SEQUENCE meridian.copy_leased_until
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.copy_outdated_at
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE SEQUENCE meridian.copy_writer
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.course (
    sequence regclass NOT NULL,
    step bigint NOT NULL,
    remainder bigint NOT NULL,
    reached numeric NOT NULL,
    strayed numeric
)
WITH (fillfactor='30');

CREATE TABLE meridian.directory_table (
    relation regclass NOT NULL,
    "position" smallint NOT NULL,
    is_via boolean NOT NULL,
    source_column name NOT NULL,
    source_number smallint NOT NULL
);

CREATE TABLE meridian.drawn (
    source text NOT NULL,
    n bigint NOT NULL,
    freezes integer NOT NULL,
    ids jsonb NOT NULL
)
WITH (fillfactor='10');

CREATE TABLE meridian.due_reference (
    request uuid,
    place int8range NOT NULL
)
WITH (vacuum_truncate='false');

ALTER TABLE ONLY meridian.due_reference REPLICA IDENTITY FULL;

CREATE UNLOGGED TABLE meridian.echo (
    source text NOT NULL,
    wall_ms bigint
);

CREATE TABLE meridian.erased_tenant (
    tenant text NOT NULL COLLATE pg_catalog."C",
    erased_ms double precision NOT NULL,
    is_complete boolean NOT NULL
);

CREATE TABLE meridian.fence (
    single boolean DEFAULT true NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    changed_ms bigint DEFAULT 0 NOT NULL,
    is_compiled boolean DEFAULT false NOT NULL,
    CONSTRAINT fence_single_check CHECK (single)
);

CREATE TABLE meridian.filled_table (
    relation regclass NOT NULL
);

CREATE TABLE meridian.filter (
    name text NOT NULL,
    reader text NOT NULL,
    keys json NOT NULL,
    settled json NOT NULL,
    version bigint NOT NULL,
    narrowed bigint DEFAULT 0 NOT NULL
);

CREATE TABLE meridian.forced (
    since_ms bigint NOT NULL,
    until_ms bigint NOT NULL,
    ended_ms bigint,
    reason text NOT NULL,
    who text NOT NULL,
    openings bigint[] NOT NULL
);

CREATE SEQUENCE meridian.has_synchronous
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.hidden (
    relation regclass NOT NULL,
    number smallint NOT NULL,
    tenant_column name
);

CREATE TABLE meridian.installation (
    single boolean DEFAULT true NOT NULL,
    version integer NOT NULL,
    keyspace text NOT NULL,
    key_type text NOT NULL,
    layout integer DEFAULT 1 NOT NULL,
    complete boolean DEFAULT false NOT NULL,
    CONSTRAINT installation_single_check CHECK (single)
);

CREATE TABLE meridian.known_index (
    name text NOT NULL COLLATE pg_catalog."C",
    keys text[] NOT NULL,
    predicate text NOT NULL
);

CREATE UNLOGGED TABLE meridian.late_check (
    depth integer
)
WITH (vacuum_truncate='false');

CREATE UNLOGGED SEQUENCE meridian.lease_0
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_1
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_10
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_11
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_12
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_13
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_14
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_15
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_16
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_17
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_18
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_19
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_2
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_20
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_21
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_22
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_23
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_24
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_25
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_26
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_27
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_28
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_29
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_3
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_30
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_31
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_32
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_4
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_5
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_6
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_7
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_8
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.lease_9
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.leased_in
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.listed_table (
    relation regclass NOT NULL,
    tenant_column name
);

CREATE TABLE meridian.local_table (
    relation regclass NOT NULL
);

CREATE TABLE meridian.lost (
    shard text NOT NULL,
    n bigint NOT NULL,
    generation bigint NOT NULL,
    superseded_by bigint NOT NULL,
    id text NOT NULL,
    committed_ms double precision NOT NULL,
    document text NOT NULL,
    statements text NOT NULL,
    closes text[],
    saved_at text
);

CREATE TABLE meridian.lost_dropped (
    n bigint NOT NULL,
    generation bigint NOT NULL,
    superseded_by bigint NOT NULL,
    id text NOT NULL,
    committed_ms double precision NOT NULL,
    tenant text
);

ALTER TABLE meridian.lost_dropped ALTER COLUMN n ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME meridian.lost_dropped_n_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

ALTER TABLE meridian.lost ALTER COLUMN n ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME meridian.lost_n_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE meridian.materialized_view (
    relation regclass NOT NULL,
    keys json NOT NULL,
    source text NOT NULL,
    emptied boolean NOT NULL
);

CREATE TABLE meridian.migration (
    single boolean DEFAULT true NOT NULL,
    id text NOT NULL,
    state text NOT NULL,
    until_ms bigint,
    journal json,
    CONSTRAINT migration_single_check CHECK (single)
);

CREATE UNLOGGED TABLE meridian.mixed_count (
    tenant text NOT NULL COLLATE pg_catalog."C",
    relation oid NOT NULL,
    transactions bigint NOT NULL,
    first_ms bigint NOT NULL,
    last_ms bigint NOT NULL
);

CREATE TABLE meridian.mixed_decision (
    id uuid NOT NULL,
    tenant text
);

CREATE SEQUENCE meridian.mixed_forgotten
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.mixed_hold (
    request uuid NOT NULL,
    keys text NOT NULL
);

CREATE TABLE meridian.mixed_receipt (
    id uuid NOT NULL
);

CREATE TABLE meridian.mixed_request (
    id uuid NOT NULL,
    at_ms bigint DEFAULT meridian.now_ms() NOT NULL,
    document jsonb,
    vote text,
    refusal jsonb,
    home text,
    gid text,
    outcome text,
    ballot text
);

CREATE TABLE meridian.mixed_secret (
    single boolean DEFAULT true NOT NULL,
    secret bytea NOT NULL,
    CONSTRAINT mixed_secret_single_check CHECK (single)
);

CREATE UNLOGGED TABLE meridian.mixed_since (
    single boolean DEFAULT true NOT NULL,
    since_ms bigint NOT NULL,
    CONSTRAINT mixed_since_single_check CHECK (single)
);

CREATE UNLOGGED SEQUENCE meridian.mixed_trip_ms
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.mixed_votes
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED TABLE meridian.mixed_write (
    xid xid8 NOT NULL,
    at_ms bigint NOT NULL,
    gates text NOT NULL,
    globals text NOT NULL,
    cascaded text NOT NULL
)
WITH (vacuum_truncate='false');

CREATE UNLOGGED SEQUENCE meridian.narrowed
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_1
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_10
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_11
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_12
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_13
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_14
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_15
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_16
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_17
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_18
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_19
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_2
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_20
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_21
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_22
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_23
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_24
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_25
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_26
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_27
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_28
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_29
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_3
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_30
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_31
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_32
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_4
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_5
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_6
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_7
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_8
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_9
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.packet_header
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.paused_until
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED TABLE meridian.pending_claim (
    index_name text NOT NULL COLLATE pg_catalog."C",
    hash uuid NOT NULL,
    old_image jsonb,
    new_image jsonb,
    xact xid8 DEFAULT pg_current_xact_id() NOT NULL
)
WITH (vacuum_truncate='false');

CREATE TABLE meridian.proof (
    id text NOT NULL,
    has_hole boolean DEFAULT false NOT NULL,
    compared text,
    receipt numeric
);

CREATE UNLOGGED TABLE meridian.proxy_session (
    pid integer NOT NULL,
    login name NOT NULL,
    proxy integer NOT NULL
)
WITH (vacuum_truncate='false');

CREATE UNLOGGED SEQUENCE meridian.purges
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.read_checks (
    single boolean DEFAULT true NOT NULL,
    is_on boolean NOT NULL,
    CONSTRAINT read_checks_single_check CHECK (single)
);

CREATE TABLE meridian.reader (
    node text NOT NULL,
    subscription text NOT NULL
);

CREATE TABLE meridian.reader_list (
    single boolean DEFAULT true NOT NULL,
    home text NOT NULL,
    ownership text DEFAULT ''::text NOT NULL,
    awaited text[] DEFAULT '{}'::text[] NOT NULL,
    CONSTRAINT reader_list_single_check CHECK (single)
);

CREATE UNLOGGED SEQUENCE meridian.recalls
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.regrouped
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.removed_shards (
    version integer NOT NULL,
    openings bigint[] NOT NULL
);

CREATE UNLOGGED SEQUENCE meridian.replaced
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED TABLE meridian.replica_write (
)
WITH (vacuum_truncate='false');

CREATE TABLE meridian.restore (
    single boolean DEFAULT true NOT NULL,
    ids_checked text[],
    prepared_in text,
    ids_unseen_ms bigint,
    id_floors jsonb,
    CONSTRAINT restore_single_check CHECK (single)
);

CREATE TABLE meridian.restore_point (
    name text NOT NULL,
    document json NOT NULL
);

CREATE TABLE meridian.restricted (
    single boolean DEFAULT true NOT NULL,
    bounds bigint[] NOT NULL,
    CONSTRAINT restricted_single_check CHECK (single)
);

CREATE UNLOGGED SEQUENCE meridian.revoked
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.right_until
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.role_record (
    single boolean DEFAULT true NOT NULL,
    document json NOT NULL,
    CONSTRAINT role_record_check CHECK (has_schema_privilege('meridian'::text, 'create'::text)),
    CONSTRAINT role_record_single_check CHECK (single)
);

CREATE TABLE meridian.role_secret (
    id text NOT NULL,
    secret text NOT NULL,
    stored_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT role_secret_check CHECK (has_schema_privilege('meridian'::text, 'create'::text))
);

CREATE TABLE meridian.schema (
    single boolean DEFAULT true NOT NULL,
    expanded integer DEFAULT 0 NOT NULL,
    active integer DEFAULT 0 NOT NULL,
    completed integer DEFAULT 0 NOT NULL,
    freezes integer DEFAULT 0 NOT NULL,
    tables json,
    installed_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT schema_single_check CHECK (single)
);

CREATE TABLE meridian.schema_step (
    version integer NOT NULL,
    step integer NOT NULL,
    source text NOT NULL,
    done boolean NOT NULL,
    undo json NOT NULL,
    begun_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE meridian.schema_version (
    version integer NOT NULL,
    digest text NOT NULL,
    label text NOT NULL,
    reverting boolean DEFAULT false NOT NULL,
    begun_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE meridian.seen (
    n bigint NOT NULL,
    relation regclass NOT NULL,
    state jsonb NOT NULL
);

CREATE UNLOGGED SEQUENCE meridian.seen_before
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.seen_catalog
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;

ALTER TABLE meridian.seen ALTER COLUMN n ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME meridian.seen_n_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE meridian.signal (
    mark jsonb NOT NULL,
    news jsonb
)
WITH (vacuum_truncate='false');

ALTER TABLE ONLY meridian.signal REPLICA IDENTITY FULL;

CREATE TABLE meridian.stamp (
    name text NOT NULL,
    own text NOT NULL,
    other text NOT NULL
);

CREATE TABLE meridian.stream (
    name text NOT NULL,
    document jsonb NOT NULL
);

CREATE UNLOGGED TABLE meridian.stuck_cascade (
    place integer NOT NULL,
    tenant text,
    shown text NOT NULL,
    whole text NOT NULL
);

CREATE TABLE meridian.successor (
    node text NOT NULL,
    boot text NOT NULL,
    wall_ms bigint NOT NULL,
    lsn numeric NOT NULL,
    deleted_ms bigint NOT NULL
);

CREATE TABLE meridian.taken (
    generation bigint NOT NULL,
    start_key bytea NOT NULL,
    end_key bytea NOT NULL,
    node text NOT NULL,
    boot text NOT NULL,
    mark_ms double precision NOT NULL,
    opened_ms double precision NOT NULL
);

CREATE UNLOGGED TABLE meridian.tenant_change (
    xid xid8 NOT NULL,
    at_ms bigint NOT NULL,
    relation oid NOT NULL,
    tags text NOT NULL
)
WITH (vacuum_truncate='false');

CREATE UNLOGGED TABLE meridian.tenant_change_count (
    tenant text NOT NULL COLLATE pg_catalog."C",
    other text NOT NULL COLLATE pg_catalog."C",
    relation oid NOT NULL,
    transactions bigint NOT NULL,
    first_ms bigint NOT NULL,
    last_ms bigint NOT NULL
);

CREATE TABLE meridian.tenant_setting (
    name text NOT NULL
);

CREATE UNLOGGED TABLE meridian.tentative_image (
    relation regclass NOT NULL,
    image jsonb NOT NULL,
    sign integer NOT NULL
)
WITH (vacuum_truncate='false');

CREATE TABLE meridian.tombstone (
    relation text NOT NULL COLLATE pg_catalog."C",
    key jsonb NOT NULL
);

CREATE UNLOGGED SEQUENCE meridian.unchecked
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED TABLE meridian.unclaimed_write (
    relation oid NOT NULL
)
WITH (vacuum_truncate='false');

CREATE UNLOGGED SEQUENCE meridian.unconfirmed_lsn
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED TABLE meridian.uncrashed (
    xact xid NOT NULL
);

CREATE TABLE meridian.unrecorded (
    completed integer NOT NULL
);

CREATE TABLE meridian.uuid_key_rule (
    single boolean DEFAULT true NOT NULL,
    included text[] NOT NULL,
    CONSTRAINT uuid_key_rule_single_check CHECK (single)
);

CREATE SEQUENCE meridian.versions
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE UNLOGGED SEQUENCE meridian.willing_until
    START WITH 0
    INCREMENT BY 1
    MINVALUE 0
    NO MAXVALUE
    CACHE 1;

CREATE TABLE meridian.worker_restart (
    stream text NOT NULL,
    from_lsn numeric NOT NULL,
    to_lsn numeric
);

CREATE UNLOGGED TABLE meridian.written (
    xid xid8 DEFAULT pg_current_xact_id() NOT NULL,
    root oid NOT NULL,
    part oid NOT NULL,
    removed tid,
    added tid,
    hash bigint,
    tenant text
)
WITH (vacuum_truncate='false');

ALTER TABLE ONLY meridian.agent
    ADD CONSTRAINT agent_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.applied_mixed
    ADD CONSTRAINT applied_mixed_pkey PRIMARY KEY (request);

ALTER TABLE ONLY meridian.boot
    ADD CONSTRAINT boot_pkey PRIMARY KEY (id);

ALTER TABLE ONLY meridian.changed_keys
    ADD CONSTRAINT changed_keys_pkey PRIMARY KEY (source, n);

ALTER TABLE ONLY meridian.child_table
    ADD CONSTRAINT child_table_pkey PRIMARY KEY (relation, "position");

ALTER TABLE ONLY meridian.claim_doubt
    ADD CONSTRAINT claim_doubt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY meridian.claim
    ADD CONSTRAINT claim_pkey PRIMARY KEY (index_name, hash);

ALTER TABLE ONLY meridian.claim_settings
    ADD CONSTRAINT claim_settings_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.claimed_index
    ADD CONSTRAINT claimed_index_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.copy
    ADD CONSTRAINT copy_pkey PRIMARY KEY (start_key);

ALTER TABLE ONLY meridian.course
    ADD CONSTRAINT course_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY meridian.directory_table
    ADD CONSTRAINT directory_table_pkey PRIMARY KEY (relation, "position");

ALTER TABLE ONLY meridian.drawn
    ADD CONSTRAINT drawn_pkey PRIMARY KEY (source);

ALTER TABLE ONLY meridian.due_reference
    ADD CONSTRAINT due_reference_place_excl EXCLUDE USING gist (place WITH &&);

ALTER TABLE ONLY meridian.due_reference
    ADD CONSTRAINT due_reference_request_place_key UNIQUE (request, place);

ALTER TABLE ONLY meridian.echo
    ADD CONSTRAINT echo_pkey PRIMARY KEY (source);

ALTER TABLE ONLY meridian.erased_tenant
    ADD CONSTRAINT erased_tenant_pkey PRIMARY KEY (tenant);

ALTER TABLE ONLY meridian.fence
    ADD CONSTRAINT fence_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.filled_table
    ADD CONSTRAINT filled_table_pkey PRIMARY KEY (relation);

ALTER TABLE ONLY meridian.filter
    ADD CONSTRAINT filter_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.forced
    ADD CONSTRAINT forced_pkey PRIMARY KEY (since_ms);

ALTER TABLE ONLY meridian.hidden
    ADD CONSTRAINT hidden_pkey PRIMARY KEY (relation, number);

ALTER TABLE ONLY meridian.installation
    ADD CONSTRAINT installation_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.known_index
    ADD CONSTRAINT known_index_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.listed_table
    ADD CONSTRAINT listed_table_pkey PRIMARY KEY (relation);

ALTER TABLE ONLY meridian.local_table
    ADD CONSTRAINT local_table_pkey PRIMARY KEY (relation);

ALTER TABLE ONLY meridian.lost_dropped
    ADD CONSTRAINT lost_dropped_pkey PRIMARY KEY (n);

ALTER TABLE ONLY meridian.lost
    ADD CONSTRAINT lost_pkey PRIMARY KEY (shard, n);

ALTER TABLE ONLY meridian.mark
    ADD CONSTRAINT mark_pkey PRIMARY KEY (shard, term);

ALTER TABLE ONLY meridian.materialized_view
    ADD CONSTRAINT materialized_view_pkey PRIMARY KEY (relation);

ALTER TABLE ONLY meridian.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.mixed_count
    ADD CONSTRAINT mixed_count_pkey PRIMARY KEY (tenant, relation);

ALTER TABLE ONLY meridian.mixed_decision
    ADD CONSTRAINT mixed_decision_pkey PRIMARY KEY (id);

ALTER TABLE ONLY meridian.mixed_hold
    ADD CONSTRAINT mixed_hold_pkey PRIMARY KEY (request);

ALTER TABLE ONLY meridian.mixed_receipt
    ADD CONSTRAINT mixed_receipt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY meridian.mixed_request
    ADD CONSTRAINT mixed_request_ballot_key UNIQUE (ballot);

ALTER TABLE ONLY meridian.mixed_request
    ADD CONSTRAINT mixed_request_pkey PRIMARY KEY (id);

ALTER TABLE ONLY meridian.mixed_secret
    ADD CONSTRAINT mixed_secret_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.mixed_since
    ADD CONSTRAINT mixed_since_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.proof
    ADD CONSTRAINT proof_pkey PRIMARY KEY (id);

ALTER TABLE ONLY meridian.proxy_session
    ADD CONSTRAINT proxy_session_pkey PRIMARY KEY (pid);

ALTER TABLE ONLY meridian.read_checks
    ADD CONSTRAINT read_checks_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.reader_list
    ADD CONSTRAINT reader_list_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.reader
    ADD CONSTRAINT reader_pkey PRIMARY KEY (node);

ALTER TABLE ONLY meridian.removed_shards
    ADD CONSTRAINT removed_shards_pkey PRIMARY KEY (version);

ALTER TABLE ONLY meridian.restore
    ADD CONSTRAINT restore_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.restore_point
    ADD CONSTRAINT restore_point_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.restricted
    ADD CONSTRAINT restricted_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.role_record
    ADD CONSTRAINT role_record_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.role_secret
    ADD CONSTRAINT role_secret_pkey PRIMARY KEY (id, secret);

ALTER TABLE ONLY meridian.schema
    ADD CONSTRAINT schema_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.schema_step
    ADD CONSTRAINT schema_step_pkey PRIMARY KEY (version, step);

ALTER TABLE ONLY meridian.schema_version
    ADD CONSTRAINT schema_version_pkey PRIMARY KEY (version);

ALTER TABLE ONLY meridian.seen
    ADD CONSTRAINT seen_pkey PRIMARY KEY (n);

ALTER TABLE ONLY meridian.shard
    ADD CONSTRAINT shard_gate_key UNIQUE (gate);

ALTER TABLE ONLY meridian.shard
    ADD CONSTRAINT shard_id_key UNIQUE (id);

ALTER TABLE ONLY meridian.shard
    ADD CONSTRAINT shard_pkey PRIMARY KEY (start_key);

ALTER TABLE ONLY meridian.stamp
    ADD CONSTRAINT stamp_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.stream
    ADD CONSTRAINT stream_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.stuck_cascade
    ADD CONSTRAINT stuck_cascade_pkey PRIMARY KEY (place);

ALTER TABLE ONLY meridian.successor
    ADD CONSTRAINT successor_pkey PRIMARY KEY (node, boot);

ALTER TABLE ONLY meridian.taken
    ADD CONSTRAINT taken_pkey PRIMARY KEY (generation, start_key);

ALTER TABLE ONLY meridian.tenant_change_count
    ADD CONSTRAINT tenant_change_count_pkey PRIMARY KEY (tenant, other, relation);

ALTER TABLE ONLY meridian.tenant_setting
    ADD CONSTRAINT tenant_setting_pkey PRIMARY KEY (name);

ALTER TABLE ONLY meridian.tombstone
    ADD CONSTRAINT tombstone_pkey PRIMARY KEY (relation, key);

ALTER TABLE ONLY meridian.unrecorded
    ADD CONSTRAINT unrecorded_pkey PRIMARY KEY (completed);

ALTER TABLE ONLY meridian.uuid_key_rule
    ADD CONSTRAINT uuid_key_rule_pkey PRIMARY KEY (single);

ALTER TABLE ONLY meridian.worker_restart
    ADD CONSTRAINT worker_restart_pkey PRIMARY KEY (stream, from_lsn);

CREATE INDEX copy_stream ON meridian.copy USING btree (COALESCE(stream, ''::text)) WHERE ((document IS NOT NULL) AND ((document -> 'refusal'::text) IS NULL) AND ((document ->> 'state'::text) = 'following'::text) AND ((document #> '{unproven,difference}'::text[]) IS NULL));

CREATE INDEX copy_version ON meridian.copy USING btree (version);

CREATE INDEX lost_halves ON meridian.lost USING btree (n) WHERE (closes <> '{}'::text[]);

CREATE INDEX lost_saved ON meridian.lost USING btree (shard) WHERE (saved_at IS NOT NULL);

CREATE INDEX shard_lease ON meridian.shard USING btree (lease) WHERE ((id IS NULL) OR (state = 'open'::text));

CREATE INDEX shard_low_idx ON meridian.shard USING btree (low);

CREATE INDEX shard_opening_idx ON meridian.shard USING btree (opening);

CREATE INDEX shard_version_idx ON meridian.shard USING btree (version);

CREATE TRIGGER after_hole BEFORE UPDATE ON meridian.mark FOR EACH ROW WHEN (((new.shard = ''::text) AND ((new.n <> (old.n + 1)) OR (new.prior_boot <> old.boot)))) EXECUTE FUNCTION meridian.after_hole();

ALTER TABLE meridian.mark ENABLE REPLICA TRIGGER after_hole;

CREATE CONSTRAINT TRIGGER at_burial AFTER INSERT ON meridian.burial DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION meridian.at_burial();

CREATE TRIGGER at_change BEFORE INSERT ON meridian.signal FOR EACH ROW WHEN ((new.news ? 'change'::text)) EXECUTE FUNCTION meridian.at_change();

ALTER TABLE meridian.signal ENABLE REPLICA TRIGGER at_change;

CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON meridian.tenant_change DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION meridian.at_global_commit();

CREATE CONSTRAINT TRIGGER at_commit_turn AFTER INSERT ON meridian.commit_turn DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION meridian.at_commit_turn();

ALTER TABLE meridian.commit_turn ENABLE ALWAYS TRIGGER at_commit_turn;

CREATE TRIGGER at_freeze BEFORE INSERT OR UPDATE ON meridian.mark FOR EACH ROW EXECUTE FUNCTION meridian.at_freeze();

ALTER TABLE meridian.mark ENABLE REPLICA TRIGGER at_freeze;

CREATE TRIGGER at_handover BEFORE UPDATE ON meridian.mark FOR EACH ROW WHEN ((new.handover IS DISTINCT FROM old.handover)) EXECUTE FUNCTION meridian.at_handover();

ALTER TABLE meridian.mark ENABLE REPLICA TRIGGER at_handover;

CREATE TRIGGER at_ids BEFORE INSERT ON meridian.signal FOR EACH ROW WHEN ((new.news ? 'ids'::text)) EXECUTE FUNCTION meridian.at_ids();

ALTER TABLE meridian.signal ENABLE REPLICA TRIGGER at_ids;

CREATE CONSTRAINT TRIGGER at_late_check AFTER INSERT ON meridian.late_check DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION meridian.at_late_check();

ALTER TABLE meridian.late_check ENABLE ALWAYS TRIGGER at_late_check;

CREATE TRIGGER at_mixed BEFORE INSERT ON meridian.signal FOR EACH ROW WHEN ((new.news ? 'mixed'::text)) EXECUTE FUNCTION meridian.at_mixed();

ALTER TABLE meridian.signal ENABLE REPLICA TRIGGER at_mixed;

CREATE CONSTRAINT TRIGGER at_replica_commit AFTER INSERT ON meridian.replica_write DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION meridian.at_commit();

ALTER TABLE meridian.replica_write ENABLE ALWAYS TRIGGER at_replica_commit;

CREATE TRIGGER at_signal BEFORE INSERT ON meridian.signal FOR EACH ROW EXECUTE FUNCTION meridian.at_signal();

ALTER TABLE meridian.signal ENABLE REPLICA TRIGGER at_signal;

CREATE TRIGGER await_tables BEFORE UPDATE ON meridian.mark FOR EACH ROW WHEN (((old.barrier IS NOT NULL) AND (new.barrier IS DISTINCT FROM old.barrier))) EXECUTE FUNCTION meridian.await_tables();

ALTER TABLE meridian.mark ENABLE REPLICA TRIGGER await_tables;

CREATE TRIGGER keep_barrier BEFORE UPDATE ON meridian.mark FOR EACH ROW WHEN (((old.term = ''::text) AND (old.barrier IS NOT NULL) AND (new.barrier IS DISTINCT FROM old.barrier))) EXECUTE FUNCTION meridian.keep_barrier();

CREATE TRIGGER log_delete AFTER DELETE ON meridian.copy REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER log_delete;

CREATE TRIGGER log_delete AFTER DELETE ON meridian.shard REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.shard ENABLE ALWAYS TRIGGER log_delete;

CREATE TRIGGER log_insert AFTER INSERT ON meridian.copy REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER log_insert;

CREATE TRIGGER log_insert AFTER INSERT ON meridian.shard REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.shard ENABLE ALWAYS TRIGGER log_insert;

CREATE TRIGGER log_truncate AFTER TRUNCATE ON meridian.copy FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER log_truncate;

CREATE TRIGGER log_truncate AFTER TRUNCATE ON meridian.shard FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.shard ENABLE ALWAYS TRIGGER log_truncate;

CREATE TRIGGER log_update_new AFTER UPDATE ON meridian.copy REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER log_update_new;

CREATE TRIGGER log_update_new AFTER UPDATE ON meridian.shard REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.shard ENABLE ALWAYS TRIGGER log_update_new;

CREATE TRIGGER log_update_old AFTER UPDATE ON meridian.copy REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER log_update_old;

CREATE TRIGGER log_update_old AFTER UPDATE ON meridian.shard REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION meridian.log_changed_keys();

ALTER TABLE meridian.shard ENABLE ALWAYS TRIGGER log_update_old;

CREATE CONSTRAINT TRIGGER meridian_delete AFTER DELETE ON meridian.tombstone DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (meridian.admit_global((old.tableoid)::regclass)) EXECUTE FUNCTION meridian.at_global_commit();

CREATE TRIGGER meridian_guard_delete BEFORE DELETE ON meridian.tombstone FOR EACH ROW WHEN (meridian.skips(NULL::text)) EXECUTE FUNCTION meridian.skip();

ALTER TABLE meridian.tombstone ENABLE REPLICA TRIGGER meridian_guard_delete;

CREATE TRIGGER meridian_guard_write BEFORE INSERT OR UPDATE ON meridian.tombstone FOR EACH ROW WHEN (meridian.skips(NULL::text)) EXECUTE FUNCTION meridian.skip();

ALTER TABLE meridian.tombstone ENABLE REPLICA TRIGGER meridian_guard_write;

CREATE TRIGGER meridian_truncate BEFORE TRUNCATE ON meridian.tombstone FOR EACH STATEMENT EXECUTE FUNCTION meridian.forbid('TRUNCATE', 'Use DELETE.');

CREATE CONSTRAINT TRIGGER meridian_write AFTER INSERT OR UPDATE ON meridian.tombstone DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (meridian.admit_global((new.tableoid)::regclass)) EXECUTE FUNCTION meridian.at_global_commit();

CREATE TRIGGER meridian_written AFTER INSERT OR DELETE OR UPDATE ON meridian.tombstone FOR EACH ROW WHEN ((current_setting('meridian.tentative'::text, true) <> ''::text)) EXECUTE FUNCTION meridian.record_tentative();

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.agent FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.agent ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.boot FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.boot ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.burial FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.burial ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.changed_keys FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.changed_keys ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.checked_delete FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.checked_delete ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.child_table FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.child_table ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.claim_doubt FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.claim_doubt ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.claim_settings FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.claim_settings ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.claimed_index FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.claimed_index ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.copy FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.course FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.course ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.directory_table FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.directory_table ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.due_reference FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.due_reference ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.erased_tenant FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.erased_tenant ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.fence FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.fence ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.filled_table FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.filled_table ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.filter FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.filter ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.forced FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.forced ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.hidden FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.hidden ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.installation FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.installation ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.known_index FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.known_index ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.late_check FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.late_check ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.listed_table FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.listed_table ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.local_table FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.local_table ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.lost FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.lost ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.lost_dropped FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.lost_dropped ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.materialized_view FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.materialized_view ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.migration FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.migration ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.mixed_count FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.mixed_count ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.mixed_hold FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.mixed_hold ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.mixed_request FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.mixed_request ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.mixed_secret FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.mixed_secret ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.mixed_since FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.mixed_since ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.read_checks FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.read_checks ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.reader FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.reader ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.reader_list FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.reader_list ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.removed_shards FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.removed_shards ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.restore FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.restore ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.restore_point FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.restore_point ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.restricted FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.restricted ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.role_record FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.role_record ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.role_secret FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.role_secret ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.schema FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.schema ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.schema_step FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.schema_step ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.schema_version FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.schema_version ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.seen FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.seen ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.shard FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.shard ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.stamp FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.stamp ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.stream FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.stream ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.stuck_cascade FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.stuck_cascade ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.successor FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.successor ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.taken FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.taken ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.tenant_change_count FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.tenant_change_count ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.tenant_setting FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.tenant_setting ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.tentative_image FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.tentative_image ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.tombstone FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.tombstone ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.uncrashed FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.uncrashed ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.unrecorded FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.unrecorded ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER only_agent BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.uuid_key_rule FOR EACH STATEMENT WHEN ((NOT has_schema_privilege('meridian'::text, 'create'::text))) EXECUTE FUNCTION meridian.only_agent();

ALTER TABLE meridian.uuid_key_rule ENABLE ALWAYS TRIGGER only_agent;

CREATE TRIGGER outdate_lists BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON meridian.copy FOR EACH STATEMENT EXECUTE FUNCTION meridian.note_copy_writer();

ALTER TABLE meridian.copy ENABLE ALWAYS TRIGGER outdate_lists;

ALTER TABLE ONLY meridian.schema_step
    ADD CONSTRAINT schema_step_version_fkey FOREIGN KEY (version) REFERENCES meridian.schema_version(version) ON DELETE CASCADE;
