/** Only Meridian's own role may write such a row. Privileges cannot ensure that, because of `pg_write_all_data`. */
const BY_AGENT = `check (has_schema_privilege('meridian', 'create'))`

/** The tables through which all databases and proxies learn the roles of the home. The script is idempotent. */
export const ROLE_SQL = `
-- What each role should be like, and what it was like on this server when the agent last looked. It has no secrets.
create table if not exists meridian.role_record (
  single boolean primary key default true check (single),
  document json not null,
  ${BY_AGENT}
);
-- The SCRAM secrets that the proxies need, and cannot read from this server's catalog.
create table if not exists meridian.role_secret (
  id text,
  secret text,
  stored_at timestamptz not null default now(),
  primary key (id, secret),
  ${BY_AGENT}
);
`
