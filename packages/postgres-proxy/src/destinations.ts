import { systemClock } from '@meridian/loop'
import { keyOfTenant, tenantsIn } from '@meridian/postgres'
import type { KeyType } from '@meridian/postgres'
import type { NoRouteReason, Route } from '@meridian/router'
import { compareTokens, messageOf, token } from '@meridian/topology'
import type { Key, KeyspaceName, Token } from '@meridian/topology'
import { PauseListeners } from './pause-listeners.ts'
import type { Routes } from './routes.ts'
import { statement } from './server-connection.ts'
import type { ServerConnection, ServerLogin } from './server-connection.ts'
import { SqlError, SQLSTATE } from './wire/sql-error.ts'

/** Between two looks at a closed fence, ms. */
export const FENCE_EVERY_MS = 10
/** Far more than the shards of all keyspaces. What is forgotten is asked again. */
const FENCES_MAX = 100_000
const READ_FENCE = `select keyspace, key_type,
  meridian.open_token(pg_catalog.convert_from(pg_catalog.decode($1, 'hex'), 'UTF8')) from meridian.installation`
/** `meridian` or its table does not exist. */
const NOT_INSTALLED = ['3F000', '42P01']

const WHY: Readonly<Record<NoRouteReason, string>> = {
  'keyspace-unknown': 'the map has no range of this keyspace',
  vacant: 'its range is not open',
  'in-transition': 'its range changes its owner or its bounds',
  leaderless: 'its shard has no leader',
}

export interface ServedKeyspace {
  readonly name: KeyspaceName
  /** The name of its database, in every region. */
  readonly database: string
  readonly keyType: KeyType
}

export type Destination = Route & { readonly clientAddress: string }

/** Where the tenants of one keyspace are, and which fences were seen open. Shared by its sessions. */
export class Destinations implements Disposable {
  readonly keyspace: ServedKeyspace
  /** Rises whenever a destination or a fence may have changed. */
  version = 0
  readonly listeners = new PauseListeners((address) => this.#forget(address))
  readonly #routes: Routes
  readonly #unsubscribe: () => void
  readonly #waiting = new Set<() => void>()
  /** By `fenceId`. */
  readonly #opened = new Map<string, Token>()
  /** When the latest look that has no answer yet began. */
  readonly #askedAtMs = new Map<string, number>()
  #pauses = 0

  constructor(keyspace: ServedKeyspace, routes: Routes) {
    this.keyspace = keyspace
    this.#routes = routes
    this.#unsubscribe = routes.subscribe(() => {
      this.version++
      this.#wake()
    })
  }

  /** @throws SqlError if it is no value of the tenant column */
  keyOf(tenant: string): Key {
    try {
      return keyOfTenant(this.keyspace.keyType, tenant)
    } catch (error) {
      throw new SqlError(SQLSTATE.invalidValue, messageOf(error))
    }
  }

  /** @param key undefined: the session has no tenant @returns a string says why there is none */
  find(key: Key | undefined): Destination | string {
    const found = this.#routes.route(this.keyspace.name, key ?? this.#routes.homeKey(this.keyspace.name))
    if (!found.ok) return WHY[found.reason]
    return hasDatabase(found.route) ? found.route : 'its leader is no agent of a PostgreSQL database'
  }

  /** The addresses to which a transfer can lead. */
  standbys({ start, clientAddress }: Destination): string[] {
    const replicas = this.#routes.replicas(this.keyspace.name, start).filter(hasDatabase)
    return replicas.map((replica) => replica.clientAddress).filter((address) => address !== clientAddress)
  }

  /** True if the fence there has shown this token, or a higher one. The map is ahead of the agent. */
  isOpen(destination: Destination): boolean {
    const seen = this.#opened.get(fenceId(destination))
    return seen !== undefined && compareTokens(seen, destination.token) >= 0
  }

  /**
   * Reads the fence, unless another session has just begun to. An older look does not count: it may be a round trip behind,
   * or hang.
   *
   * @throws as `ask`; SqlError if the database has another keyspace
   */
  async lookAtFence(
    destination: Destination,
    server: ServerConnection,
    login: ServerLogin,
    signal: AbortSignal,
  ): Promise<void> {
    this.listeners.listen(destination.clientAddress, login)
    const [id, pauses] = [fenceId(destination), this.#pauses]
    const nowMs = systemClock.nowMs()
    if (nowMs - (this.#askedAtMs.get(id) ?? -Infinity) < FENCE_EVERY_MS) return
    this.#askedAtMs.set(id, nowMs)
    const seen = await this.#readFence(destination, server, signal).finally(() => {
      if (this.#askedAtMs.get(id) === nowMs) this.#askedAtMs.delete(id)
    })
    if (seen === undefined || pauses !== this.#pauses) return
    if (this.#opened.size >= FENCES_MAX) this.#opened.clear()
    this.#opened.set(id, seen)
    if (this.isOpen(destination)) this.#wake()
  }

  /** The fence has refused a write. All sessions of the shard wait until it is seen open again. */
  doubt(key: Key | undefined): void {
    const found = this.find(key)
    if (typeof found !== 'string' && this.#opened.delete(fenceId(found))) this.version++
  }

  /** Resolves when the map changes, a fence opens, `ms` have passed, or `signal` aborts. */
  changed(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        signal.removeEventListener('abort', wake)
        this.#waiting.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, signal.aborted ? 0 : ms)
      signal.addEventListener('abort', wake)
      this.#waiting.add(wake)
    })
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
    this.listeners.close()
  }

  /** All sessions of that database wait until their fence is seen open again. */
  #forget(address: string): void {
    for (const id of this.#opened.keys()) if (id.startsWith(`${address} `)) this.#opened.delete(id)
    this.#pauses++
    this.version++
  }

  async #readFence(
    destination: Destination,
    server: ServerConnection,
    signal: AbortSignal,
  ): Promise<Token | undefined> {
    const { name, keyType, database } = this.keyspace
    const tenant = tenantsIn(keyType, destination)?.low
    // A shard between two neighbouring values has no rows to protect.
    if (tenant === undefined) return destination.token
    const wrong = (what: string, hint: string) =>
      new SqlError(SQLSTATE.unknownDatabase, `database ${database} at ${server.address} ${what}`, hint)
    const installed = statement('select keyspace, key_type from meridian.installation', [])
    const fence = statement(READ_FENCE, [Buffer.from(tenant).toString('hex')])
    const [row] = await server.ask([fence], signal).catch(async (error: unknown) => {
      if (!(error instanceof SqlError)) throw error
      if (NOT_INSTALLED.includes(error.code)) throw wrong('has no fence', 'Run: meridian postgres install')
      // With another type of keys, the tenant is no value of it.
      if (error.code.startsWith('22')) return server.ask([installed], signal)
      throw error
    })
    if (row?.[0] !== name || row[1] !== keyType)
      throw wrong(
        `holds keyspace ${row?.[0]} with ${row?.[1]} keys, not ${name} with ${keyType} keys`,
        'Install the same tables file in all regions. After a new installation, restart the proxy.',
      )
    const [, generation, epoch] = /^g(\d+)\.e(\d+)$/.exec(row[2] ?? '') ?? []
    return generation === undefined || epoch === undefined ? undefined : token(BigInt(generation), BigInt(epoch))
  }

  #wake(): void {
    for (const wake of this.#waiting) wake()
  }
}

const hasDatabase = (route: Route): route is Destination => route.clientAddress !== undefined

const fenceId = ({ clientAddress, shardId }: Destination): string => `${clientAddress} ${shardId}`
