import { MeridianError } from '@meridian/topology'
import { formatAddress } from '../../db/address.ts'
import type { DatabaseAddress } from '../../db/address.ts'
import { connect, value } from '../../db/connection.ts'
import type { ConnectOptions, Database } from '../../db/connection.ts'
import type { Tables } from '../../db/tables-file.ts'
import { isSame, readRelations } from '../catalog.ts'
import type { Finding, OnProgress } from '../check/finding.ts'
import { hasDatabase } from './database.ts'
import { COPY_LOCK } from './dump.ts'

// The input of `meridian postgres adopt`, and its connections. The command prepares one database in each region for
// Meridian. These are the members, and the source is the member whose schema the others get. Each is reached with two
// roles: that of an administrator, and that of the agent, the process that will manage the database.

/** The fields in which an administrator's address differs from the agent's. */
type Login = Pick<DatabaseAddress, 'user'> & Partial<DatabaseAddress>

/** What `adopt` works on. It records nothing: each run finds out what is left to do. */
export interface Adoption {
  /** The tables file, which says how each table is distributed. */
  readonly tables: Tables
  /** The database of each region, with the agent's role. */
  readonly addresses: readonly DatabaseAddress[]
  /** Who creates roles and databases, and runs the fixes that the agent may not. Default: the agent's role. */
  readonly admin?: Login | undefined
  /**
   * The entries of `addresses` that Meridian manages already, as when a further region joins. Each maps to its own
   * administrator, if one is known. The first is the source. The login `admin` is not sent to them, and Meridian is not
   * installed in them again.
   */
  readonly serving?: ReadonlyMap<DatabaseAddress, Login | undefined>
  /** By role name, the passwords or SCRAM secrets for the copies of roles whose password cannot be read in the source. */
  readonly secrets?: ReadonlyMap<string, string>
  /**
   * Roles that are not copied from the source. They belong to the agents of other groups of databases (node pools), and each is
   * created when its own database joins.
   */
  readonly foreignRoles?: readonly string[]
  /** The databases are throwaway copies, so the fixes that need a person's decision run too. */
  readonly isScratch?: boolean
  /** The user has confirmed that all physical standbys have restarted with the settings that their primaries will get. */
  readonly areStandbysReady?: boolean
  /** Whether to test logical replication between the databases before installing. */
  readonly triesStreams: boolean
  readonly connecting?: ConnectOptions
  /** How long `adopt` tries to lock one table. */
  readonly lockTimeoutMs?: number
  readonly onProgress?: OnProgress
  readonly signal: AbortSignal
}

/**
 * A problem that `meridian postgres check` has found, and that `adopt` cannot fix. If its fix needs a restart of the server,
 * the advised settings that need one too are also obstacles, so that one restart is enough.
 */
export type Obstacle = Finding & { readonly database: string }

/** The database of one region, as it is now. */
export interface Member {
  readonly name: string
  readonly agent: DatabaseAddress
  readonly admin: DatabaseAddress
  /** The administrator's connection. While the database is missing, it goes to the database `postgres`. */
  readonly db: Database
  /** `missing`: the database does not exist. `empty`: it has none of the tables file's tenant tables. `filled`: it has some. */
  readonly state: 'missing' | 'empty' | 'filled'
  /** Whether `db` may run the fixes that need a superuser. */
  readonly isAdministered: boolean
}

/** Connections that end together, or when the command is interrupted. */
export class Connections implements Disposable {
  readonly #adoption: Adoption
  readonly #open = new DisposableStack()

  constructor(adoption: Adoption) {
    const interrupt = (): void => this.#open.dispose()
    this.#adoption = adoption
    adoption.signal.addEventListener('abort', interrupt)
    this.#open.defer(() => adoption.signal.removeEventListener('abort', interrupt))
  }

  async to(address: DatabaseAddress): Promise<Database> {
    const { connecting, signal } = this.#adoption
    // The server checks each second that the client is still there, so an interrupted command leaves no statement running.
    const db = await connect(address, { ...connecting, clientCheckMs: 1_000 })
    const close = (): void => void db.end().catch(() => {})
    if (signal.aborted) close()
    signal.throwIfAborted()
    this.#open.defer(close)
    return db
  }

  [Symbol.dispose](): void {
    this.#open.dispose()
  }
}

/**
 * Connects to each database, and finds out its state. It waits for any restore that an earlier run has left running.
 *
 * @throws MeridianError INVALID_ARGUMENT if a database is named twice, or none has the tables
 */
export async function findMembers(adoption: Adoption, connections: Connections): Promise<Member[]> {
  const members: Member[] = []
  for (const agent of adoption.addresses) {
    const login = adoption.serving?.has(agent) === true ? adoption.serving.get(agent) : adoption.admin
    const [name, admin] = [formatAddress(agent), { ...agent, ...login }]
    if (members.some((each) => each.name === name))
      throw new MeridianError('INVALID_ARGUMENT', `${name} is named twice`)
    const { db, state } = await reach(admin, adoption.tables, connections)
    const isSuperuser = (await value(db, `select current_setting('is_superuser')::boolean`)) === true
    members.push({ name, agent, admin, db, state, isAdministered: isSuperuser || login !== undefined })
  }
  if (members.some(({ state }) => state === 'filled')) return members
  throw new MeridianError('INVALID_ARGUMENT', 'none of these databases has the tables of the file. Name yours first')
}

/** Connects to a database, or to the database `postgres` of its server if it does not exist yet. */
async function reach(
  admin: DatabaseAddress,
  { tables }: Tables,
  connections: Connections,
): Promise<Pick<Member, 'db' | 'state'>> {
  let db: Database
  try {
    db = await connections.to(admin)
  } catch (error) {
    const server = await connections.to({ ...admin, database: 'postgres' }).catch(() => undefined)
    if (server === undefined || (await hasDatabase(server, admin.database))) throw error
    return { db: server, state: 'missing' }
  }
  // A restore of the source's dump holds this advisory lock, and its psql can outlive a killed `adopt`. So wait for it.
  await db.query(`select ${COPY_LOCK}`)
  const isFilled = (await readRelations(db)).some((relation) => tables.some((table) => isSame(table, relation)))
  return { db, state: isFilled ? 'filled' : 'empty' }
}
