import { statfs } from 'node:fs/promises'
import { codeOf, isMeridianError, MeridianError } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows, value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../../../stored/table-locks.ts'
import { differing, tableDigests } from '../../drift.ts'
import { tableOwner } from '../../listed-tables.ts'
import type { SchemaContext, Version } from './context.ts'
import { readJournal, stepsLeft } from './journal.ts'
import type { NumberedStep } from './journal.ts'
import { assertHarmless, readShapes } from './shape.ts'
import { at, runAs } from './statements.ts'

// The check that each database's agent runs before `meridian schema apply` changes anything, so that a migration does not
// fail halfway through the regions. It looks for drift (table definitions that were changed by hand, or differ from another
// region's), missing privileges and lack of disk space. Then it runs the steps in a trial, a short transaction that is rolled
// back.
//
// `expand` steps run before the new schema version is active, and `contract` steps after. A baseline is a version that
// accepts the tables as they are.

/** The trial begins no further step when it has held its locks for so long, ms. */
const TRIAL_MS = 50
/** The largest table on which the trial builds an index. */
const TRIAL_BYTES_MAX = 2 ** 20
/**
 * SQLSTATEs that say nothing about the migration: a timeout, use of an uncommitted enum value, or a statement that cannot run
 * in a transaction.
 */
const INCONCLUSIVE = new Set(['57014', '55P04', '25001'])

/** Matches statements on which a later statement can depend only by naming their table. */
const ABOUT_TABLES = /^(alter\s+table|create\s+(table|index|unique\s+index))\s/i

const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

/**
 * Checks that this database can apply a version, without changing anything.
 *
 * @returns a message for each thing that could not be checked
 * @throws MeridianError INVALID_ARGUMENT if the version cannot be applied
 */
export async function preflight(context: SchemaContext, version: Version): Promise<string[]> {
  const { db } = context
  context.note('checks the version')
  const journal = await readJournal(db)
  const steps = [...stepsLeft(journal, version, 'expand'), ...stepsLeft(journal, version, 'contract')]
  const unchecked = journal.pending.length === 0 ? await assertNoDrift(context, version, journal.completed) : []
  const role = await tableOwner(db)
  await assertRights(db, role, steps)
  unchecked.push(...(await assertSpace(context, steps)))
  for (const group of independent(steps)) unchecked.push(...(await trial(context, role, group)))
  return unchecked
}

export interface PeerSchema {
  readonly node: NodeId
  readonly db: Database
  readonly completed: number
}

/** Calls `visit` for each other database that has no unfinished version, and returns the databases that do not respond. */
export async function visitPeers(
  context: SchemaContext,
  visit: (peer: PeerSchema) => Promise<void>,
): Promise<NodeId[]> {
  const unreachable: NodeId[] = []
  const one = async (node: NodeId): Promise<void> => {
    const db = await context.connectTo(node, context.signal).catch(() => undefined)
    if (db === undefined) return void unreachable.push(node)
    try {
      const { completed, pending } = await readJournal(db)
      if (pending.length === 0) await visit({ node, db, completed })
    } catch (error) {
      if (isMeridianError(error)) throw error
      unreachable.push(node)
    } finally {
      db.connection.stream.destroy()
    }
  }
  await Promise.all(context.peers.map(one))
  return unreachable
}

async function assertNoDrift(context: SchemaContext, { plan }: Version, completed: number): Promise<string[]> {
  const own = await tableDigests(context.db)
  const drift = plan.baseline === undefined ? await context.drift(own) : undefined
  if (drift !== undefined)
    throw refusal(
      `drift: changed by hand since the active version: ${drift}. Undo that, or make it in every region and run \`meridian schema baseline\``,
    )
  const unreachable = await visitPeers(context, async (peer) => {
    const names = peer.completed === completed ? differing(own, await tableDigests(peer.db)) : undefined
    if (names !== undefined) throw refusal(`drift: not the same as in ${peer.node}: ${names}. Make them equal`)
  })
  return unreachable.map((node) => `its tables were not compared with those of ${node}, which does not answer`)
}

async function assertRights(db: Database, role: string, steps: readonly NumberedStep[]): Promise<void> {
  const [foreign] = await rows<QualifiedName & { owner: string }>(
    db,
    `select nspname as schema, relname as name, pg_get_userbyid(relowner) as owner
     from pg_class c join pg_namespace n on n.oid = relnamespace
     where c.oid in (select to_regclass(unnest($2::text[]))) and not pg_has_role($1, relowner, 'usage')`,
    [role, steps.flatMap(({ tables }) => tables.map(quoteTable))],
  )
  if (foreign !== undefined)
    throw refusal(
      `migrations run as ${role}, and ${formatTable(foreign)} belongs to ${foreign.owner}. ` +
        `Run: grant ${quoteName(foreign.owner)} to ${quoteName(role)}`,
    )
  const forbiddenSchema = await value<string>(
    db,
    `select nspname from pg_namespace where nspname = any($2) and not has_schema_privilege($1, oid, 'create')`,
    [role, steps.flatMap(({ creates, index }) => [...creates, ...(index ? [index] : [])].map(({ schema }) => schema))],
  )
  if (forbiddenSchema !== undefined)
    throw refusal(
      `migrations run as ${role}, which may create nothing in the schema ${forbiddenSchema}. ` +
        `Run: grant create on schema ${quoteName(forbiddenSchema)} to ${quoteName(role)}`,
    )
}

/**
 * The total size of the tables with their partitions.
 *
 * @param size the name of a size function, such as `pg_relation_size`
 */
async function bytesOf(db: Database, tables: readonly QualifiedName[], size: string): Promise<number> {
  const sql = `select coalesce(sum(${size}(oid)), 0)::float8 from pg_class
    where relkind = 'r' and coalesce(pg_partition_root(oid), oid) in (select to_regclass(unnest($1::text[])))`
  return tables.length === 0 ? 0 : ((await value<number>(db, sql, [tables.map(quoteTable)])) ?? 0)
}

/** Checks the free disk space. A new index is estimated at half its table, and a type change at the table with its indexes. */
async function assertSpace({ db, isLocal }: SchemaContext, steps: readonly NumberedStep[]): Promise<string[]> {
  let needed = 0
  for (const { index, freeze, sql, tables } of steps) {
    if (index?.action === 'create') needed += (await bytesOf(db, tables, 'pg_relation_size')) / 2
    else if (freeze && sql.some((text) => /\btype\b/i.test(text)))
      needed += await bytesOf(db, tables, 'pg_total_relation_size')
  }
  if (needed === 0) return []
  const megabytes = (bytes: number): string => `${Math.ceil(bytes / 1e6)} MB`
  // Only a role with pg_read_all_settings can see data_directory.
  const folder = await value<string>(db, `select setting from pg_settings where name = 'data_directory'`)
  const disk = isLocal && folder !== undefined ? await statfs(folder).catch(() => undefined) : undefined
  if (disk === undefined) return [`it needs about ${megabytes(needed)}, and the agent cannot see the free space`]
  const free = disk.bavail * disk.bsize
  if (free < needed) throw refusal(`it needs about ${megabytes(needed)}, and ${folder} has ${megabytes(free)} free`)
  return []
}

/**
 * Groups the steps by the tables that they share. Each group gets its own trial, so no table stays locked for unrelated
 * steps.
 */
function independent(steps: readonly NumberedStep[]): (readonly NumberedStep[])[] {
  const isPlain = ({ stage, sql }: NumberedStep): boolean =>
    stage === 'expand' && sql.every((text) => ABOUT_TABLES.test(text))
  if (!steps.every(isPlain)) return [steps]
  let groups: NumberedStep[][] = []
  for (const step of steps) {
    const text = [...step.sql, ...step.tables.map(({ name }) => name)].join().toLowerCase()
    const isNeeded = (group: readonly NumberedStep[]): boolean =>
      group.some(({ tables }) => tables.some(({ name }) => text.includes(name.toLowerCase())))
    const needed = groups.filter(isNeeded).flat()
    groups = [...groups.filter((group) => !isNeeded(group)), [...needed.toSorted((a, b) => a.number - b.number), step]]
  }
  return groups
}

/** Runs the steps in a transaction that is rolled back. If it must stop early, returns a message that says where and why. */
async function trial({ db, clock }: SchemaContext, role: string, steps: readonly NumberedStep[]): Promise<string[]> {
  if (steps.length === 0) return []
  const shapes = await readShapes(db)
  const large = new Set<NumberedStep>()
  for (const step of steps.filter(({ transactional }) => !transactional))
    if ((await bytesOf(db, step.tables, 'pg_relation_size')) > TRIAL_BYTES_MAX) large.add(step)
  const untried = (step: NumberedStep, why: string): string[] => [`not tried from ${step.source} on: ${why}`]
  let step = steps[0]
  await db.query(`begin; set local lock_timeout = '${LOCK_TIMEOUT}'; set local statement_timeout = ${TRIAL_MS}`)
  try {
    const endMs = clock.nowMs() + TRIAL_MS
    for (const [index, each] of steps.entries()) {
      step = each
      if (large.has(each) || (index > 0 && clock.nowMs() > endMs))
        return untried(each, 'it would delay the application')
      const sql = each.transactional
        ? each.sql
        : each.sql.map((text) => text.replace(/\bindex\s+concurrently\b/i, 'index'))
      await at(each.source, async () => {
        await runAs(db, role, sql)
        if (each.stage === steps[index + 1]?.stage) return
        await db.query('set local statement_timeout = 0')
        const moment = each.stage === 'expand' ? 'expand' : 'frozen'
        assertHarmless(shapes, await readShapes(db), moment)
        await db.query(`set local statement_timeout = ${TRIAL_MS}`)
      })
    }
    return []
  } catch (error) {
    if (step !== undefined && isLockFailure(error)) return untried(step, 'another transaction holds a lock')
    if (step !== undefined && error instanceof Error && INCONCLUSIVE.has(String(codeOf(error.cause))))
      return untried(step, 'it is not quick, or needs a commit first')
    throw error
  } finally {
    await db.query('rollback').catch(() => {})
  }
}
