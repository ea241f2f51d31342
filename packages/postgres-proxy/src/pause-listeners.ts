import { systemClock, withTimeLimit } from '@meridian/loop'
import { PAUSE_CHANNEL } from '@meridian/postgres'
import { ServerConnection, statement } from './server-connection.ts'
import type { ServerLogin } from './server-connection.ts'
import { SERVER } from './wire/messages.ts'

const LOGIN_MS = 10_000
const AGAIN_MS = 5_000
const MESSAGE_BYTES_MAX = 64 * 1024

/** One connection to each database in use. It hears when the agent pauses the writes for a change of the schema. */
export class PauseListeners {
  readonly #onPause: (address: string) => void
  readonly #listening = new Map<string, AbortController>()

  /** @param onPause is also called when a pause may have gone unheard */
  constructor(onPause: (address: string) => void) {
    this.#onPause = onPause
  }

  /** Does nothing if it listens there already. @param login of any session */
  listen(address: string, login: ServerLogin): void {
    if (this.#listening.has(address)) return
    const stop = new AbortController()
    this.#listening.set(address, stop)
    void this.#hear(address, login, stop.signal)
      .catch(() => systemClock.sleep(AGAIN_MS, stop.signal))
      .then(
        () => this.#end(address),
        () => {},
      )
  }

  close(): void {
    for (const address of this.#listening.keys()) this.#end(address)
  }

  /** The next look at a fence of that database listens again. */
  #end(address: string): void {
    this.#listening.get(address)?.abort()
    this.#listening.delete(address)
    this.#onPause(address)
  }

  async #hear(address: string, login: ServerLogin, signal: AbortSignal): Promise<never> {
    const kept = [...login.parameters].filter(([name]) => name === 'user' || name === 'database')
    const parameters = new Map([...kept, ['application_name', 'meridian proxy'], ['idle_session_timeout', '0']])
    const open = (limited: AbortSignal) => ServerConnection.open(address, { ...login, parameters }, limited)
    const server = await withTimeLimit(systemClock, LOGIN_MS, open, signal)
    try {
      await server.ask([statement(`listen ${PAUSE_CHANNEL}`, [])], signal)
      this.#onPause(address)
      for (;;) {
        const [type] = await server.peer.next(MESSAGE_BYTES_MAX, signal)
        if (type === SERVER.notification) this.#onPause(address)
      }
    } finally {
      server.close()
    }
  }
}
