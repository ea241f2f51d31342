import type { BackoffPolicy, Clock } from '@meridian/loop'
import { backoffMs } from '@meridian/loop'
import type { EtcdEndpoint } from './endpoint.ts'

/** How long a failed server is asked last. Short at first, because most failures are one lost connection. */
const AVOIDANCE: BackoffPolicy = { delayMsMin: 500, delayMsMax: 10_000 }

interface Standing {
  readonly endpoint: EtcdEndpoint
  failures: number
  avoidedUntilMs: number
}

const standingOf = (endpoint: EtcdEndpoint): Standing => ({ endpoint, failures: 0, avoidedUntilMs: 0 })

/** The members as they are configured now, nearest first. The same array means no change. */
interface Configured {
  readonly urls: () => readonly string[]
  readonly open: (url: string) => EtcdEndpoint
}

/** Chooses the server: the nearest one without a recent failure. If all failed, the one whose failure is oldest. */
export class Endpoints {
  #standings: Standing[]
  readonly #configured: Configured | undefined
  #urls: readonly string[] | undefined
  readonly #clock: Clock
  readonly #random: () => number

  /** @param endpoints nearest first. */
  constructor(endpoints: readonly EtcdEndpoint[], clock: Clock, random: () => number, configured?: Configured) {
    this.#configured = configured
    this.#standings = endpoints.map(standingOf)
    this.#clock = clock
    this.#random = random
  }

  /** All endpoints, in the order to try them. */
  order(): readonly EtcdEndpoint[] {
    this.#followConfigured()
    const nowMs = this.#clock.nowMs()
    const sound = this.#standings.filter(({ avoidedUntilMs }) => avoidedUntilMs <= nowMs)
    const avoided = this.#standings.filter(({ avoidedUntilMs }) => avoidedUntilMs > nowMs)
    return [...sound, ...avoided.toSorted((a, b) => a.avoidedUntilMs - b.avoidedUntilMs)].map(
      ({ endpoint }) => endpoint,
    )
  }

  /** Adds a member that has joined the cluster. It is tried after all others. */
  add(endpoint: EtcdEndpoint): void {
    this.#standings.push(standingOf(endpoint))
  }

  get nearest(): EtcdEndpoint | undefined {
    return this.#standings[0]?.endpoint
  }

  failed(endpoint: EtcdEndpoint): void {
    const standing = this.#of(endpoint)
    standing.avoidedUntilMs = this.#clock.nowMs() + backoffMs(AVOIDANCE, standing.failures, this.#random)
    standing.failures += 1
  }

  answered(endpoint: EtcdEndpoint): void {
    const standing = this.#of(endpoint)
    standing.failures = 0
    standing.avoidedUntilMs = 0
  }

  close(): void {
    for (const { endpoint } of this.#standings) endpoint.close()
  }

  /** One that is no longer configured comes last: calls may still use it. */
  #followConfigured(): void {
    const urls = this.#configured?.urls()
    if (this.#configured === undefined || urls === undefined || urls === this.#urls) return
    const { open } = this.#configured
    const known = this.#standings
    const listed = urls.map((url) => known.find(({ endpoint }) => endpoint.url === url) ?? standingOf(open(url)))
    this.#standings = [...new Set([...listed, ...known])]
    this.#urls = urls
  }

  #of(endpoint: EtcdEndpoint): Standing {
    const standing = this.#standings.find((candidate) => candidate.endpoint === endpoint)
    if (standing === undefined) throw new Error(`${endpoint.url} is none of ours`)
    return standing
  }
}
