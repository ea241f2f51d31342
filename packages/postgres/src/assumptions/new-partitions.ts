import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { hasTenantIdentity } from '../stored/assumptions.ts'
import { UNFENCED } from '../stored/state.ts'
import { withShortLockWait } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'

const POLL_EVERY_MS = 250
/**
 * The pause after a failure. It is longer than a poll, because each wait for a lock delays the application a little.
 */
const RETRY_MS = 1_000

/**
 * Finds partitions whose replica identity lacks the tenant column, with the clause to copy their root's. Locks no
 * table.
 */
const LACKING = `
with recursive part as (
  select relation::oid as root, relation::oid as oid, tenant_column from meridian.listed_table where tenant_column is not null
  union all select root, inhrelid, tenant_column from part join pg_inherits on inhparent = part.oid
)
select nspname as schema, c.relname as name, case r.relreplident when 'f' then 'full' when 'd' then 'default' else coalesce((
    select format('using index %I', x.relname)
    from pg_index own join pg_class x on x.oid = own.indexrelid join pg_index top on top.indexrelid = pg_partition_root(x.oid)
    where own.indrelid = c.oid and top.indrelid = root and top.indisreplident), 'full') end as identity
from part join pg_class c on c.oid = part.oid join pg_class r on r.oid = root join pg_namespace n on n.oid = c.relnamespace
where c.relispartition and c.relkind <> 'f' and not ${hasTenantIdentity('c')} and ${hasTenantIdentity('r')}`

/**
 * The agent's loop that gives new partitions the replica identity of their table. Partitions do not inherit it, and
 * their updates and deletes fail without it, because Meridian's publications filter rows by the tenant column. An event
 * trigger would leave no gap, but needs a superuser.
 *
 * The catalogs are searched only while the state is `UNFENCED`, as it is when a table has a partition that `install`
 * has not seen.
 */
export async function watchPartitions(session: Session, clock: Clock, log: Logger, signal: AbortSignal): Promise<void> {
  const failed = (error: unknown, table?: string): Promise<void> => {
    signal.throwIfAborted()
    log.warn({ table, reason: messageOf(error) }, 'cannot give a new partition its replica identity')
    return clock.sleep(RETRY_MS, signal)
  }
  const repair = async (db: Database): Promise<void> => {
    for (const part of await rows<QualifiedName & { identity: string }>(db, LACKING)) {
      const table = formatTable(part)
      const alter = `alter table ${quoteTable(part)} replica identity ${part.identity}`
      await withShortLockWait(db, [part], () => db.query(alter), 'access exclusive').then(
        () => log.info({ table }, 'a new partition has got its replica identity'),
        (error: unknown) => failed(error, table),
      )
    }
  }
  for (; ; await clock.sleep(POLL_EVERY_MS, signal))
    if (session.state.columns === UNFENCED) await session.forSteps.use(repair).catch(failed)
}
