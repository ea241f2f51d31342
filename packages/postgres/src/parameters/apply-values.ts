import { MeridianError, messageOf, NO_VERSION } from '@meridian/topology'
import type { Version } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName } from '../db/quoting.ts'
import { isApplied, readParameterRecord, serverOf, storeParameterRecord } from '../stored/held-parameters.ts'
import type { ParameterRecord, ManagedParameter } from '../stored/held-parameters.ts'
import { readFiles } from './catalog.ts'
import type { ByName } from './catalog.ts'
import { valueSql } from './value-syntax.ts'

// Applies a version of a parameter set (server settings that Meridian rolls out to all regions) with ALTER SYSTEM. The
// agent, the process that manages this database, calls it during a rollout and at its start.
//
// ALTER SYSTEM is not transactional. If the agent crashed after setting `work_mem` but before `jit`, the next reload would
// activate half of a version. So the database stores a record, `ParameterRecord`: the last complete version, and each parameter that
// the agent has ever set (`touched`) with its earlier value. `isSettled` is false while postgresql.auto.conf is being
// changed.

/** How many of its latest values the agent remembers for each parameter, to recognize them on a promoted standby. */
const WRITTEN_MAX = 16
const RELOAD_POLLS_MAX = 1_000
const NOTHING: ParameterRecord = { version: NO_VERSION, values: [], touched: [], server: '', isSettled: true }

/**
 * Gives the server these values, and undoes those of earlier versions. If PostgreSQL refuses a value, the server keeps the
 * version that it had. After a crash, {@link restoreValues} goes back to that version.
 */
export async function applyValues(db: Database, version: Version, values: ByName<string>): Promise<void> {
  try {
    await converge(db, (await readParameterRecord(db)) ?? NOTHING, version, values)
  } catch (error) {
    // A later reload must not find half of a version. If the restore fails too, the agent's next session repeats it.
    await restoreValues(db).catch(() => {})
    throw error
  }
}

/** Applies the last version again after a promotion, a restore or a crash. Otherwise it leaves changes by hand alone. */
export async function restoreValues(db: Database): Promise<void> {
  const record = await readParameterRecord(db)
  if (record === undefined || (await isApplied(db, record))) return
  await converge(db, record, record.version, new Map(record.values))
}

async function converge(
  db: Database,
  record: ParameterRecord,
  version: Version,
  values: ByName<string>,
): Promise<void> {
  const server = await serverOf(db)
  const reached = { version, values: [...values], server, isSettled: true }
  // With nothing to set or reset, the agent needs no privileges on the configuration.
  if (values.size + record.touched.length === 0) return storeParameterRecord(db, { ...reached, touched: [] })
  const { altered, fault } = await readFiles(db)
  if (fault !== undefined)
    throw new MeridianError('CONFIG_INVALID', `PostgreSQL cannot reload its configuration. Correct ${fault}`)
  // `server` changes with a promotion or a restore. `altered` has the present values in postgresql.auto.conf.
  const known = record.server === server ? record.touched : record.touched.map((each) => onNewServer(each, altered))
  const touched = claim(known, values, altered)
  // `ALTER SYSTEM` cannot be rolled back, so the values that undo it are stored first.
  await storeParameterRecord(db, { ...record, touched, server, isSettled: false })
  for (const { name, before } of touched.filter(({ isOurs }) => isOurs)) {
    const wanted = sqlOf(name, values.get(name) ?? before)
    if (wanted === sqlOf(name, altered.get(name))) continue
    const change = wanted === undefined ? `reset ${quoteName(name)}` : `set ${quoteName(name)} = ${wanted}`
    await db.query(`alter system ${change}`).catch((error: unknown) => {
      throw new MeridianError('CONFIG_INVALID', `${name}: ${messageOf(error)}`, { cause: error })
    })
  }
  await reload(db)
  await storeParameterRecord(db, {
    ...reached,
    touched: touched.map((each) => ({ ...each, isOurs: values.has(each.name) })),
  })
}

const sqlOf = (name: string, text: string | null | undefined): string | undefined =>
  typeof text === 'string' ? valueSql(name, text) : undefined

/**
 * Decides whether a promoted standby's value of a parameter came from the agent. Its postgresql.auto.conf is not
 * replicated: the file is as it was when the standby was cloned, with the standby's own changes since.
 */
function onNewServer(touched: ManagedParameter, altered: ByName<string>): ManagedParameter {
  const found = sqlOf(touched.name, altered.get(touched.name))
  return { ...touched, isOurs: found !== undefined && touched.written.includes(found) }
}

/** Marks the parameters in `values` as set by the agent, and remembers the value that each had before. */
function claim(
  known: readonly ManagedParameter[],
  values: ByName<string>,
  altered: ByName<string>,
): ManagedParameter[] {
  const all = new Map(known.map((each) => [each.name, each]))
  for (const [name, text] of values) {
    const old = all.get(name)
    const written = [...new Set([valueSql(name, text), ...(old?.written ?? [])])].slice(0, WRITTEN_MAX)
    all.set(name, { name, isOurs: true, before: old?.isOurs ? old.before : (altered.get(name) ?? null), written })
  }
  return [...all.values()]
}

/**
 * Reloads the configuration, and waits until this session has it. The postmaster reads the files before it signals the
 * sessions, so every new session then has the new values too.
 */
async function reload(db: Database): Promise<void> {
  const loadedAt = (beside: string): Promise<unknown> =>
    value(db, `select extract(epoch from pg_conf_load_time()), ${beside}`)
  const before = await loadedAt('pg_reload_conf()')
  for (let polls = 0; polls < RELOAD_POLLS_MAX; polls++) if ((await loadedAt('pg_sleep(0.01)')) !== before) return
  throw new MeridianError('UNAVAILABLE', 'PostgreSQL has not reloaded its configuration. Read its log')
}
