import pg from 'pg'
import { z } from 'zod'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName, quoteText } from '../db/quoting.ts'

// `meridian postgres adopt` changes settings, sequences, replica identities and functions that belong to the user. It first
// records how they were, so that `uninstall` can print the SQL that restores them.
//
// The record is the comment of the schema `meridian`. It must exist before the restart of the server, when none of our tables
// does yet, and a table would break the user's pg_dump until then. It holds values and never SQL, because the agent's role can
// change it.

/** The settings that `check` asks the user to change. */
const SETTINGS = [
  'wal_level',
  'max_replication_slots',
  'max_wal_senders',
  'max_logical_replication_workers',
  'max_sync_workers_per_subscription',
  'max_worker_processes',
  'max_active_replication_origins',
  'max_prepared_transactions',
  'reserved_connections',
  'superuser_reserved_connections',
  'max_connections',
  'wal_retrieve_retry_interval',
  'wal_receiver_timeout',
  'idle_replication_slot_timeout',
]

const integer = z.string().regex(/^-?\d+$/)
const originalState = z.object({
  /** `adopt` has copied this database's schema from another region. */
  isCopy: z.boolean(),
  /** `adopt` has created the agent's role. */
  isRoleNew: z.boolean(),
  /** `altered` is the value that ALTER SYSTEM has stored. It is null also if the role may not read that. */
  settings: z.array(z.object({ name: z.string(), value: z.string(), altered: z.string().nullable() })),
  /** The sequences that do not simply count by 1. */
  sequences: z.array(z.object({ name: z.string(), step: integer, min: integer, max: integer, start: integer })),
  /** The tables whose replica identity is not the default. `kind` is `pg_class.relreplident`. */
  identities: z.array(z.object({ name: z.string(), kind: z.enum(['f', 'n', 'i']), index: z.string().nullable() })),
  /** The application's functions, with the `search_path` that each sets. */
  functions: z.array(z.object({ name: z.string(), path: z.string().nullable() })),
})

export type OriginalState = z.infer<typeof originalState>
export type AdjustableState = Omit<OriginalState, 'isCopy' | 'isRoleNew'>

const isApplications = (catalog: string, namespace: string): string =>
  `o.oid > 16383 and ${namespace}::regnamespace::text !~ '^(meridian$|pg_)'
   and not exists (select from pg_depend where classid = '${catalog}'::regclass and objid = o.oid and deptype = 'e')`

export const maySeeAlterSystem = async (db: Database): Promise<boolean> =>
  (await value(db, `select has_function_privilege('pg_show_all_file_settings()', 'execute')`)) === true

/** Reads all that `adopt` may change. The names of objects are quoted, and have their schema. */
export async function readAdjustableState(db: Database): Promise<AdjustableState> {
  const altered = (await maySeeAlterSystem(db))
    ? `(select f.setting from pg_show_all_file_settings() f
        where f.name = wanted.name and sourcefile like '%postgresql.auto.conf' order by seqno desc limit 1)`
    : 'null'
  return {
    settings: await rows(
      db,
      `select name, current_setting(name, true) as value, ${altered} as altered
       from unnest($1::text[]) wanted (name) where current_setting(name, true) is not null`,
      [SETTINGS],
    ),
    sequences: await rows(
      db,
      `select o.oid::regclass::text as name, seqincrement as step, seqmin as min, seqmax as max, seqstart as start
       from pg_sequence join pg_class o on o.oid = seqrelid
       where (seqincrement <> 1 or seqcycle) and ${isApplications('pg_class', 'relnamespace')} order by 1`,
    ),
    identities: await rows(
      db,
      `select o.oid::regclass::text as name, relreplident as kind,
         (select i.relname from pg_index join pg_class i on i.oid = indexrelid where indrelid = o.oid and indisreplident) as index
       from pg_class o where relkind in ('r', 'p') and relreplident <> 'd' and ${isApplications('pg_class', 'relnamespace')} order by 1`,
    ),
    functions: await rows(
      db,
      `select o.oid::regprocedure::text as name, (select substr(each, 13) from unnest(proconfig) each where each ^@ 'search_path=') as path
       from pg_proc o where prokind = 'f' and ${isApplications('pg_proc', 'pronamespace')} order by 1`,
    ),
  }
}

/**
 * Creates the schema `meridian` with the record, unless the schema exists. If the database refuses that, there is no record:
 * `check` reports a missing privilege in better words, and `uninstall` says what it cannot know.
 *
 * @param copiedFrom the database whose schema this one has received. Its objects had been changed by then, so its record counts
 */
export async function recordOriginalState(
  db: Database,
  agentRole: string,
  isRoleNew: boolean,
  copiedFrom?: Database,
): Promise<void> {
  if ((await value(db, `select to_regnamespace('meridian')`)) !== undefined) return
  const now = await readAdjustableState(db)
  const objects = copiedFrom === undefined ? now : await findOriginalState(copiedFrom)
  const record: OriginalState = {
    ...(objects ?? { sequences: [], identities: [], functions: [] }),
    settings: now.settings,
    isCopy: copiedFrom !== undefined,
    isRoleNew,
  }
  // The user's event triggers may rely on the usual search path, because theirs is not pinned yet.
  const sql = `set local search_path = "$user", public;
    create schema meridian authorization ${quoteName(agentRole)};
    comment on schema meridian is ${quoteText(JSON.stringify(record))}`
  try {
    await transaction(db, () => db.query(sql))
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error
  }
}

/** Undefined if the user has run the fixes and `install` by hand, or if a release before 0.7.0 has adopted the database. */
export async function findOriginalState(db: Database): Promise<OriginalState | undefined> {
  const comment = await value<string>(db, `select obj_description(to_regnamespace('meridian'), 'pg_namespace')`)
  try {
    return originalState.parse(JSON.parse(comment ?? ''))
  } catch {
    return undefined
  }
}
