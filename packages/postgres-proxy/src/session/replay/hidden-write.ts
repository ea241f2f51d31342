// A transaction that has written a tenant must stay in its database, because the fence would refuse that write in a replay.
// The command tags of `CALL`, `DO` and `WITH changed AS (UPDATE ...) SELECT` show no write, so the proxy asks the database.

import type { Key } from '@meridian/topology'
import type { SessionContext } from '../context.ts'

/**
 * Returns a row if the transaction has written or locked rows. No command tag shows a row lock, or a write in a function or
 * in WITH. A write that is only prepared has its table lock too, but takes no transaction id.
 */
const HAS_WRITTEN = `select from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid operator(pg_catalog.=) relation
  where pid operator(pg_catalog.=) pg_catalog.pg_backend_pid() and mode operator(pg_catalog.=) any ('{RowExclusiveLock,RowShareLock}')
    and relkind operator(pg_catalog.=) 'r' and pg_catalog.pg_current_xact_id_if_assigned() is not null`

/** Asks whether the open transaction has written or locked rows. No response may be outstanding. */
export async function askHasWritten(session: SessionContext): Promise<boolean> {
  return (await session.step((signal) => session.server.peek(HAS_WRITTEN, [], signal))).length > 0
}

/**
 * Before a transaction goes to the owner of `key`, finds out whether it has written without a tag that says so. Returns true
 * if the current message has to wait for that. It is then judged again.
 */
export function asksForHiddenWrite(session: SessionContext, key: Key): boolean {
  const { recorder, exchange, transaction, upstream } = session
  if (!recorder.mayHideWrite || recorder.hasWritten || transaction.globalWrite.table !== undefined) return false
  if (exchange.isIdle || session.hasFailed || session.isReplaying || !upstream.isOwnedElsewhere(key)) return false
  if (session.isAnswered())
    void session.aside(async () => {
      recorder.hasWritten = await askHasWritten(session)
      recorder.mayHideWrite = false
    })
  return true
}
