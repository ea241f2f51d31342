// `meridian restore-point create`, `list` and `show`. A restore point is a recovery target for each database of a keyspace (the
// same tenants in all regions), at which the databases agree. Writes pause briefly while it is made. The points are stored in
// the databases themselves. An `Archiver` tells how far a database has archived its WAL.
import { unlessAborted } from '@meridian/loop'
import { formatAddress, readInstallation, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { createPoint, planPoint, readArchiver, readPoints } from '@meridian/postgres/restore-points'
import type { Archiver, RestorePoint } from '@meridian/postgres/restore-points'
import { EXIT_CODES } from '@meridian/protocol'
import { formatMs, MeridianError, messageOf } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { explained, findKeyspaceDatabases } from '../postgres/databases.ts'
import { listLines, pointLines, shownPoint } from './print.ts'

export interface PointOptions {
  /** The URLs of the databases. Without them, they come from a `meridian.yaml` on this machine, or from the one in `config`. */
  readonly database?: readonly string[]
  readonly config?: string
  /** The longest time for which writes may pause, ms. */
  readonly pause?: number
  readonly dryRun?: boolean
}

export async function runCreate(
  context: CommandContext,
  keyspace: KeyspaceName,
  name: string,
  options: PointOptions,
): Promise<void> {
  const { terminal, clock, signal } = context
  const addresses = await addressesOf(context, keyspace, options)
  const note = (text: string): void => terminal.note(printable(text))
  const order = { keyspace, name, addresses, pauseMs: options.pause, clock, signal, note }
  if (options.dryRun) {
    const { databases, pauseMsMax } = await planPoint(order).catch(rethrow)
    terminal.show(
      () => ({ keyspace, name, dryRun: true, databases, pauseMsMax }),
      () => [
        printable(
          `Would pause all writes in ${databases.join(', ')} for up to ${formatMs(pauseMsMax)}. All databases are ready.`,
        ),
      ],
    )
    return terminal.note(DRY_RUN_NOTE)
  }
  const created = await createPoint(order).catch(rethrow)
  // Read the point back, with the state of WAL archiving. Its recovery targets are valid, so they are printed even if that
  // fails.
  const found = await readAll(context, keyspace, addresses).catch(() => undefined)
  const point = shownPoint(created, found?.archivers ?? [])
  terminal.show(
    () => point,
    () => pointLines(point),
  )
  // The exit code `findings` means that the command has worked, with a negative result: here, that no database shows the point.
  if (!found?.points.some((each) => each.name === name)) context.exitWith(EXIT_CODES.findings)
}

export async function runList(context: CommandContext, keyspace: KeyspaceName, options: PointOptions): Promise<void> {
  const { terminal } = context
  const { unread, ...found } = await readAll(context, keyspace, await addressesOf(context, keyspace, options))
  const points = found.points.map((point) => shownPoint(point, found.archivers))
  terminal.show(
    () => ({ keyspace, points, unread }),
    () =>
      points.length > 0 ? listLines(points, terminal.layout) : ['The databases that answered have no restore points.'],
  )
  if (unread.length > 0) context.exitWith(EXIT_CODES.findings)
}

export async function runShow(
  context: CommandContext,
  keyspace: KeyspaceName,
  name: string,
  options: PointOptions,
): Promise<void> {
  const { points, archivers, unread } = await readAll(context, keyspace, await addressesOf(context, keyspace, options))
  // If several points have this name, show the newest.
  const stored = points.findLast((each) => each.name === name)
  if (stored === undefined)
    throw new MeridianError(
      unread.length > 0 ? 'UNAVAILABLE' : 'INVALID_ARGUMENT',
      `no database that answered has the restore point ${name}. See: meridian restore-point list ${keyspace}`,
    )
  const point = shownPoint(stored, archivers)
  context.terminal.show(
    () => point,
    () => pointLines(point),
  )
  // `archived` means that every database has archived its WAL up to its recovery target. Otherwise a restore may not reach it.
  if (point.state !== 'archived') context.exitWith(EXIT_CODES.findings)
}

/** Throws an error of PostgreSQL or of the connection as a MeridianError, so that it is not reported as a bug of this program. */
function rethrow(error: unknown): never {
  throw explained(error)
}

async function addressesOf(
  context: CommandContext,
  keyspace: KeyspaceName,
  options: PointOptions,
): Promise<DatabaseAddress[]> {
  const found = await findKeyspaceDatabases(context, keyspace, options)
  return found.map(({ address }) => address)
}

interface Found {
  /** The oldest comes first. */
  readonly points: readonly RestorePoint[]
  readonly archivers: readonly Archiver[]
  /** The databases that could not be read. */
  readonly unread: readonly { readonly address: string; readonly reason: string }[]
}

/** Reads the databases that answer, and names the others. @throws if none answers */
async function readAll(
  { terminal, signal, options }: CommandContext,
  keyspace: KeyspaceName,
  addresses: readonly DatabaseAddress[],
): Promise<Found> {
  const points = new Map<string, RestorePoint>()
  const archivers: Archiver[] = []
  const failures: { address: string; error: unknown }[] = []
  const read = async (db: Database): Promise<void> => {
    const served = (await readInstallation(db)).keyspace
    if (served !== keyspace)
      throw new MeridianError('INVALID_ARGUMENT', `the database serves the keyspace ${served}, not ${keyspace}`)
    // Several databases store the same point, so the map removes the duplicates.
    for (const point of await readPoints(db)) points.set(`${point.name} ${point.createdAt}`, point)
    const archiver = await readArchiver(db)
    if (archiver !== undefined) archivers.push(archiver)
  }
  const limits = { connectTimeoutMs: options.timeoutMs, statementTimeoutMs: options.timeoutMs }
  const reading = addresses.map((address) =>
    withDatabase(address, read, limits).catch((error: unknown) =>
      failures.push({ address: formatAddress(address), error }),
    ),
  )
  await unlessAborted(Promise.all(reading), signal)
  if (failures.length === addresses.length && points.size === 0) rethrow(failures[0]?.error)
  const unread = failures.map(({ address, error }) => ({ address, reason: messageOf(error) }))
  for (const { address, reason } of unread) terminal.note(printable(`${address} was not read: ${reason}`))
  return { points: [...points.values()].toSorted((a, b) => a.createdAt.localeCompare(b.createdAt)), archivers, unread }
}
