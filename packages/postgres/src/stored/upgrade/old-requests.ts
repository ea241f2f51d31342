// Keeps mixed transactions committing during a rolling upgrade from release 0.7.0. A mixed transaction writes a tenant in one
// database, its origin, and also global rows (such as users), which only another database, the home, may commit. The origin's
// agent (the process that manages it) sends the changes to the home as a signed request, the JSON `document`. Its
// parents are the global rows to which its foreign keys refer, and its claims are the rows that reserve unique values.
//
// A request of 0.7.0 has another signature, and lists its parents as queries, in the field `parents`. A home of 0.7.0 checks
// foreign keys only by running these queries, so a later origin must still supply them. A later home runs no SQL from a request,
// because that has passed through the application's session, and would run with the agent's privileges. It derives the queries
// from its own catalog, and uses `parents` only to choose among them.

/**
 * The functions of 0.7.0 that `install`, the command that upgrades Meridian's SQL in a database, leaves in place for running
 * commits. The first agent of a later release drops them.
 */
export const OLD_REQUEST_FUNCTIONS = ['mixed_signature', 'mixed_cipher', 'parent_queries'] as const

/** SQL: `install` has upgraded this database, but its agent is still that of 0.7.0. */
export const HAS_OLD_AGENT = `to_regproc('meridian.mixed_signature') is not null`

export const DROP_OLD_REQUEST_FUNCTIONS = `do $$ begin
  if ${HAS_OLD_AGENT} then drop function if exists ${OLD_REQUEST_FUNCTIONS.map((name) => `meridian.${name}`).join(', ')}; end if;
end $$`

/** The conditions of a key with several columns may come in any order, so queries are compared by their sorted words. */
const wordsOf = (query: string): string => `array(select unnest(string_to_array(${query}, ' ')) collate "C" order by 1)`

/** SQL: the request `document` of 0.7.0 has this query. */
export const isOldParentSql = (query: string): string =>
  `${wordsOf(query)} in (select ${wordsOf('given')} from jsonb_array_elements_text(document -> 'parents') given)`

/**
 * SQL for the request `document` as a home of 0.7.0 needs it. `meridian.required_parents` derives the queries from the request's
 * changes, so no SQL text from a request is ever passed on.
 */
export const FOR_OLD_HOME = `document || jsonb_build_object('parents', array(select meridian.required_parents(document)))`

/**
 * A JSON path condition for a change that a home of 0.7.0 would refuse for ever: the delete of a claim that the origin has never
 * seen. Example: a tenant inserts the slug `summit`, and deletes it before replication has brought its claim back from the home.
 * The origin cannot then name the claim's `stamp`, the random value by which that home checks that the origin's row was current.
 * A later home needs only `writers`, the tenants that have written the value.
 *
 * A change has the row before (`old`) and after (`new`), so `new == null` is a delete.
 */
const FREES_UNSEEN = 'exists(@.writers) && @.new == null && !exists(@.old.stamp)'

/** SQL: the request `document` has such a change. */
export const HAS_UNSEEN_CLAIMS = `jsonb_path_exists(document, '$.changes[*] ? (${FREES_UNSEEN})')`

/**
 * SQL for the request `document` without such changes. Those claims are freed later, when the origin's agent next repairs its
 * claims.
 */
export const WITHOUT_UNSEEN_CLAIMS = `jsonb_set(document, '{changes}', jsonb_path_query_array(document, '$.changes[*] ? (!(${FREES_UNSEEN}))'))`

/** A query that tells whether a home has the schema of a later release than 0.7.0. */
export const IS_UPGRADED_HOME = `select to_regproc('meridian.required_parents') is not null`
