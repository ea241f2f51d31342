import { codeOf, messageOf } from '@meridian/topology'
import { isSame, readRelations } from '../../check/catalog.ts'
import { rows, value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { formatTable } from '../../quoting.ts'
import type { QualifiedName } from '../../quoting.ts'
import { processText } from '../schema/progress.ts'
import type { DatabaseState, Stream } from '../state.ts'
import { originProgressSql } from '../steps/subscriptions.ts'
import { pendingChanges, pendingRows } from './pending.ts'
import { explain, NO_RIGHT } from './remedy.ts'
import { firstRefusal } from './trial.ts'

interface Progress {
  readonly slot: string
  readonly publications: string[]
  /** The end of the last transaction that was applied. */
  readonly lsn: string | null
  /** Tables that get changes. */
  readonly streamed: QualifiedName[]
  /** Tables whose first copy has begun. One that fails has no worker or a young one, and comes first. */
  readonly copying: QualifiedName[]
}

const tablesIn = (states: string): string => `array(
  select json_build_object('schema', nspname, 'name', relname)
  from pg_subscription_rel join pg_class c on c.oid = srrelid join pg_namespace n on n.oid = relnamespace
    left join pg_stat_get_subscription(null) w on w.subid = srsubid and w.relid = srrelid left join pg_stat_activity a using (pid)
  where srsubid = s.oid and srsubstate in (${states}) and nspname <> 'meridian' order by a.backend_start desc)`

async function progressOf(db: Database, subscription: number): Promise<Progress | undefined> {
  const sql = `select subslotname as slot, subpublications as publications, ${await originProgressSql(db, 's.oid')} as lsn,
    ${tablesIn(`'r', 's'`)} as streamed, ${tablesIn(`'d'`)} as copying from pg_subscription s where s.oid = $1`
  return (await rows<Progress>(db, sql, [subscription]))[0]
}

/**
 * Why a subscription fails, if a row is the cause. PostgreSQL says that only in its log, so this repeats the work of the
 * subscription. If that succeeds meanwhile, the trial meets its rows, and does not count.
 */
export async function badRow(
  { db, owner }: Readonly<Record<'db' | 'owner', Database>>,
  local: DatabaseState,
  stream: Stream,
  subscription: number,
): Promise<string | undefined> {
  const before = await progressOf(db, subscription)
  if (before === undefined) return undefined
  for (const table of before.copying) {
    try {
      const refusal = await firstRefusal(
        db,
        await readRelations(db, [table]),
        pendingRows(owner, before.publications, table),
      )
      const isCopying = (await progressOf(db, subscription))?.copying.some((each) => isSame(each, table))
      if (refusal !== undefined && isCopying === true) return await explain(db, local, stream, refusal)
    } catch (error) {
      if (codeOf(error) !== NO_RIGHT) throw error
      return `the first copy cannot read ${formatTable(table)}: ${messageOf(error)}. \`meridian postgres check\` prints the fix`
    }
  }
  const refusal = await firstRefusal(db, await readRelations(db, before.streamed), pendingChanges(owner, before))
  if (refusal === undefined || (await progressOf(db, subscription))?.lsn !== before.lsn) return undefined
  return explain(db, local, stream, refusal)
}

/** Who keeps a worker of the subscription waiting, other than the agent and its streams. */
export async function heldLock(db: Database, subscription: number): Promise<string | undefined> {
  const sql = `select holder from pg_stat_get_subscription(null) w, unnest(pg_blocking_pids(w.pid)) holder where subid = $1
    and not exists (select from pg_stat_get_subscription(null) where pid = holder)
    and not exists (select from pg_stat_activity where pid = holder and application_name = current_setting('application_name'))`
  const pid = await value<number>(db, sql, [subscription])
  if (pid === undefined) return undefined
  return `the stream waits for a lock that ${processText(pid)} holds at the standby. End that transaction (see pg_stat_activity)`
}
