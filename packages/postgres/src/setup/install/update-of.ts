import { setTimeout as delay } from 'node:timers/promises'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import {
  DROP_UPDATE_OF_EVENT,
  HAS_UPDATE_OF_EVENT,
  LACKS_UPDATE_OF,
  UPDATE_OF_EVENT,
  UPDATE_OF_EVENT_SQL,
} from '../../stored/fence/update-of-sql.ts'
import type { Step } from './steps.ts'

// The last step of `install` makes the triggers for a changed tenant column-specific, where that is safe: see
// `stored/fence/update-of-sql.ts`. Without this step, updates are checked just as well, and cost more.

const title = 'make updates cheaper where that is safe'
const OLDER_TRANSACTIONS_WAIT_MS = 2_000
const POLL_MS = 20

const ifPermitted = (sql: string): string => `do $try$ begin
if ${HAS_UPDATE_OF_EVENT} then return; end if;
${sql}
exception when insufficient_privilege or undefined_object then null;
end $try$;`

const CREATE = ifPermitted(`${DROP_UPDATE_OF_EVENT}${UPDATE_OF_EVENT_SQL}`)
const ENABLE = ifPermitted(`alter event trigger ${UPDATE_OF_EVENT} enable always;`)
const IS_NEW = `select true from pg_event_trigger where evtname = '${UPDATE_OF_EVENT}' and evtenabled = 'O'`
const TABLES = `pg_class c where ${LACKS_UPDATE_OF} and pg_has_role(relowner, 'usage')`

/** The open transactions that could create a trigger. Those of agents and proxies wait for news, and create none. */
const TRANSACTIONS = `select virtualxid as id, pid from pg_locks join pg_stat_activity using (pid)
  where locktype = 'virtualxid' and granted and datname = current_database() and pid <> pg_backend_pid() and usesysid is not null
    and coalesce(backend_type, 'client backend') = 'client backend' and application_name !~ '^meridian (agent|proxy)'`

/** Waits briefly for the transactions that are open now. Returns the process ID of one that has not ended. */
async function awaitOpenTransactions(db: Database): Promise<number | undefined> {
  const deadline = performance.now() + OLDER_TRANSACTIONS_WAIT_MS
  let open = await rows<{ id: string; pid: number }>(db, TRANSACTIONS)
  while (open.length > 0 && performance.now() < deadline) {
    await delay(POLL_MS)
    open = await rows(db, `${TRANSACTIONS} and virtualxid = any($1)`, [open.map(({ id }) => id)])
  }
  return open[0]?.pid
}

/** The statement that makes the triggers of a table column-specific, if that is safe. @param table its quoted name */
export const useUpdateOfSql = (table: string): string => `select meridian.use_update_of(${quoteText(table)})`

/** If the event trigger is missing and the role may not create it, the step changes nothing. */
export const UPDATE_OF_STEP: Step = {
  title,
  sql: `${CREATE}\n${ENABLE}\nselect meridian.use_update_of(oid) from ${TABLES};`,
  async *parts(db: Database): AsyncIterable<Step> {
    yield { title, sql: CREATE }
    if (await value(db, IS_NEW)) {
      // A transaction that is older than the event trigger may have cached that there is none, and would not fire it. Tables
      // rely on it only once it is enabled ALWAYS.
      const pid = await awaitOpenTransactions(db)
      if (pid !== undefined) {
        const advice = `process ${pid} is in a long transaction. To make them cheaper, run install again when it has ended`
        yield { title: `leave updates as they are, because ${advice}`, sql: '' }
        return
      }
      yield { title, sql: ENABLE }
    }
    const tables = await rows<{ name: string }>(db, `select oid::regclass::text as name from ${TABLES} order by 1`)
    for (const { name } of tables) yield { title, sql: useUpdateOfSql(name), locks: name }
  },
}
