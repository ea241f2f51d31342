import { LoopScope } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { ProbeServiceDefinition, TaxServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { RttMatrix, RttWindow } from '@meridian/tax'
import type { RttSummary } from '@meridian/tax'
import { isMeridianError, MeridianError } from '@meridian/topology'
import type { KnownRegions } from './known-regions.ts'
import type { VoterPlaces } from './voter-places.ts'

const PROBE_EVERY_MS = 2000
/** Longer than for a server, because each probe asks all voters. */
const WITNESS_PROBE_EVERY_MS = 5000
/**
 * Number of answers before a round trip is reported, and the pause between them. The smallest of several answers does
 * not contain the queues of a start.
 */
const FIRST_SAMPLES = 10
const FIRST_PROBES_EVERY_MS = 250
const EXCHANGE_EVERY_MS = 10_000
/** How often the prober looks for regions that have joined. */
const NEWS_EVERY_MS = 1000
/** Pause until a region has reported its round trips for the first time. */
const FIRST_EXCHANGE_EVERY_MS = 1000
/** Longer than any round trip on earth. A later answer shows an outage, not a distance. */
const ANSWER_MS_MAX = 2000

type Voters = Pick<VoterPlaces, 'regions' | 'roundTripsMs' | 'refresh'>

export interface RttProberOptions {
  /** Own region. */
  readonly region: string
  readonly regions: KnownRegions
  /** The voters of the global tier. Without them, witnesses are not measured. */
  readonly voters?: Voters
  readonly pool: ChannelPool
  readonly clock: Clock
  /** Wall clock, microseconds since the epoch. */
  readonly wallUs: () => bigint
  readonly random: () => number
  readonly log: Logger
}

/** How far the clock of another region is ahead of this one. */
export interface ClockOffset {
  readonly region: string
  readonly offsetMs: number
  /** Half of the round trip: the true offset is at most this far away. */
  readonly errorMs: number
}

const hasSettled = (summary: RttSummary | undefined): boolean => (summary?.samples ?? 0) >= FIRST_SAMPLES

/**
 * Measures the round trips to one server of each other region, by small calls on the existing connections. It
 * also asks these servers for their measurements, so that every server knows the whole matrix. The first answer on a
 * connection is ignored, because it includes the time to connect.
 *
 * A witness has no server, but every commit may wait for it. Its round trip is that of a status call to its etcd member.
 */
export class RttProber {
  readonly matrix: RttMatrix
  readonly #options: RttProberOptions
  readonly #offsets = new Map<string, ClockOffset>()

  constructor(options: RttProberOptions) {
    this.#options = options
    this.matrix = new RttMatrix({ nowMs: () => options.clock.nowMs() })
  }

  /** Of the regions that answer. */
  clockOffsets(): readonly ClockOffset[] {
    return [...this.#offsets.values()]
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { region, regions, voters, clock, log } = this.#options
    const failed = new AbortController()
    await using scope = new LoopScope(log, (_, error) => failed.abort(error))
    const asked = new Set<string>()
    const witnesses = new Set<string>()
    while (!signal.aborted) {
      for (const id of regions().keys()) {
        if (id === region || asked.has(id)) continue
        asked.add(id)
        scope.start(`round trips to ${id}`, async (ended) => {
          await Promise.all([this.#probe(id, ended), this.#exchange(id, ended)])
          asked.delete(id)
        })
      }
      for (const id of voters?.roundTripsMs.keys() ?? []) {
        if (voters === undefined || regions().has(id) || witnesses.has(id)) continue
        witnesses.add(id)
        scope.start(`round trips to the witness ${id}`, async (ended) => {
          await this.#probeWitness(id, voters, ended)
          witnesses.delete(id)
        })
      }
      await clock.sleep(NEWS_EVERY_MS, signal).catch(() => {})
      failed.signal.throwIfAborted()
    }
  }

  /** The next server of a region to ask. Undefined: the region has left. */
  #serverOf(id: string, at: number): string | undefined {
    const { servers = [] } = this.#options.regions().get(id) ?? {}
    return servers[at % servers.length]
  }

  async #probe(id: string, signal: AbortSignal): Promise<void> {
    const { region, clock } = this.#options
    const window = new RttWindow()
    let at = 0
    let isWarm = false
    while (!signal.aborted) {
      const server = this.#serverOf(id, at)
      if (server === undefined) return
      try {
        const sample = await this.#sample(id, server, signal)
        if (isWarm) window.record(sample)
        isWarm = true
        const summary = window.summary(clock.nowMs())
        if (summary !== undefined && hasSettled(summary)) {
          this.matrix.put(region, id, summary)
          this.#offsets.set(id, { region: id, offsetMs: summary.clockOffsetMs, errorMs: summary.oneWayErrorMs })
        }
      } catch (error) {
        this.#failed('probe', id, error, signal)
        this.#offsets.delete(id)
        at += 1
        isWarm = false
      }
      if (signal.aborted) return
      const isSettling = isWarm && !hasSettled(window.summary(clock.nowMs()))
      await this.#pause(isSettling ? FIRST_PROBES_EVERY_MS : PROBE_EVERY_MS, signal)
    }
  }

  /** Ends when the voter has left, or when a server of its region has registered. */
  async #probeWitness(id: string, voters: Voters, signal: AbortSignal): Promise<void> {
    const { region, regions, clock } = this.#options
    const window = new RttWindow()
    while (!signal.aborted && voters.regions.includes(id) && !regions().has(id)) {
      let isSettling = false
      try {
        await voters.refresh(signal)
        const rttMs = voters.roundTripsMs.get(id)
        if (rttMs !== undefined) {
          // etcd does not report its clock, so the one-way delay counts as half of the round trip.
          window.record({ atMs: clock.nowMs(), rttMs, sentUs: 0n, receivedUs: BigInt(Math.round((rttMs * 1000) / 2)) })
          const summary = window.summary(clock.nowMs())
          isSettling = !hasSettled(summary)
          if (summary !== undefined && !isSettling) this.matrix.put(region, id, summary)
        }
      } catch (error) {
        this.#failed('probe', id, error, signal)
      }
      await this.#pause(isSettling ? FIRST_PROBES_EVERY_MS : WITNESS_PROBE_EVERY_MS, signal)
    }
  }

  async #sample(target: string, address: string, signal: AbortSignal) {
    const { region, pool, clock, wallUs } = this.#options
    const client = clientOf(ProbeServiceDefinition, pool.channel(address))
    const sentUs = wallUs()
    const sentMs = clock.nowMs()
    const answer = await client.probe(
      { source: region, sentUs },
      { timeoutMs: ANSWER_MS_MAX, signal, isPeriodic: true },
    )
    const atMs = clock.nowMs()
    if (answer.region !== target) {
      throw new MeridianError('CONFIG_INVALID', `${address} is of region ${answer.region}, not of ${target}`)
    }
    return { atMs, rttMs: atMs - sentMs, sentUs, receivedUs: answer.receivedUs }
  }

  async #exchange(id: string, signal: AbortSignal): Promise<void> {
    const { region, pool } = this.#options
    let at = 0
    let hasTold = false
    while (!signal.aborted) {
      const server = this.#serverOf(id, at)
      if (server === undefined) return
      try {
        const client = clientOf(TaxServiceDefinition, pool.channel(server))
        const { rtts } = await client.getRtt({}, { timeoutMs: ANSWER_MS_MAX, signal, isPeriodic: true })
        for (const { source, target, ageMs, ...figures } of rtts) {
          // Measurements of others do not replace those of this server.
          if (source !== region) this.matrix.put(source, target, { ...figures, ageMs: Number(ageMs) })
          if (source === id) hasTold = true
        }
      } catch (error) {
        this.#failed('exchange', id, error, signal)
        at += 1
      }
      if (!signal.aborted) await this.#pause(hasTold ? EXCHANGE_EVERY_MS : FIRST_EXCHANGE_EVERY_MS, signal)
    }
  }

  #failed(what: string, target: string, error: unknown, signal: AbortSignal): void {
    if (signal.aborted) return
    if (!isMeridianError(error)) throw error
    this.#options.log.debug({ err: error, target, what }, 'round trips not reported')
  }

  /** Varies the pause by up to a quarter, so that servers do not fall into step. */
  async #pause(ms: number, signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options
    await clock.sleep(ms * (0.75 + random() * 0.5), signal).catch(() => {})
  }
}
