import { LoopScope } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { MapServiceDefinition, toWirePosition } from '@meridian/protocol'
import type { StreamPosition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import type { Router, StreamReport } from '@meridian/router'

const REPORT_EVERY_MS = 1000
const REPORT_MS_MAX = 2000
/** How long the end of a client may wait to be reported, ms. */
const FAREWELL_MS_MAX = 1000

export interface PositionReportsOptions {
  readonly pool: ChannelPool
  readonly router: Pick<Router, 'reports'>
  /** Addresses of all servers of the client's region. */
  readonly servers: () => readonly string[]
  readonly clock: Clock
  readonly log: Logger
  readonly name: string
  /** Different for every run of a process. */
  readonly life: string
}

export function toWireReport({ stream, position, ageMs }: StreamReport): StreamPosition {
  const age = Number.isFinite(ageMs) ? BigInt(Math.ceil(Math.max(0, ageMs))) : undefined
  return { stream, position: toWirePosition(position), ageMs: age }
}

/**
 * Tells every server of the region how far this process has applied the map. All of them, so that any can speak for the
 * region when another one has ended.
 */
export class PositionReports implements AsyncDisposable {
  readonly #options: PositionReportsOptions
  readonly #scope: LoopScope
  /** Servers that have heard of this life. */
  readonly #told = new Set<string>()

  constructor(options: PositionReportsOptions) {
    this.#options = options
    this.#scope = new LoopScope(options.log)
    this.#scope.start('report positions', async (signal) => {
      while (!signal.aborted) {
        // Read before it is sent: what the report says is then true for the rest of this life.
        const positions = options.router.reports().map(toWireReport)
        await Promise.all(options.servers().map((server) => this.#send(server, positions, signal)))
        await options.clock.sleep(REPORT_EVERY_MS, signal).catch(() => {})
      }
    })
  }

  /** A lost report does no harm: the next one replaces it. */
  async #send(server: string, positions: StreamPosition[], signal: AbortSignal): Promise<void> {
    const { pool, name: follower, life } = this.#options
    this.#told.add(server)
    await clientOf(MapServiceDefinition, pool.channel(server))
      .reportPositions(
        { follower, life, positions, ended: false },
        { timeoutMs: REPORT_MS_MAX, signal, isPeriodic: true },
      )
      .catch(() => {})
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#scope[Symbol.asyncDispose]()
    const { pool, name: follower, life } = this.#options
    const ended = { follower, life, positions: [], ended: true }
    await Promise.all(
      [...this.#told].map((server) =>
        clientOf(MapServiceDefinition, pool.channel(server))
          .reportPositions(ended, { timeoutMs: FAREWELL_MS_MAX })
          .catch(() => {}),
      ),
    )
  }
}
