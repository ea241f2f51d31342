import { GENERATED_VALUES_PREFIX, SEVERAL_GATES, TOO_MANY_GENERATED } from '../setting-values.ts'
import { MIXED } from './protocol.ts'

// Keeps generated values, such as ids, the same when the proxy replays a transaction: rolls it back, and runs its statements again in
// another region. Example: `INSERT INTO users ... RETURNING id` runs at the home, the database that writes global rows (rows without
// a tenant), and returns 17. The next statement makes user 17 a member of a tenant in eu-west, so the proxy replays the transaction
// there. That database's sequence would give the user another id than the one that the application has.
//
// So the trigger `keep_generated` notes the generated values of each new global row in the setting `meridian.generated`, with a digest
// of the row's other columns. The proxy passes these notes to the replay, in the setting `MIXED.replayed`. There, the same trigger
// gives the values to the first row with the same digest. A gate is an entry of `meridian.gates`, the list of the written tenants.

/** The limit for the noted values, which is enough for about 80 rows. They reach the proxy in a field of an error, and must fit. */
const CHARACTERS_MAX = 8_000

/** A condition on a column: it is an identity, or its default is a sequence, a time or a random value, and the writer may set it. */
const IS_GENERATED = `coalesce(nullif(typbasetype, 0), atttypid) = any('{int2,int4,int8,uuid,text,varchar,timestamp,timestamptz}'::regtype[])
      and (attidentity <> '' or coalesce(pg_get_expr(adbin, adrelid), typdefault, '') ~* '(nextval|now|timestamp|random[a-z0-9_]*|uuid[a-z0-9_]*)[(]|current_timestamp|localtimestamp')
      and has_column_privilege(attrelid, attnum, 'insert') and has_column_privilege(attrelid, attnum, 'select')`

/**
 * The script is idempotent. The function runs with the writer's privileges, and sets only columns that the writer could.
 *
 * A note is the JSON array `[digest, generated values, start time of the statement]`. `noted` has the notes of this attempt, and
 * `earlier` the unused ones of the attempt before, which the setting holds in hex after an `x`. A note that has been used is
 * removed, so that equal rows get their values in order. The global rows have at most one gate, so several (`SEVERAL_GATES`)
 * prove that a tenant was written.
 */
export const GENERATED_SQL = `
create or replace function meridian.keep_generated() returns trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  noted text := coalesce(nullif(current_setting('meridian.generated', true), ''), '[]');
  earlier jsonb := convert_from(decode(nullif(substr(current_setting('${MIXED.replayed}', true), 2), ''), 'hex'), 'UTF8');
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
  if noted = ${TOO_MANY_GENERATED} or strpos(plain, tag) > 0
    or earlier is null and current_setting('meridian.gates', true) like ${SEVERAL_GATES} then return new; end if;
  select format('select row(%s)::text, (select to_jsonb(g.*) from (select %s) g)',
      string_agg(format(stable_form, field), ', ' order by attname) filter (where not is_generated),
      string_agg(field, ', ') filter (where is_generated)) into query
    from (select attname, format('($1).%I', attname) as field, ${IS_GENERATED} as is_generated,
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
    perform set_config('${MIXED.replayed}', ${GENERATED_VALUES_PREFIX} || encode(convert_to((earlier - place)::text, 'UTF8'), 'hex'), true);
    -- currval and lastval would return an id that no row has. Now they fail instead.
    discard sequences;
  end if;
  noted := noted::jsonb || jsonb_build_array(jsonb_build_array(digest, generated, extract(epoch from statement_timestamp())));
  perform set_config('meridian.generated', case when octet_length(noted) > ${CHARACTERS_MAX} then ${TOO_MANY_GENERATED} else noted end, true);
  return new;
end $$;
`
