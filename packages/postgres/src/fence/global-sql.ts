import { homeTenant } from '../keys.ts'
import type { KeyType } from '../keys.ts'
import { quoteText } from '../quoting.ts'

/** What the fence and a proxy tell each other about global rows. */
export const GLOBAL_WRITES = {
  /** A setting of the login. Such a session gets a notice with {@link GLOBAL_WRITES.written} at its first global write. */
  watched: 'meridian.watched',
  written: 'MD002',
  /** Of the refusal of a transaction that writes global rows and a tenant that is not at the home. */
  mixed: '0A000',
} as const

/**
 * The fence of global rows: that of the lowest tenant. The setting `meridian.global` names the first global table that the
 * transaction has written.
 */
export const globalSql = (type: KeyType): string => `
-- For a tenant that this database does not own. The error's field "column" has that tenant, and "table" the global table.
create or replace function meridian.refuse_stranger(tenant text, has_written boolean) returns void language plpgsql as $$
declare
  relation text := coalesce(current_setting('meridian.global', true), '');
begin
  if relation = '' then
    raise exception using errcode = '40001', message = 'meridian: NOT_LEADER', column = tenant,
      detail = format('This database does not own tenant %s.', tenant),
      hint = 'Run the transaction again, in the region that owns the tenant.';
  elsif not has_written then
    raise exception using errcode = '40001', message = 'meridian: NOT_HOME', column = tenant, table = relation,
      detail = format('Only the home writes the global rows of %s.', relation),
      hint = 'Run the transaction again, at the home or through the proxy.';
  end if;
  raise exception using errcode = '${GLOBAL_WRITES.mixed}', table = relation,
    message = format('meridian: this transaction writes global rows of %s and rows of a tenant that is not at the home', relation),
    hint = 'Write them in two transactions, or move the tenant to the home.';
end $$;

-- Returns whether it is the first global write of the transaction.
create or replace function meridian.admit_global(relation regclass) returns boolean language plpgsql as $$
begin
  if current_setting('meridian.global', true) <> '' then return false; end if;
  perform set_config('meridian.global', coalesce(pg_partition_root(relation), relation)::text, true);
  perform meridian.admit(${quoteText(homeTenant(type))}::${type});
  if current_setting('${GLOBAL_WRITES.watched}', true) = 'on' then
    raise info using errcode = '${GLOBAL_WRITES.written}', message = 'meridian: this transaction writes global rows';
  end if;
  return true;
end $$;

create or replace function meridian.at_global_commit() returns trigger language plpgsql as $$
begin
  if current_setting('meridian.gates', true) <> '' then perform meridian.check_gates(); end if;
  return null;
end $$;
grant execute on function meridian.refuse_stranger, meridian.admit_global to public;
`
