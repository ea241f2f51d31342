/** The agent's record of each materialized view. `materialized-views.ts` describes the columns. It can be applied again. */
export const MATERIALIZED_VIEW_SQL = `
create table if not exists meridian.materialized_view (
  relation regclass primary key,
  keys json not null,
  source text not null,
  emptied boolean not null
);
`
