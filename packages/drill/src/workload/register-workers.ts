import { SEARCH_LIMITS } from '@meridian/history/checkers'
import type { Clock } from '@meridian/loop'
import { isMeridianError } from '@meridian/topology'
import type { Key, KeyspaceName } from '@meridian/topology'
import type { RecordedClient } from './recorded-client.ts'
import { seededRandom } from './seeded-random.ts'

/** After this many requests the clients use a new key, because a longer history of one key cannot be searched. */
const REQUESTS_PER_KEY = 150
const WRITE_SHARE = 0.4
/** Longer than a failover: a client that gives up earlier learns nothing. */
const PATIENCE_MS = 45_000

export interface RegisterOptions {
  readonly clients: readonly Pick<RecordedClient, 'name' | 'write' | 'get'>[]
  readonly keyspace: KeyspaceName
  /** The registers that are in use at one time. Each makes a new key for every turn. */
  readonly registers: readonly ((turn: number) => Key)[]
  /** The mean pause of a client between two requests. */
  readonly pauseMs: number
  readonly seed: number
  readonly clock: Clock
  /** Gives up running requests. */
  readonly signal: AbortSignal
}

/**
 * All clients write and read the same few keys, each one request at a time. Reads during writes show whether some order
 * explains all answers; a key that is written once and read later shows little. It starts when it is made.
 */
export class RegisterWorkers implements AsyncDisposable {
  readonly counts = { reads: 0, writes: 0 }
  readonly #options: RegisterOptions
  readonly #stopping = new AbortController()
  readonly #random: () => number
  readonly #running: Promise<unknown>
  #requests = 0

  constructor(options: RegisterOptions) {
    this.#options = options
    this.#random = seededRandom(options.seed)
    this.#running = Promise.all(options.clients.slice(0, SEARCH_LIMITS.clientsMax).map((client) => this.#work(client)))
    // The error is reported by `stop`.
    this.#running.catch(() => {})
  }

  /** Waits for running requests. Idempotent. @throws unexpected errors of a request */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('stopped'))
    await this.#running
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop().catch(() => {})
  }

  async #work(client: RegisterOptions['clients'][number]): Promise<void> {
    const { keyspace, clock, registers, pauseMs, signal } = this.#options
    const stopping = AbortSignal.any([signal, this.#stopping.signal])
    for (let number = 0; !stopping.aborted; number += 1) {
      const turn = Math.floor(this.#requests / (REQUESTS_PER_KEY * registers.length))
      const key = registers[this.#requests % registers.length]?.(turn)
      if (key === undefined) throw new Error('assertion: no registers')
      this.#requests += 1
      const options = { timeoutMs: PATIENCE_MS, signal }
      if (this.#random() < WRITE_SHARE) {
        await client.write(keyspace, [{ key, value: Buffer.from(`${client.name} ${number}`) }], options)
        this.counts.writes += 1
      } else {
        await client.get(keyspace, key, options).catch((error: unknown) => {
          if (!isMeridianError(error) && !signal.aborted) throw error
        })
        this.counts.reads += 1
      }
      // Aborted during the sleep: the condition above ends the loop.
      await clock.sleep(pauseMs * 2 * this.#random(), stopping).catch(() => {})
    }
  }
}
