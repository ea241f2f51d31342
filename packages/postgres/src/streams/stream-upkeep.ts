import type { Clock } from '@meridian/loop'
import { isMeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { passwordOf, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'
import type { Connections } from '../db/connections.ts'
import { HAS_STREAM_FUNCTIONS } from '../db/stream-login-sql.ts'
import type { DatabaseState } from '../stored/state.ts'
import { pinStreamSettings } from '../stored/stream-settings.ts'
import { reconnect } from './steps/subscriptions.ts'

const PASSWORD_EVERY_MS = 1_000
const SETTINGS_EVERY_MS = 5_000

interface UpkeepOptions {
  readonly connections: Connections
  readonly observe: () => Promise<DatabaseState>
  readonly peers: ReadonlyMap<NodeId, DatabaseAddress>
  readonly clock: Clock
}

/**
 * Background loops of the agent that maintain its streams, the subscriptions to other regions' databases (peers). They
 * restore the settings of the replicating role, and write a peer's URL and rotated password into the subscriptions.
 */
export class StreamUpkeep {
  readonly #options: UpkeepOptions
  readonly #failures = new Map<string, string>()
  /** The password last written into the subscriptions to each peer. The agent's role may not read `subconninfo`. */
  readonly #passwords = new Map<NodeId, string>()
  #hasFunctions = false

  constructor(options: UpkeepOptions) {
    this.#options = options
  }

  get obstacles(): { readonly on: string; readonly obstacle: string }[] {
    return [...this.#failures].map(([on, obstacle]) => ({ on, obstacle }))
  }

  /** Starts the loops, and returns after the first attempt at the settings. Failures are reported in `obstacles`. */
  async start(signal: AbortSignal): Promise<void> {
    const { connections, peers } = this.#options
    await this.#repeat('the settings of streams', SETTINGS_EVERY_MS, signal, () =>
      connections.use((db) => this.#keepSettings(db), signal),
    )
    for (const [node, address] of peers)
      void this.#repeat(`the login of streams from ${node}`, PASSWORD_EVERY_MS, signal, () =>
        this.#passLoginOn(node, address, signal),
      )
  }

  async #keepSettings(db: Database): Promise<void> {
    await pinStreamSettings(db)
    if (this.#hasFunctions) return
    // Once an administrator has installed the functions, the passwords can leave the subscriptions.
    this.#hasFunctions = (await value(db, `select ${HAS_STREAM_FUNCTIONS}`)) === true
    if (this.#hasFunctions) this.#passwords.clear()
  }

  async #repeat(what: string, everyMs: number, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    try {
      await work()
      this.#failures.delete(what)
    } catch (error) {
      this.#failures.set(what, messageOf(error))
    }
    this.#options.clock.sleep(everyMs, signal).then(
      () => void this.#repeat(what, everyMs, signal, work),
      () => {},
    )
  }

  async #passLoginOn(node: NodeId, address: DatabaseAddress, signal: AbortSignal): Promise<void> {
    const { connections, observe } = this.#options
    const password = (await passwordOf(address)) ?? ''
    if (this.#passwords.get(node) === password) return
    this.#passwords.delete(node)
    const { streams: all, major } = await observe()
    const streams = all.filter((stream) => stream.source === node)
    // The password file may change before the role's password does. That must not break a running subscription.
    if (streams.length > 0 && !(await logsIn(address, signal))) return
    for (const { name } of streams)
      await connections.use(
        (db) => transaction(db, () => reconnect(db, name, { address, major }), { lock_timeout: '1s' }),
        signal,
      )
    this.#passwords.set(node, password)
  }
}

/** Tests the login. Returns false if the database is unreachable, and throws if it refuses the login. */
async function logsIn(address: DatabaseAddress, signal: AbortSignal): Promise<boolean> {
  try {
    await (await connectUntil(address, { applicationName: 'meridian peer' }, signal)).end()
    return true
  } catch (error) {
    if (isMeridianError(error, 'UNAVAILABLE')) return false
    throw error
  }
}
