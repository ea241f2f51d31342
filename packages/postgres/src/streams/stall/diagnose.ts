import { codeOf, messageOf } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame, readRelations } from '../../setup/catalog.ts'
import { GID_PREFIX } from '../../stored/mixed/protocol.ts'
import { originProgressSql } from '../../stored/own-writes.ts'
import { processText } from '../../stored/table-locks.ts'
import { pendingChanges, pendingRows } from './pending.ts'
import type { Pending, SlotPlace } from './pending.ts'
import { NO_RIGHT } from './remedy.ts'
import { badRowsOf, inTrial } from './trial.ts'
import type { BadRow, Sides } from './trial.ts'

// Finds out why a subscription makes no progress, which PostgreSQL says only in its log. The standby's agent reads the
// pending rows from the publisher (`owner`), and applies them to its own database (`db`) in a trial: a transaction that
// it rolls back.

/** Values of `srsubstate`: the table is being copied, catches up on its own slot, or is served by the apply worker. */
const STATES = { copying: 'd', catchingUp: 'f', streamed: ['r', 's'] }

interface Progress extends SlotPlace {
  /** The subscription's publications. The first one has the application's rows. */
  readonly publications: readonly [string, ...string[]]
  /** Tables with no synchronization worker or a young one come first, because their copy is the likeliest to be failing. */
  readonly tables: (QualifiedName & SlotPlace & { readonly state: string })[]
}

async function progressOf(db: Database, subscription: number): Promise<Progress | undefined> {
  const sql = `select subslotname as slot, subpublications as publications, ${await originProgressSql(db, 's.oid')} as lsn, array(
      select json_build_object('schema', nspname, 'name', relname, 'state', srsubstate,
        'slot', format('pg_%s_sync_%s_%s', s.oid, srrelid, (select system_identifier from pg_control_system())),
        'lsn', case srsubstate when '${STATES.catchingUp}' then ${await originProgressSql(db, `s.oid || '_' || srrelid`)} end)
      from pg_subscription_rel join pg_class c on c.oid = srrelid join pg_namespace n on n.oid = relnamespace
        left join pg_stat_get_subscription(null) w on w.subid = srsubid and w.relid = srrelid left join pg_stat_activity a using (pid)
      where srsubid = s.oid and (nspname <> 'meridian' or relname in ('tombstone', 'claim')) order by a.backend_start desc) as tables
    from pg_subscription s where s.oid = $1`
  return (await rows<Progress>(db, sql, [subscription]))[0]
}

/**
 * The rows at which a subscription fails, or a message if a privilege is missing for the initial copy. If the
 * subscription advances meanwhile, the trial conflicts with the rows that it has applied, so the result is discarded.
 */
export async function findBadRows({ db, owner }: Sides, subscription: number): Promise<BadRow[] | string> {
  const before = await progressOf(db, subscription)
  if (before === undefined) return []
  const { slot, publications, tables } = before
  const [publication] = publications
  const trial = async (some: readonly QualifiedName[], pending: AsyncIterable<Pending[]>): Promise<BadRow[]> => {
    const relations = await readRelations(db, some)
    return inTrial(db, slot, () => badRowsOf(db, relations, pending))
  }
  for (const table of tables.filter(({ state }) => state === STATES.copying || state === STATES.catchingUp)) {
    try {
      const pending =
        table.state === STATES.copying
          ? pendingRows(owner, publication, table)
          : pendingChanges(owner, table, [publication])
      const found = await trial([table], pending)
      const now = (await progressOf(db, subscription))?.tables.find((each) => isSame(each, table))
      if (found.length > 0 && now?.state === table.state && now.lsn === table.lsn) return found
    } catch (error) {
      if (codeOf(error) !== NO_RIGHT) throw error
      return `the first copy cannot read ${formatTable(table)}: ${messageOf(error)}. \`meridian postgres check\` prints the fix`
    }
  }
  const streamed = tables.filter(({ state }) => STATES.streamed.includes(state))
  const found = await trial(streamed, pendingChanges(owner, before, publications))
  return (await progressOf(db, subscription))?.lsn === before.lsn ? found : []
}

/** A message that names a process which blocks a worker of the subscription. The agent and other workers do not count. */
export async function heldLock(db: Database, subscription: number): Promise<string | undefined> {
  const sql = `select holder from pg_stat_get_subscription(null) w, unnest(pg_blocking_pids(w.pid)) holder where subid = $1
    and not exists (select from pg_stat_get_subscription(null) where pid = holder)
    and not exists (select from pg_stat_activity where pid = holder and application_name = current_setting('application_name'))`
  const pid = await value<number>(db, sql, [subscription])
  if (pid === undefined) return undefined
  // Ending a prepared transaction of Meridian by hand could lose one half of a mixed transaction.
  const where =
    pid === 0 ? `(see pg_prepared_xacts), unless its name begins with ${GID_PREFIX}` : '(see pg_stat_activity)'
  return `the stream waits for a lock that ${processText(pid)} holds at the standby, and so do all its tenants. End that transaction ${where}`
}
