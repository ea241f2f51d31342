import { unlessAborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { Readiness } from '@meridian/region-server'
import { isMeridianError } from '@meridian/topology'

const ASK_EVERY_MS = { served: 10_000, otherwise: 2_000 }

export interface ProxyAccessOptions {
  /** Of the proxy's certificate. Undefined without TLS: then nobody needs a role. */
  readonly client: string | undefined
  /** Whether the map has arrived. */
  readonly mapReadiness: () => Readiness
  /** Asks a server of the region for something of the map. */
  readonly ask: (signal: AbortSignal) => Promise<unknown>
  /** Whether the database of the region has an open range under a lease. */
  readonly isOwnOpen: () => Promise<boolean>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Whether a proxy can route. The feed knows no roles, so a proxy without one may have a map, but it cannot mend a gap in it.
 * A proxy that reaches no server serves what the fence of its own database has open, and must stay in its load balancer.
 */
export class ProxyAccess {
  readonly #options: ProxyAccessOptions
  /** Silence does not change it. */
  #isRefused = false
  #isAlone = false

  constructor(options: ProxyAccessOptions) {
    this.#options = options
  }

  get readiness(): Readiness {
    const { isReady, notes } = this.#options.mapReadiness()
    if (this.#isRefused) return { isReady: false, notes: [this.#refusal, ...notes] }
    if (isReady || !this.#isAlone) return { isReady, notes }
    return {
      isReady: true,
      notes: [...notes, 'no server answers, so it may serve only the tenants of its own database'],
    }
  }

  get #refusal(): string {
    return `its certificate lacks the role router. Run: meridian access grant client:${this.#options.client} router`
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    for (;;) {
      await this.look(signal)
      const isServed = !this.#isRefused && this.#options.mapReadiness().isReady
      await clock.sleep(ASK_EVERY_MS[isServed ? 'served' : 'otherwise'], signal)
    }
  }

  async look(signal: AbortSignal): Promise<void> {
    const { client, mapReadiness, ask, isOwnOpen, log } = this.#options
    if (client === undefined && mapReadiness().isReady) return
    const answer = await ask(signal).then(
      () => 'served',
      (error: unknown) => {
        signal.throwIfAborted()
        if (isMeridianError(error, 'FORBIDDEN')) return 'refused'
        return isMeridianError(error, 'KEYSPACE_UNKNOWN') ? 'served' : 'silent'
      },
    )
    if (answer === 'refused' && !this.#isRefused) log.warn({ reason: this.#refusal }, 'the proxy is not ready')
    if (answer !== 'silent') this.#isRefused = answer === 'refused'
    this.#isAlone =
      answer === 'silent' && !mapReadiness().isReady && (await unlessAborted(isOwnOpen(), signal).catch(() => false))
  }
}
