import { EXEMPTION_SQL } from './exemption-sql.ts'
import { LISTED_TABLES, SAME_TEXT, spanningIndexesSql } from './unique-index-sql.ts'

// Keeps the list of the unique indexes whose values are claimed. A claim is a row of `meridian.claim` that reserves a unique
// value, such as a slug, for one tenant in all regions (see `claim-sql.ts`). Claims commit in one database, the home. A
// spanning index is one in which rows of different tenants can conflict, such as `UNIQUE (slug)`. It is claimed unless it is
// exempt or has an obstacle, such as a type that cannot be hashed. The agent (the process that manages the database) and each
// migration refresh the list.

/**
 * SQL for the OID of the index that has this name in `meridian.claimed_index`, or NULL. The name outlasts REINDEX CONCURRENTLY
 * and a restore, which change the OID.
 */
export const indexNamed = (name: string): string =>
  `to_regclass(case cardinality(parse_ident(${name})) when 1 then 'public.' else '' end || ${name})`

/** A condition on `pg_trigger`: the trigger runs a function of Meridian whose name has this prefix. */
export const runs = (prefix: string): string =>
  `exists (select from pg_proc f where f.oid = tgfoid and pronamespace = 'meridian'::regnamespace and starts_with(proname::text, '${prefix}'))`

/** A condition on `pg_trigger`: the trigger runs `meridian.claim_row` or a copy. */
export const IS_CLAIM_TRIGGER = runs('claim_row')

/**
 * The tables and functions that say which indexes are claimed. The script is idempotent.
 *
 * `refresh_claimed` takes these steps:
 *
 * 1. `follow_exemptions` passes the exemption of an index on to a new index on the same columns, such as its replacement.
 * 2. It empties the list if claims are off, the installation is incomplete, or `meridian.claim` is not replicated (listed).
 * 3. It stores the spanning indexes that have no obstacle and are not exempt. A new or changed index gets the defaults of `since`
 *    (this transaction) and `is_filled` (false), so the agent claims its existing values once the older writers have ended.
 * 4. `compile_claims` generates a faster version of the trigger's functions for each table.
 *
 * `SAME_TEXT` fixes the settings on which the text of a definition depends, so that definitions can be compared.
 */
export const CLAIMED_INDEX_SQL = `
-- Empty until claims are switched on or off. Once they have been on, meridian.claim stays replicated.
create table if not exists meridian.claim_settings (
  single boolean primary key default true check (single),
  is_on boolean not null,
  was_on boolean not null,
  exempt text[] not null,
  -- Set by the agent while this database or the home cannot commit claims together with a tenant's rows. It is the remedy.
  commit_obstacle text
);
-- The rows of meridian.spanning_indexes that are claimed. A row is valid while its index has this definition.
create table if not exists meridian.claimed_index (
  name text collate "C" primary key,
  relation regclass not null,
  -- Always 0. A dump in which this column names an index does not restore, because rows are restored before indexes.
  index regclass not null,
  definition text not null,
  value_sql text not null,
  holders_sql text not null,
  since xid8 not null default pg_current_xact_id(),
  -- The agent has claimed the values that its tenants had before.
  is_filled boolean not null default false
);
-- Release 0.7.0 has filled that column. Dropping it would block the application's writes, and fail those that are running.
update meridian.claimed_index set index = 0 where index <> 0;

-- The unique indexes in which rows of different tenants can conflict. value_sql is an expression for the text of a row's
-- value, which is NULL if the row cannot conflict. holders_sql selects the tenants of the rows with the same value as the row
-- $1. obstacle says why the index cannot be claimed.
create or replace function meridian.spanning_indexes()
  returns table (name text, relation regclass, index regclass, definition text, value_sql text, holders_sql text, obstacle text)
  language plpgsql stable ${SAME_TEXT} as $$
#variable_conflict use_column
begin
  return query ${spanningIndexesSql(LISTED_TABLES)};
end $$;
${EXEMPTION_SQL}
-- Brings meridian.claimed_index up to date. Returns the statement for each table that still lacks its trigger.
create or replace function meridian.refresh_claimed() returns table (schema name, name name) language plpgsql ${SAME_TEXT} as $$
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
      and not exists (select from pg_trigger where tgrelid = c.oid and ${IS_CLAIM_TRIGGER}) order by 1, 2;
end $$;
`

/**
 * SQL that adapts the claims to a migration, inside its transaction. It refreshes the list, and creates the missing triggers. A
 * migration writes no claims, so the indexes of the changed tables are marked as not filled, which makes the agent claim their values.
 *
 * @param changed a query for the OIDs of the tables whose rows the migration may have changed
 */
export const migrateClaimsSql = (changed: string): string => `do $$
begin
  perform meridian.create_claim_trigger(format('%I.%I', schema, name)::regclass) from meridian.refresh_claimed();
  update meridian.claimed_index set since = default, is_filled = false where relation::oid in (${changed});
end $$`
