import { MeridianError } from '@meridian/topology'
import type { KeyRange, NodeId, SchemaVersion } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { holds, minus, union, within } from '../db/key-sets.ts'
import { endPrepared, parseGid } from '../mixed/prepared.ts'
import type { Decision } from '../mixed/two-phase.ts'
import { livingRoles, mergeRoles } from '../roles/record.ts'
import type { WantedRoles } from '../roles/record.ts'
import { REPAIR_SEQUENCES } from '../stored/agent-sql.ts'
import { durably } from '../stored/durably.ts'
import { readFenceRows, removeShards } from '../stored/fence/fence.ts'
import { END_FORCED } from '../stored/fence/forced.ts'
import { AGENT_LOCK } from '../stored/fence/locks.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import { newId } from '../stored/names.ts'
import { observe } from '../stored/observe.ts'
import { END_PAUSE } from '../stored/pause.ts'
import { stopSubscription } from '../stored/remove-streams.ts'
import { BOOT_ID_SQL } from '../stored/sql/proof-sql.ts'
import type { DatabaseState } from '../stored/state.ts'
import { rejoin, unrecordedRestore } from '../streams/proof/boots.ts'
import { chosenCopies, newestCopies, outdatedCopies } from '../streams/restore/newest-copies.ts'
import type { Source } from '../streams/restore/newest-copies.ts'
import { changeCopies } from '../streams/steps/copies.ts'
import { unpublish } from '../streams/steps/publications.ts'
import { unsubscribe } from '../streams/steps/streams.ts'

// The database work of `meridian postgres rejoin --all`, which an operator runs after restoring all databases of a keyspace (one
// application's tenants) from backups. The backups may end at different times. So for each key (tenant), the command keeps the
// newest copy of its rows, gives the other copies up (`void`), and removes the old subscriptions.
//
// The command calls `RestoredDatabases` in this order: `read`, `lock`, `endPreparedTransactions`, `keepNewest` and `release`.
// Each database's agent, the process that manages it, waits until `release` (see `await-rejoin.ts`). So a command that is run
// again after an interruption finds the same rows, and chooses the same copies.
//
// A copy is a database's record of its rows of a key range, and its position says how many of the owner's writes those rows have.
// The home is the database that writes the global rows, which belong to no tenant. A stream is a subscription with its slot.

interface Member {
  readonly node: NodeId
  readonly db: Database
  readonly state: DatabaseState
  /** No agent has used the database since its restore. */
  readonly isWaiting: boolean
  /** An earlier run has finished its changes in this database, since the last start of the server. */
  readonly hasChosenCopies: boolean
}

const PREPARED = `select gid from pg_prepared_xacts where database = current_database() and starts_with(gid, '${GID_PREFIX}')`

function refuse(message: string): never {
  throw new MeridianError('CONFIG_INVALID', message)
}

async function readMember(name: string, db: Database): Promise<Member> {
  // The backup may name a synchronous standby, which cannot connect yet. `REPAIR_SEQUENCES` recreates Meridian's unlogged
  // sequences if the recovery has left them unreadable.
  await db.query(`set synchronous_commit = local; ${REPAIR_SEQUENCES}`)
  const state = await observe(db)
  return {
    node: state.node ?? refuse(`${name} has never had an agent. Restore a later backup of it`),
    db,
    state,
    isWaiting: (await unrecordedRestore(db)) !== undefined,
    // `release` stores the id of the server's present start (its boot) in `prepared_in`.
    hasChosenCopies: (await value(db, `select prepared_in = ${BOOT_ID_SQL} from meridian.restore`)) === true,
  }
}

function assertSameSchema(members: readonly Member[]): void {
  // Equal schemas have the same digests of their migrations and columns, and the same number of changes that paused all writes.
  const forms = new Set(
    members.map(({ state: { schema, columns } }) => [schema.digest, schema.freezes, columns].join()),
  )
  // The level is twice the schema version, and one less while that version is half applied.
  if (forms.size === 1 && members.every(({ state }) => state.schema.level % 2 === 0)) return
  const versions = members.map(({ node, state }) => `${node} has version ${state.schema.version}`).join(', ')
  refuse(
    `the databases have different tables, or were in the middle of a migration (${versions}). ` +
      'Restore all of them to a time before that migration, or after it',
  )
}

/** All databases of a keyspace, after they were restored. */
export class RestoredDatabases {
  readonly keyspace: string
  readonly schema: SchemaVersion
  /** An earlier run has chosen the copies, and may have let agents begin. */
  readonly hasChosenCopies: boolean
  readonly #members: readonly Member[]
  /** The members that this command changes: all but those that a running agent already uses, which have no valid rows. */
  readonly #restored: readonly Member[]
  readonly #newest: readonly Source[]

  private constructor(members: readonly Member[]) {
    const { keyspace, schema } = members[0]?.state ?? refuse('name the databases')
    this.keyspace = keyspace
    this.schema = { version: schema.version, digest: schema.digest }
    this.#members = members
    this.#restored = members.filter(({ isWaiting, hasChosenCopies }) => isWaiting || hasChosenCopies)
    this.#newest = newestCopies(new Map(members.map(({ node, state }) => [node, state])))
    this.hasChosenCopies = this.#restored.length > 0 && this.#restored.every(({ hasChosenCopies }) => hasChosenCopies)
  }

  /** @throws MeridianError CONFIG_INVALID if a database was not restored, or has another schema */
  static async read(databases: ReadonlyMap<string, Database>): Promise<RestoredDatabases> {
    const members = await Promise.all([...databases].map(([name, db]) => readMember(name, db)))
    const found = new RestoredDatabases(members)
    if (members.some(({ state }) => state.keyspace !== found.keyspace)) refuse('name the databases of one keyspace')
    if (found.hasChosenCopies) return found
    const used = members.filter(({ isWaiting, state }) => !isWaiting && state.copies.some((it) => it.state !== 'void'))
    if (used.length > 0)
      refuse(
        `${used.map(({ node }) => node).join(', ')}: not restored, or already in use again. Stop all databases before you ` +
          'start the first restored one, and restore them without replication slots. If only one was restored, leave out --all',
      )
    assertSameSchema(members)
    return found
  }

  get nodes(): NodeId[] {
    return this.#members.map(({ node }) => node)
  }

  /** The newest copies of these keys, and the keys of which no database has a complete copy. */
  sourcesOf(keys: KeyRange): { sources: Source[]; missing: KeyRange[] } {
    return { sources: within(this.#newest, keys), missing: minus([keys], this.#newest) }
  }

  /** The login roles that Meridian copies from the home to all databases, as the backups have recorded them. */
  async logins(): Promise<string[]> {
    const records = await Promise.all(
      this.#members.map(
        async ({ db }) => (await value<WantedRoles>(db, `select document -> 'wanted' from meridian.role_record`)) ?? {},
      ),
    )
    // Each database records the roles that all should have (`wanted`). Merge these records, and leave out the dropped roles.
    const roles = [...livingRoles(mergeRoles(records)).values()]
    return roles.flatMap((role) => (role['login'] === 'true' ? (role['name'] ?? []) : [])).toSorted()
  }

  /** Keeps agents and a second command away until {@link release}, or until the connections end. */
  async lock(): Promise<void> {
    for (const { node, db, state } of this.#restored) {
      const isLocked = await value<boolean>(db, `select pg_try_advisory_lock(${AGENT_LOCK}, 0)`)
      // An agent holds this lock while it runs. One that ran since `read` has recorded the restore, or changed the copies'
      // `version`.
      if (!isLocked || !(await unrecordedRestore(db)) || (await observe(db)).version !== state.version)
        throw new MeridianError('UNAVAILABLE', `an agent or another command has begun to use ${node}. Run this again`)
    }
  }

  /**
   * Commits or rolls back the prepared halves of mixed transactions, and returns their number. Such a transaction writes a tenant
   * in one database, its origin, and prepares its global rows at the home. The origin has recorded the outcome.
   */
  async endPreparedTransactions(): Promise<number> {
    let count = 0
    for (const { db } of this.#restored) {
      for (const { gid } of await rows<{ gid: string }>(db, PREPARED)) {
        const { origin, request } = parseGid(gid)
        const asked = this.#members.find(({ node }) => node === origin)?.db
        // `decision_for` answers `commit` only if the origin's backup has the commit of its own half.
        const decision = asked && (await value<Decision>(asked, 'select meridian.decision_for($1, $2)', [request, gid]))
        await endPrepared(db, gid, decision ?? 'rollback')
        count += 1
      }
    }
    return count
  }

  /** Leaves one copy of each key, and removes the replication of the time of the backups. No row is deleted yet. */
  async keepNewest(): Promise<void> {
    // Sealing a chosen copy (recording that nothing changes it any more) alters its position, by which copies are ranked. So all
    // outdated copies are given up first, and a repeated run cannot prefer one of them.
    for (const { db, state } of this.#restored) {
      for (const { name } of state.streams) await stopSubscription(db, name)
      // `durably` runs a transaction that survives a crash, and a failover inside the region.
      await durably(db, () => changeCopies(db, (now) => outdatedCopies(now, this.#newest)))
    }
    for (const { db, state } of this.#restored) {
      // Clear what the backup has preserved: an emergency `force-open` (writes without a lease), a pause of writes, and the
      // positions of the owners on which earlier deletions of rows relied (`meridian.successor`). Then empty the fence, the list
      // of ranges that this database may write.
      await db.query(`${END_FORCED} ${END_PAUSE}; delete from meridian.successor`)
      const shards = (await readFenceRows(db)).map(({ shard }) => shard)
      if (shards.length > 0) await removeShards(db, shards)
      await durably(db, () => changeCopies(db, (now) => chosenCopies(now, this.#newest, newId())))
      for (const stream of state.streams) await unsubscribe(db, stream)
      // An old row filter would send new rows to a region that a residency rule has excluded since.
      for (const { name } of state.filters) await unpublish(db, name)
    }
  }

  /** Records that all changes are made, and lets the agents begin. */
  async release(): Promise<void> {
    for (const { db } of this.#restored)
      await durably(db, () => db.query(`update meridian.restore set prepared_in = ${BOOT_ID_SQL}`))
    // After each start, a database takes no writes until it is known not to have been restored. Its `standing` is then `resumed`.
    // `rejoin` ends that wait, and `true` accepts the loss of the writes after the backup.
    for (const { db, state } of this.#restored) if (state.standing !== 'resumed') await rejoin(db, true)
    for (const { db } of this.#restored) await db.query('select pg_advisory_unlock_all()')
  }

  /** Those of the ranges that no database has opened for writes. */
  async closedAmong<T extends KeyRange>(ranges: readonly T[]): Promise<T[]> {
    const open = await Promise.all(
      this.#members.map(async ({ db }) => (await readFenceRows(db)).filter(({ isOpen }) => isOpen)),
    )
    const keys = union(open.flat())
    return ranges.filter((range) => !holds(keys, range))
  }
}
