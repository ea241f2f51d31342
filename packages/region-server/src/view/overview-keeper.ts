import { LinkedAbort } from '@meridian/loop'
import type { Operation, Overview } from '@meridian/protocol'
import { EVACUATION_PREFIX, JOB_PREFIX, JOURNAL_PREFIX } from '@meridian/topology'
import { pageFindings } from '../region-health/handlers.ts'
import type { PageFindings } from '../region-health/handlers.ts'
import { Cached, DRIFT_MS } from './cached.ts'
import { fingerprintOf, overviewOf } from './overview.ts'
import type { ViewParts } from './view-parts.ts'

/** Pause between two looks while somebody watches, ms. */
const LOOK_EVERY_MS = 1000
/** A single call gets an overview that is at most this old, ms. */
const ASKED_AGE_MS_MAX = 100
const OPERATION_PREFIXES = [JOURNAL_PREFIX, JOB_PREFIX, EVACUATION_PREFIX]

interface Look {
  readonly overview: Overview
  readonly fingerprint: string
  readonly atMs: number
}

/** Makes the overview once for all who ask or watch. It has no timer of its own. */
export class OverviewKeeper {
  readonly #server: ViewParts
  readonly #listRunning: () => Promise<readonly Operation[]>
  readonly #look = new Cached<Promise<Look>>()
  readonly #findings = new Cached<PageFindings>()
  readonly #running = new Cached<Promise<readonly Operation[]>>()
  #operationsVersion = 0

  /** @param listRunning answers from memory */
  constructor(server: ViewParts, listRunning: () => Promise<readonly Operation[]>) {
    this.#server = server
    this.#listRunning = listRunning
    // It ends with the mirror.
    server.globalView.mirror.subscribe(({ changes }) => {
      if (changes.some(({ key }) => OPERATION_PREFIXES.some((prefix) => key.startsWith(prefix))))
        this.#operationsVersion += 1
    })
  }

  async get(): Promise<Overview> {
    return (await this.#lookWithin(ASKED_AGE_MS_MAX)).overview
  }

  /** Ends only by throwing: the reason of `signal`, or UNAVAILABLE when the server stops. */
  async *watch(signal: AbortSignal): AsyncGenerator<Overview, never> {
    const { clock, views } = this.#server
    using either = new LinkedAbort(signal, views.closing)
    let sent: Look | undefined
    for (;;) {
      either.signal.throwIfAborted()
      const look = await this.#lookWithin(sent === undefined ? ASKED_AGE_MS_MAX : LOOK_EVERY_MS / 2)
      if (look.fingerprint !== sent?.fingerprint || look.atMs - sent.atMs > DRIFT_MS - LOOK_EVERY_MS / 2) {
        sent = look
        yield look.overview
      }
      // All who watch wake together, and so share one look.
      await clock.sleep(LOOK_EVERY_MS - (clock.nowMs() % LOOK_EVERY_MS) + 1, either.signal).catch(() => {})
    }
  }

  #lookWithin(ageMsMax: number): Promise<Look> {
    const server = this.#server
    const { clock, globalView, region, views } = server
    return this.#look.get(clock, [], ageMsMax, async () => {
      const hasEvacuation = globalView.evacuations.size > 0
      // What an evacuation waits for also depends on lags and leases.
      const running = await this.#running.get(
        clock,
        [this.#operationsVersion, globalView.ranges],
        hasEvacuation ? DRIFT_MS : Infinity,
        this.#listRunning,
      )
      views.counts.catchUp()
      const inputs = [globalView.ranges, globalView.regionStores.get(region), views.counts.ownVersion]
      const findings = this.#findings.get(clock, inputs, Infinity, () => pageFindings(server))
      const overview = overviewOf(server, findings, running)
      return { overview, fingerprint: fingerprintOf(overview), atMs: clock.nowMs() }
    })
  }
}
