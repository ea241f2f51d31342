import pg from 'pg'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame } from '../catalog.ts'
import { refused } from './finding.ts'
import type { Finding } from './finding.ts'
import { applicationPath, forOwnerOf, HAS_OWN_PATH, pathSql, pinPathSql, ROUTINE } from './search-path.ts'
import type { Routine } from './search-path.ts'

// The part of `meridian postgres check` that finds event triggers that would break Meridian's own DDL. For example, an
// audit trigger that inserts into `ddl_log` without a schema fails, because Meridian has only pg_catalog on its search
// path. Then no replication could be set up, and no tenant could move to another region.

interface EventTrigger extends Routine {
  readonly name: string
  readonly functionName: string
  readonly hasOwnPath: boolean
}

interface Outcome {
  /** `where` names the functions that were running. */
  readonly failure?: { readonly message: string; readonly where: string }
  readonly written: readonly QualifiedName[]
}

/** Samples of the DDL that Meridian runs. A role that has no privileges yet can still run the first statement. */
const trialOf = (name: string): string[] => [
  `create temporary table ${name} ()`,
  `create schema ${name}`,
  `create table ${name}.t (id int not null)`,
  `create unique index on ${name}.t (id)`,
  `create sequence ${name}.s`,
  `alter sequence ${name}.s increment by 2`,
  `create function ${name}.f() returns trigger language plpgsql as 'begin return null; end'`,
  `create trigger t after insert on ${name}.t execute function ${name}.f()`,
  `alter table ${name}.t enable replica trigger t`,
  `comment on table ${name}.t is 't'`,
  `grant select on ${name}.t to public`,
  `revoke select on ${name}.t from public`,
  `create publication ${name}`,
  `alter publication ${name} add table ${name}.t`,
  `create subscription ${name} connection 'password=none' publication p with (connect = false, slot_name = none)`,
  `alter subscription ${name} disable`,
  `drop subscription ${name}`,
  `drop publication ${name}`,
  `drop trigger t on ${name}.t`,
  `drop function ${name}.f`,
  `drop sequence ${name}.s`,
  `drop table ${name}.t`,
  `drop schema ${name}`,
]

const EXEMPT = `Begin its function with: if current_setting('meridian.ddl', true) = 'on' then return; end if;`

/**
 * Runs sample DDL, rolls it back, and reports the event triggers that fail or write to a replicated table. Meridian does
 * not switch the application's event triggers off for its DDL, because they may keep an audit log.
 *
 * @param fenced the replicated tables. Meridian's triggers (the fence) refuse a write to them in a region that does not own
 *   the row
 */
export async function eventTriggerFindings(db: Database, fenced: readonly QualifiedName[]): Promise<Finding[]> {
  const triggers = await rows<EventTrigger>(
    db,
    `select evtname as name, quote_ident(proname) as "functionName", ${ROUTINE}, ${HAS_OWN_PATH} as "hasOwnPath" from pg_event_trigger join pg_proc p on p.oid = evtfoid
     where evtenabled in ('O', 'A') and evtevent <> 'login' and pronamespace is distinct from to_regnamespace('meridian') order by 1`,
  )
  if (triggers.length === 0) return []
  const refuse = (named: readonly EventTrigger[], message: string, ...fix: string[]): Finding =>
    refused('event-trigger', `event trigger ${named.map(({ name }) => name).join(' or ')}`, message, ...fix)
  const { failure, written } = await tryDdl(db)
  if (failure === undefined) {
    const table = written.find((each) => fenced.some((other) => isSame(each, other)))
    if (table === undefined) return []
    const message = `writes ${formatTable(table)} for the DDL of Meridian, which the fence would refuse. List that table under "local".`
    return [refuse(triggers, `${message} Or: ${EXEMPT}`)]
  }
  // The error's context names a function with its schema, unless that schema was on the search path at the function's first call.
  const running = triggers.filter(({ functionName }) =>
    [' ', '.'].some((before) => failure.where.includes(`${before}${functionName}()`)),
  )
  const [trigger] = running
  if (trigger?.hasOwnPath === false) {
    const path = await applicationPath(db, trigger.owner)
    if ((await tryDdl(db, path)).failure?.message !== failure.message) {
      const message = `fails for the DDL of Meridian, which has only pg_catalog on its search path: ${failure.message}.`
      // The trigger also runs for its fix.
      const fix = `begin; set local search_path = ${pathSql(path)}; ${pinPathSql(trigger, path)}; commit`
      return [forOwnerOf(trigger, refuse(running, message, fix))]
    }
  }
  return [refuse(trigger ? running : triggers, `fails for the DDL of Meridian: ${failure.message}. ${EXEMPT}`)]
}

async function tryDdl(db: Database, path?: readonly string[]): Promise<Outcome> {
  const [{ pid } = { pid: 0 }] = await rows<{ pid: number }>(db, 'select pg_backend_pid() as pid')
  await db.query(`begin; set local client_min_messages = error; set local lock_timeout = '3s'`)
  try {
    if (path !== undefined) await db.query(`set local search_path = ${pathSql(path)}`)
    for (const statement of trialOf(quoteName(`meridian_trial_${pid}`))) {
      try {
        await db.query(`savepoint trial; ${statement}`)
      } catch (error) {
        if (!(error instanceof pg.DatabaseError)) throw error
        // An error without a context comes from the statement itself, as for a missing privilege, which other findings report.
        if (error.where !== undefined) return { failure: { message: error.message, where: error.where }, written: [] }
        await db.query('rollback to trial')
      }
    }
    const written = await rows<QualifiedName>(
      db,
      `select nspname as schema, relname as name from pg_locks join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
       where pid = pg_backend_pid() and mode = 'RowExclusiveLock' order by 1, 2`,
    )
    return { written }
  } finally {
    await db.query('rollback')
  }
}
