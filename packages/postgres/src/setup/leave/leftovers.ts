import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { otherManager } from '../../db/providers.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import { copyComment } from '../../roles/conditions.ts'
import { fencedShards } from '../../stored/fence/fence.ts'
import { readParameterRecord } from '../../stored/held-parameters.ts'
import type { ManagedParameter } from '../../stored/held-parameters.ts'
import { findOriginalState, maySeeAlterSystem, readAdjustableState } from '../../stored/original-state.ts'
import type { AdjustableState, OriginalState } from '../../stored/original-state.ts'
import { blockSizeOf, directionOf, isInterleavedStep } from '../../stored/sequence-layout.ts'
import { readRelations } from '../catalog.ts'
import { physicalStandbys } from '../check/physical-standbys.ts'
import { findAgentLogin } from './agent-login.ts'
import type { AgentLogin } from './agent-login.ts'

// Lists what stays after `meridian postgres uninstall`: the changes that Meridian has made to the user's own server and
// objects. The application may have come to rely on them, and some need a restart, so a person undoes them.

export interface Leftover {
  readonly kind: 'role' | 'sequence' | 'replica-identity' | 'function' | 'setting' | 'database'
  readonly subject: string
  /** A sentence that begins after the subject. */
  readonly message: string
  /** The statements that undo the change, for an administrator. Empty if the message says why there are none. */
  readonly undo: readonly string[]
}

/** What the schema `meridian` knows about the leftovers. It must be read before that schema is dropped. */
export interface Traces {
  readonly original: OriginalState | undefined
  readonly login: AgentLogin | undefined
  /** The replicated tables and their partitions. Undefined if the installation has not come that far. */
  readonly tables: readonly string[] | undefined
  readonly parameters: readonly ManagedParameter[]
  /** The database takes the writes of a range, so it may have the only current copy of its rows. */
  readonly isOwner: boolean
}

const OUR_INDEX = /_tenant_identity\d*$/
const IDENTITY_CLAUSES = { f: 'full', n: 'nothing', i: 'default' }

/** True also if the fence is too damaged to tell, because `uninstall --force` must still remove it. */
const mayOwnRange = (db: Database): Promise<boolean> =>
  fencedShards(db).then(
    (shards) => shards.some(({ state }) => state !== 'closed'),
    () => true,
  )

export async function readTraces(db: Database): Promise<Traces> {
  const isInstalled = (await value(db, `select to_regclass('meridian.listed_table')`)) !== undefined
  const tables = `select array_agg(oid::regclass::text) from pg_class
    where coalesce(pg_partition_root(oid), oid) in (select relation from meridian.listed_table)`
  return {
    original: await findOriginalState(db),
    login: await findAgentLogin(db),
    tables: isInstalled ? await value<string[]>(db, tables) : undefined,
    parameters: (await readParameterRecord(db))?.touched.filter(({ isOurs }) => isOurs) ?? [],
    isOwner: isInstalled && (await mayOwnRange(db)),
  }
}

/**
 * Reads only catalogs, and casts no name to `regclass`, which needs USAGE on its schema. An administrator that is no superuser
 * may have had that privilege only through the agent's role, which is gone by now.
 *
 * @param isPlan `uninstall` has not run, so what it would remove is still there
 */
export async function findLeftovers(db: Database, traces: Traces, isPlan = false): Promise<Leftover[]> {
  const { original, login } = traces
  const now = await readAdjustableState(db)
  return [
    ...(login === undefined || (isPlan && login.keptBecause === undefined) ? [] : await loginLeftovers(db, login)),
    ...(await sequenceLeftovers(db, now, original)),
    ...(await identityLeftovers(db, now, original, traces.tables)),
    ...functionLeftovers(now, original),
    ...(await settingLeftovers(db, now, traces)),
    ...(await copyLeftovers(db, traces)),
  ]
}

async function loginLeftovers(db: Database, { name, keptBecause, removal }: AgentLogin): Promise<Leftover[]> {
  const canLogIn = await value<boolean>(db, 'select rolcanlogin from pg_roles where rolname = $1', [name])
  if (canLogIn === undefined) return []
  const role = { kind: 'role', subject: name } as const
  if (!canLogIn) {
    const message = 'is locked. Objects or privileges still depend on it, and DROP ROLE lists them.'
    return [{ ...role, message, undo: [] }]
  }
  const why = keptBecause ?? 'this administrator may not change it'
  const message = `can still log in, with the rights of replication and of your tables' owner. It stays because ${why}.`
  return [{ ...role, message, undo: removal }]
}

async function sequenceLeftovers(db: Database, now: AdjustableState, original?: AdjustableState): Promise<Leftover[]> {
  const columns = (await readRelations(db)).flatMap((table) => table.columns.map((column) => ({ table, ...column })))
  const uses = Map.groupBy(columns, ({ sequence }) => sequence && quoteTable(sequence))
  const found: Leftover[] = []
  for (const { name, ...options } of now.sequences) {
    const step = BigInt(options.step)
    const before = original?.sequences.find((each) => each.name === name)
    if (!isInterleavedStep(step) || before?.step === options.step) continue
    const sequence = { kind: 'sequence', subject: name } as const
    if (before === undefined && blockSizeOf(step) > 1n) {
      const message = `counts by ${step}. Its former increment was at most ${blockSizeOf(step)}, and is not recorded.`
      found.push({ ...sequence, message, undo: [] })
      continue
    }
    const [parsed] = await rows<{ schema: string; name: string; cycles: boolean }>(
      db,
      `select parts[1] as schema, parts[2] as name, seqcycle as cycles from parse_ident($1) parts, pg_sequence where seqrelid::regclass::text = $1`,
      [name],
    )
    if (parsed === undefined) continue
    const alter = `alter sequence ${name} increment by ${before?.step ?? directionOf(step)}`
    const bounds = before && ` minvalue ${before.min} maxvalue ${before.max} start with ${before.start}`
    // Other regions have generated ids between and beyond this database's own, and the sequence must not repeat them.
    const [furthest, aggregate] = step < 0n ? ['least', 'min'] : ['greatest', 'max']
    const storedIds = (uses.get(quoteTable(parsed)) ?? [])
      .filter(({ base }) => /^int[248]$/.test(base ?? ''))
      .map((column) => `(select ${aggregate}(${quoteName(column.name)}) from ${quoteTable(column.table)})`)
    const skip = `select setval(${quoteText(name)}, ${furthest}(${['last_value', ...storedIds].join(', ')}) + ${step}) from ${name}`
    const undo = parsed.cycles ? `${alter}${bounds ?? ''}` : `begin; ${alter}; ${skip}; commit`
    found.push({ ...sequence, message: `counts by ${step}.`, undo: [undo] })
  }
  return found
}

async function identityLeftovers(
  db: Database,
  now: AdjustableState,
  original: AdjustableState | undefined,
  tables: Traces['tables'],
): Promise<Leftover[]> {
  const found: Leftover[] = []
  for (const { name, kind, index } of now.identities) {
    const before = original?.identities.find((each) => each.name === name)
    if (tables?.includes(name) === false || kind === 'n' || (before?.kind === kind && before.index === index)) continue
    const [facts] = await rows<{ schema: string; publication: string | null }>(
      db,
      `select relnamespace::regnamespace::text as schema, (select min(pubname::text) from pg_publication_tables
         where pubname !~ '^meridian_' and format('%I.%I', schemaname, tablename) in ($1, pg_partition_root(oid)::text)) as publication
       from pg_class where relname = (parse_ident($1))[2]::name and oid::regclass::text = $1`,
      [name],
    )
    const table = { kind: 'replica-identity', subject: name } as const
    const message = `has the replica identity ${index ?? 'FULL'}.`
    if (facts?.publication !== null) {
      found.push({ ...table, message: `${message} Your publication ${facts?.publication} may need that.`, undo: [] })
      continue
    }
    const clause = before?.index ? `using index ${quoteName(before.index)}` : IDENTITY_CLAUSES[before?.kind ?? 'i']
    const undo = [`alter table ${name} replica identity ${clause}`]
    if (index !== null && OUR_INDEX.test(index))
      undo.push(`drop index concurrently if exists ${facts.schema}.${quoteName(index)}`)
    found.push({ ...table, message, undo })
  }
  return found
}

/** Without a record, none is listed: a fixed search path does no harm, and removing one that the user has set could. */
function functionLeftovers(now: AdjustableState, original?: AdjustableState): Leftover[] {
  const unpinned = new Set(original?.functions.filter(({ path }) => path === null).map(({ name }) => name))
  return now.functions
    .filter(({ name, path }) => path !== null && unpinned.has(name))
    .map(({ name }) => ({
      kind: 'function',
      subject: name,
      message: 'has a fixed search_path.',
      undo: [`alter function ${name} reset search_path`],
    }))
}

async function settingLeftovers(db: Database, now: AdjustableState, traces: Traces): Promise<Leftover[]> {
  const { original, parameters } = traces
  const [seesFile, manager] = [await maySeeAlterSystem(db), await otherManager(db)]
  // A server does not start if its settings are too low for the slots that it has.
  const hasOtherReplication = await value<boolean>(
    db,
    `select exists (select from pg_replication_slots where slot_type = 'logical' and (database <> current_database() or slot_name !~ '^meridian_'))
         or exists (select from pg_subscription join pg_database d on d.oid = subdbid where datname <> current_database() or subname !~ '^meridian_')`,
  )
  const standbys = (await physicalStandbys(db)).length
  const archives = (await value(db, 'show archive_mode')) !== 'off'
  // The user may have added standbys or an archive since the adoption.
  const breaksProtection = (name: string, to: string | undefined): boolean =>
    name === 'wal_level'
      ? to === 'minimal' && (standbys > 0 || archives)
      : ['max_wal_senders', 'max_replication_slots'].includes(name) && Number(to) < standbys
  const restore = (name: string, to: string | null): string =>
    to === null ? `alter system reset ${quoteName(name)}` : `alter system set ${quoteName(name)} = ${quoteText(to)}`
  const found = parameters.map(({ name, before }): Leftover => ({
    kind: 'setting',
    subject: name,
    message: 'has the value of a parameter set.',
    undo: [restore(name, before)],
  }))
  for (const { name, value: inEffect, altered } of now.settings) {
    const before = original?.settings.find((each) => each.name === name)
    const isAltered = seesFile && altered !== (before?.altered ?? null)
    const differs = before === undefined ? name === 'wal_level' && inEffect === 'logical' : before.value !== inEffect
    if (!isAltered && !differs) continue
    const message = `is ${altered ?? inEffect}${before ? `, and was ${before.value}` : ''}.`
    const obstacle =
      manager ??
      (hasOtherReplication === true ? 'Other logical replication on this server may need that' : undefined) ??
      (breaksProtection(name, before?.value)
        ? 'Your physical standbys or your WAL archive need more than that'
        : undefined) ??
      (seesFile && !isAltered ? 'It is set in a configuration file or on the command line' : undefined)
    found.push({
      kind: 'setting',
      subject: name,
      message: obstacle === undefined ? message : `${message} ${obstacle}.`,
      undo: obstacle === undefined ? [restore(name, before?.altered ?? null)] : [],
    })
  }
  return found
}

/** The statements are part of the message, so that nobody drops a database by running the whole list. */
async function copyLeftovers(db: Database, { original, isOwner }: Traces): Promise<Leftover[]> {
  if (original?.isCopy !== true || isOwner) return []
  const name = (await value<string>(db, 'select current_database()')) ?? ''
  const copiedRoles = `select array(select quote_ident(rolname) from pg_roles
    where shobj_description(oid, 'pg_authid') ^@ ${copyComment('current_database()')} order by 1)`
  const roles = (await value<string[]>(db, copiedRoles)) ?? []
  const drops = [`drop database ${quoteName(name)}`, ...(roles.length > 0 ? [`drop role ${roles.join(', ')}`] : [])]
  const message = `was copied from another region, with its roles. If you keep another database, run: ${drops.join('; ')};`
  return [{ kind: 'database', subject: name, message, undo: [] }]
}
