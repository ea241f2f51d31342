import type { NodeIdentity } from '@meridian/agent'
import type { Clock } from '@meridian/loop'
import { isMeridianError, MeridianError, nodeEpoch } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { DatabaseAddress } from '../db/address.ts'
import { rows, value } from '../db/connection.ts'
import type { ConnectOptions } from '../db/connection.ts'
import { Connections, connectUntil, shared } from '../db/connections.ts'
import { REPAIR_SEQUENCES } from '../stored/agent-sql.ts'
import { durably } from '../stored/durably.ts'
import { AGENT_LOCK } from '../stored/fence/locks.ts'
import { assertNotTooOld, readInstallation } from '../stored/installation.ts'
import { MIXED_CHANNEL } from '../stored/mixed/protocol.ts'
import { digestOf } from '../stored/names.ts'
import { observeOwn, observeOwnAgain } from '../stored/observe.ts'
import { resumePauseSql } from '../stored/pause.ts'
import { OWN_MARK } from '../stored/sql/mark-sql.ts'
import { COPIES_CHANNEL } from '../stored/sql/receiver-sql.ts'
import type { DatabaseState } from '../stored/state.ts'
import { PING_EVERY_MS, takeAgentLock, WAITING } from './agent-lock.ts'
import { recordBoot } from './proof/boots.ts'
import type { Sighting } from './proof/sighting.ts'

const APPLICATION = 'meridian agent'
const ANSWER_MS_MAX = 5_000
/** How long a pause of writes that an earlier agent has begun goes on after this agent's start. */
const RESUMED_PAUSE_MS = 5_000
/** An agent that is paused or cut off loses its lock after this time, even if no other agent waits for it. */
const SILENCE_MAX = '15s'

/** The `reason` among the details of an error: no server of the address accepts connections as a primary. */
export const DATABASE_DOWN = 'database-down'

const databaseDown = (message: string): MeridianError =>
  new MeridianError('UNAVAILABLE', message, { details: { reason: DATABASE_DOWN } })

/** The row of `meridian.agent`, with the control connection's process ID and the text from which `boot` is computed. */
type Stored = Readonly<Record<'node' | 'node_epoch' | 'attempt' | 'boot', string>> & { readonly pid: number }

/**
 * The connections of an agent, the Meridian process that manages a database, for as long as it is the only agent of that primary.
 * `PostgresAgent` opens a session when it starts, and a new one whenever the last has ended.
 *
 * A control connection holds an advisory lock. The session ends with that connection, and no other connection outlives it, so two
 * agents never change the database at once.
 */
export class Session {
  /** The pool for short, urgent work, such as lease renewals and heartbeats. */
  readonly connections: Connections
  /**
   * A separate pool for replication steps, so that lease renewals and heartbeats go on when the server is out of
   * connections.
   */
  readonly forSteps: Connections
  /**
   * Reads the database's replication state. `isRoutine` says that the fence (the list of ranges that it may write) has probably
   * not changed, which only affects the cost.
   */
  readonly observe: (isRoutine?: boolean) => Promise<DatabaseState>
  /** The state that `observe` has read last. */
  state: DatabaseState
  /** The number (node epoch) of the agent's last registration with its region, and the id of an unfinished attempt to register. */
  identity: NodeIdentity
  /** Identifies this run of the server: a digest of its start time and the file path of `meridian.agent`. A restore changes it. */
  readonly boot: string
  /** Opens a connection for one long task. It is closed when the signal aborts. */
  readonly connect: (signal: AbortSignal, options?: ConnectOptions) => Promise<Client>
  /** Opens a connection for the commands of the replication protocol. It is closed when the signal aborts. */
  readonly connectForReplication: (signal: AbortSignal) => Promise<Client>
  readonly #control: Client

  private constructor(
    control: Client,
    open: (signal?: AbortSignal, options?: ConnectOptions) => Promise<Client>,
    state: DatabaseState,
    stored: Stored,
  ) {
    this.#control = control
    this.connect = open
    this.connectForReplication = (signal) => open(signal, { replication: true })
    this.connections = new Connections(open)
    this.forSteps = new Connections(open)
    this.state = state
    this.identity = { nodeEpoch: nodeEpoch(BigInt(stored.node_epoch)), attempt: stored.attempt }
    this.boot = digestOf(stored.boot)
    // The state is always read on the same connection, which then fetches only what has changed.
    const reader = new Connections(open)
    // `observeOwnAgain` is the cheaper read for a fence that has not changed. `shared` lets the callers that arrive during one
    // read share the next.
    let expectsChange = true
    const read = shared(async () => {
      const work = expectsChange ? observeOwn : observeOwnAgain
      expectsChange = false
      return (this.state = await reader.use(work))
    })
    this.observe = (isRoutine = false) => {
      expectsChange ||= !isRoutine
      return read()
    }
  }

  /**
   * Waits for the lock, terminates the backends of earlier agents, checks that the database belongs to `node`, and
   * prepares it.
   *
   * @param signal closes all connections of the session
   * @param onWait is called repeatedly while another agent holds the lock
   * @param admit may refuse the database, before anything is locked or changed
   * @param sighting what this agent has seen of the database in its previous session
   * @throws MeridianError UNAVAILABLE, FORBIDDEN, CONFIG_INVALID
   */
  static async open(
    address: DatabaseAddress,
    node: NodeId,
    signal: AbortSignal,
    onWait = (): void => {},
    admit?: (db: Client) => Promise<void>,
    sighting?: Sighting,
  ): Promise<Session> {
    const options = { applicationName: APPLICATION, connectTimeoutMs: ANSWER_MS_MAX }
    // The connection has the name `WAITING` until it holds the lock, so that the active agent's cleanup below does not terminate
    // it.
    const control = await connectUntil(
      address,
      { ...options, applicationName: WAITING, statementTimeoutMs: ANSWER_MS_MAX },
      signal,
    ).catch((error: unknown) => {
      const hasNoAnswer =
        !signal.aborted && isMeridianError(error, 'UNAVAILABLE') && error.details['reason'] === undefined
      throw hasNoAnswer ? databaseDown(error.message) : error
    })
    if (await value<boolean>(control, 'select pg_is_in_recovery()'))
      throw databaseDown('the database is a standby. Name all members of its cluster in the URL')
    // This comes before the lock, by which `install` recognizes an old agent.
    await assertNotTooOld(control)
    await admit?.(control)
    await control.query(`set idle_session_timeout = '${SILENCE_MAX}'`)
    await takeAgentLock(control, onWait)
    await control.query(`set application_name = '${APPLICATION}'`)
    // This fails unless Meridian's SQL is installed in the database.
    await readInstallation(control)
    // Statements of an earlier agent may still run, and hold locks.
    const earlier = `select count(pg_terminate_backend(pid))::int from pg_stat_activity
      where application_name = $1 and datname = current_database() and pid <> pg_backend_pid()`
    while ((await value(control, earlier, [APPLICATION])) !== 0) await control.query('select pg_sleep(0.01)')
    const [stored] = await rows<Stored>(
      control,
      `update meridian.agent set node = coalesce(node, $1) returning node, node_epoch, attempt, pg_backend_pid() as pid,
         extract(epoch from pg_postmaster_start_time()) || pg_relation_filepath('meridian.agent') as boot`,
      [node],
    )
    if (stored?.node !== node)
      throw new MeridianError('CONFIG_INVALID', `this database belongs to the agent ${stored?.node}, not to ${node}`)
    // Meridian keeps the right to write in unlogged sequences, which a promotion can leave unreadable. This recreates such ones.
    await control.query(REPAIR_SEQUENCES)
    // Create the heartbeat row (mark), and record this start of the server.
    await control.query(OWN_MARK)
    await recordBoot(control, sighting)
    // These are the channels of `onNews` and `onMixedRequest`.
    await control.query(`listen ${COPIES_CHANNEL}; listen ${MIXED_CHANNEL}`)
    // If a schema change had paused writes, extend the pause: the other databases may have committed that change meanwhile.
    await control.query(resumePauseSql(RESUMED_PAUSE_MS))
    const open = async (until?: AbortSignal, more?: ConnectOptions): Promise<Client> => {
      const client = await connectUntil(
        address,
        { ...options, ...more },
        until ? AbortSignal.any([signal, until]) : signal,
      )
      // Each new connection checks that the control connection still holds the lock, in the server that it has reached. The
      // values are inlined, because a replication connection takes no query with parameters.
      const holds = `select true from pg_locks
        where locktype = 'advisory' and classid = ${AGENT_LOCK} and pid = ${stored.pid} and granted`
      if (await value(client, holds)) return client
      await client.end()
      throw new MeridianError('UNAVAILABLE', 'the agent has lost its lock in the database')
    }
    return new Session(control, open, await observeOwn(control), stored)
  }

  /** `host:port` of the member that is the primary. */
  get primary(): string {
    const { host, port } = this.#control
    return `${host.includes(':') ? `[${host}]` : host}:${port}`
  }

  /** Calls `listener` whenever an apply worker has changed the replication state of a range in `meridian.copy`. */
  onNews(listener: () => void): void {
    this.#control.on('notification', ({ channel }) => channel === COPIES_CHANNEL && listener())
  }

  /**
   * Calls `listener` whenever a transaction that writes both a tenant and global rows has begun to wait for the home, the
   * database that must prepare its global rows. The listener gets the id of the request, or any text that a session has sent on
   * the channel.
   */
  onMixedRequest(listener: (id: string) => void): void {
    this.#control.on('notification', ({ channel, payload = '' }) => channel === MIXED_CHANNEL && listener(payload))
  }

  /** Rejects when the database stops answering. */
  async watch(clock: Clock, signal: AbortSignal): Promise<void> {
    for (;;) {
      await clock.sleep(PING_EVERY_MS, signal)
      await this.#control.query('select')
    }
  }

  async storeIdentity(identity: NodeIdentity): Promise<void> {
    const values = [identity.nodeEpoch, identity.attempt]
    await this.connections.use((db) =>
      durably(db, () => db.query('update meridian.agent set node_epoch = $1, attempt = $2', values)),
    )
    this.identity = identity
  }

  /** Checks that the database accepts a write. */
  async probe(): Promise<void> {
    await this.connections.use((db) => db.query('update meridian.agent set probed_at = now()'))
  }
}
