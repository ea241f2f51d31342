import { withTimeLimit } from '@meridian/loop'
import { formatMs, MeridianError, messageOf } from '@meridian/topology'
import { value } from '../db/connection.ts'
import { overlapping } from '../db/key-sets.ts'
import { Databases } from '../schema/run/login/databases.ts'
import type { DatabasesOptions } from '../schema/run/login/databases.ts'
import { LOGIN_LOCKS, pauseRecord, undoRecord } from '../schema/run/record.ts'
import { newId } from '../stored/names.ts'
import { awaitOldWriters, quiesce } from './quiesce.ts'
import { readPoints, storePoint } from './store.ts'
import type { RestorePoint } from './store.ts'
import { HAS_ROLLOUT, readTarget } from './target.ts'
import type { RecoveryTarget } from './target.ts'

// Implements `meridian restore-point create`. A restore point is a target for point-in-time recovery in each database of a
// keyspace (one application's tenants, with a database in each region), at which the databases agree with each other. Without it,
// eu-west could be restored with a membership whose user is missing in the database that writes the users, restored to a moment
// earlier.
//
// 1. Proxies hold new transactions back, and running ones finish.
// 2. The agents, which manage one database each, stop all writes, and each database receives the last rows of the others.
// 3. Each database reads its target, and proves that the pause still holds. Then writes resume.
//
// To pause writes, the command records a migration that changes nothing, as a row of `meridian.migration` in each database. So,
// as for any migration, the agents end the pause when it exceeds its limit, or when this process disconnects after an error or
// a kill.

/**
 * The pause begins this long after a full second of the clock. The target's time is a full second, so the pause must last until
 * the next one has passed. With a fixed start it lasts about one or two seconds, and wastes little time waiting for that.
 */
const BEGIN_AT_MS = 400

export interface PointOptions extends DatabasesOptions {
  readonly name: string
  readonly signal: AbortSignal
}

/** Checks that a point could be created, without pausing writes. */
export const planPoint = (options: PointOptions): Promise<{ databases: string[]; pauseMsMax: number }> =>
  whenReady(options, ({ members, pauseMs }) =>
    Promise.resolve({ databases: members.map(({ node }) => node).toSorted(), pauseMsMax: pauseMs }),
  )

/** @throws MeridianError UNAVAILABLE unless every target provably lies inside the pause; REGION_BUSY during a schema change */
export const createPoint = (options: PointOptions): Promise<RestorePoint> =>
  whenReady(options, async (databases) => {
    const { name, keyspace, clock, signal, note } = options
    const id = `restore-point-${newId()}`
    await clock.sleep((1_000 + BEGIN_AT_MS - (Date.now() % 1_000)) % 1_000, signal)
    const [createdAt, begunMs] = [new Date().toISOString(), clock.nowMs()]
    const targets = await targetsInPause(databases, id, signal).catch(refuse)
    // Marking the empty migration as undone ends the pause.
    await databases.each((db) => undoRecord(db, id)).catch(refuse)
    const point = { keyspace, name, createdAt, pausedMs: Math.round(clock.nowMs() - begunMs), targets }
    await databases.each((db, { node }) =>
      storePoint(db, point).catch((error: unknown) => note(`${node} has not stored the point: ${messageOf(error)}`)),
    )
    return point
  })

function refuse(cause: unknown): never {
  const advice = 'Writes go on. Try again; if that fails too, see meridian status, or raise --pause'
  throw new MeridianError('UNAVAILABLE', `no restore point was created: ${messageOf(cause)}. ${advice}`, { cause })
}

/** Connects to all databases, locks schema changes out, checks that a pause can succeed, and then runs `work`. */
async function whenReady<T>(options: PointOptions, work: (databases: Databases) => Promise<T>): Promise<T> {
  const { name, keyspace, signal } = options
  using databases = await Databases.open(options)
  const disconnect = (): void => databases[Symbol.dispose]()
  signal.throwIfAborted()
  signal.addEventListener('abort', disconnect)
  try {
    await databases.each(async (db) => {
      if ((await readPoints(db)).some((point) => point.name === name))
        throw new MeridianError('INVALID_ARGUMENT', `the restore point ${name} exists. Choose another name`)
      // The value is whether a schema change is under way. The advisory lock makes later ones wait until this command
      // disconnects.
      if (await value<boolean>(db, `select ${HAS_ROLLOUT}, pg_advisory_lock(${LOGIN_LOCKS.changes})`))
        throw new MeridianError(
          'REGION_BUSY',
          `a schema change must end first. See: meridian schema status ${keyspace}`,
        )
    })
    // A transaction that somebody has left open must fail the command before it makes other writers wait.
    await awaitOldWriters(databases).catch(refuse)
    // Wait until all databases accept writes and replication is current, so that the pause is short.
    await databases.awaitReady()
    assertAgreement(databases)
    return await work(databases)
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    signal.removeEventListener('abort', disconnect)
  }
}

/**
 * Refuses if the databases differ in their schema's progress (`level`), or if two of them own the same tenants. A database's
 * `copies` are its ranges of tenants, and it owns those in the state `leading`.
 */
function assertAgreement({ members }: Databases): void {
  if (new Set(members.map(({ state }) => state.schema.level)).size > 1)
    refuse('the databases have different versions of the schema')
  const owned = members.map(({ state }) => state.copies.filter((copy) => copy.state === 'leading'))
  for (const copy of owned.flat())
    if (owned.filter((copies) => overlapping(copies, copy).length > 0).length > 1)
      refuse(`shard ${copy.shard} is changing its owner`)
}

/** Does steps 1 to 3 within the limit of the pause, but does not end the pause. `awaited` is the reason that a timeout reports. */
function targetsInPause(databases: Databases, id: string, interrupted: AbortSignal): Promise<RecoveryTarget[]> {
  const { clock, pauseMs, members } = databases
  const endMs = clock.nowMs() + pauseMs
  const before = new Map(members.map(({ node, state }) => [node, state]))
  let awaited = 'a transaction is still open, or a database does not answer'
  const pause = async (signal: AbortSignal): Promise<RecoveryTarget[]> => {
    try {
      // `quiesce` is step 1. `pauseRecord` then makes the agents stop all writes, for the rest of the time limit.
      await quiesce(databases, id, signal, (writer) => (awaited = writer))
      awaited = 'a database does not answer'
      await Promise.all([
        databases.each((db) => pauseRecord(db, id, endMs - clock.nowMs()), signal),
        // A barrier is the heartbeat row after a database's last write. Once all have arrived, no row is on its way.
        databases.awaitBarriers(signal, (why) => (awaited = why)),
      ])
      awaited = 'a database has not returned its target'
      const targets = await databases.each(
        (db, member) => readTarget(db, member, before.get(member.node) ?? member.state),
        signal,
      )
      return targets.toSorted((a, b) => a.database.localeCompare(b.database))
    } catch (error) {
      throw signal.aborted ? new Error(`after ${formatMs(pauseMs)}, ${awaited}`) : error
    }
  }
  return withTimeLimit(clock, pauseMs, pause, interrupted)
}
