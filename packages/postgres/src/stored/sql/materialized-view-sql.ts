/**
 * The record that a database's agent keeps of each materialized view, which it refreshes itself because replication does not.
 * `keys` has the ranges of tenants whose rows the view may contain, `source` identifies the application's refresh in another
 * region that it repeats, and `emptied` says that the agent must populate it again. The script is idempotent.
 */
export const MATERIALIZED_VIEW_SQL = `
create table if not exists meridian.materialized_view (
  relation regclass primary key,
  keys json not null,
  source text not null,
  emptied boolean not null
);
`
