// Keeps a race for a unique value from stopping all commits of a database in synchronous mode, in which each commit waits for a
// standby in another region. A writer of a unique value also writes its claim, a row that reserves the value in all regions.
//
// Example: us-east commits the slug `summit`, and waits for its synchronous standby eu-west. There, a transaction has inserted
// the same slug, and waits for the claim that us-east has locked. The apply worker of eu-west waits for that transaction, and
// no database can detect the deadlock. So while any database is in this mode, a writer waits only briefly for a claim, and the
// proxy then repeats its transaction.

/** How long a writer then waits for the lock on a claim. */
export const SYNCHRONOUS_LOCK_MS = 100
export const SYNCHRONOUS_LOCK_TIMEOUT = `${SYNCHRONOUS_LOCK_MS}ms`

/**
 * Creates the flag for that mode. The agent, the process that manages the database, sets it for its keyspace (one application's
 * databases in all regions). It is a sequence, so every transaction sees its present value. The script is idempotent.
 */
export const SYNCHRONOUS_CLAIMS_SQL = `
-- 1 while the agent knows of a database of this keyspace that is in synchronous mode.
create sequence if not exists meridian.has_synchronous minvalue 0;`

/** SQL: some database of this keyspace is in synchronous mode. */
export const HAS_SYNCHRONOUS = `pg_sequence_last_value('meridian.has_synchronous') = 1`

/** Stores the boolean $1 for {@link HAS_SYNCHRONOUS}. */
export const STORE_HAS_SYNCHRONOUS = `select setval('meridian.has_synchronous', $1::boolean::integer) where (${HAS_SYNCHRONOUS}) is distinct from $1`
