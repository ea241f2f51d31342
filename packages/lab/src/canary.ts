import { setTimeout as delay } from 'node:timers/promises'

import { isMeridianError, MeridianError } from '@meridian/topology'
import { z } from 'zod'

import { PROBE_PORT } from './front/probe-point.ts'
import type { Sighting } from './front/probe-point.ts'
import type { CutStyle, Links } from './links.ts'
import { Probe } from './probe.ts'
import { wanHost } from './wan-name.ts'

export interface CanaryReport {
  readonly a: string
  readonly b: string
  readonly style: CutStyle
  /**
   * True when nothing crossed the cut and the echo came back after the heal. Then tests may rely on cuts of this pair.
   */
  readonly ok: boolean
  /** What crossed although the pair was cut; should be empty. */
  readonly leaks: readonly string[]
  /** Whether an echo crosses in both directions after the heal. */
  readonly healed: boolean
  /** How long the cut was observed, ms. */
  readonly watchedMs: number
}

export interface CanaryOptions {
  /** A canary only cuts and heals links. */
  readonly links: Pick<Links, 'state' | 'cutPair' | 'healPair'>
  readonly egressPort: (region: string) => number
  readonly rttMs: number
  /** Names the connections of this run; canaries that run at the same time need different names. */
  readonly nonce: string
  readonly style?: CutStyle
  /** Runs the time from the cut to the heal, for a caller that decides when. Default: at once. */
  readonly inTurn?: CanaryTurn | undefined
}

export type CanaryTurn = (cutAndHeal: () => Promise<void>) => Promise<void>

const ECHO_MS_MAX = 10_000
const WATCH_MS_MIN = 500
/** Bytes that had passed the link before the cut may still be in socket buffers. */
const SETTLE_MS = 100
const MESSAGE = Buffer.from('canary')

/**
 * Cuts a pair and checks that nothing crosses it: no new connections, and no bytes on existing ones, with or without a
 * request. It checks all four ways (two proxies, two directions). Then it heals the pair and checks that an echo
 * crosses again.
 *
 * A missing echo would test only one of two directions. So each side is asked, through its own egress, what arrived.
 *
 * @throws MeridianError UNAVAILABLE when no echo crosses before the cut, INVALID_ARGUMENT when the pair is already cut.
 */
export async function canary(a: string, b: string, options: CanaryOptions): Promise<CanaryReport> {
  const { links, style = 'blackhole', inTurn = (work) => work() } = options
  if (links.state(a, b).cut !== false || links.state(b, a).cut !== false) {
    throw new MeridianError('INVALID_ARGUMENT', `the pair ${a}, ${b} is already cut`)
  }
  const ways = [new Way(a, b, options), new Way(b, a, options)]
  const watchedMs = Math.max(WATCH_MS_MIN, 3 * options.rttMs)
  const leaks: string[] = []
  try {
    await Promise.all(ways.map((way) => way.connect()))
    await inTurn(async () => {
      try {
        await links.cutPair(a, b, style)
        await delay(SETTLE_MS)
        leaks.push(...(await Promise.all(ways.map((way) => way.watch(watchedMs)))).flat())
      } finally {
        await links.healPair(a, b)
      }
    })
  } finally {
    for (const way of ways) way.close()
  }
  const healed = (await Promise.all(ways.map((way) => way.echoes()))).every(Boolean)
  return { a, b, style, ok: healed && leaks.length === 0, leaks, healed, watchedMs }
}

const sightingSchema: z.ZodType<Sighting> = z.object({ connections: z.int(), bytes: z.int() })

/** The connections that one region opened to the other. */
class Way {
  readonly #source: string
  readonly #target: string
  readonly #options: CanaryOptions
  #existing: Probe | undefined
  #fresh: Probe | undefined

  constructor(source: string, target: string, options: CanaryOptions) {
    this.#source = source
    this.#target = target
    this.#options = options
  }

  async connect(): Promise<void> {
    // The target of `beat` sends without a request. This tests the way back on its own.
    this.#existing = await this.#open('beat', this.#target, 'old')
    this.#existing.send(MESSAGE)
    if ((await this.#existing.take(MESSAGE.length + 1, ECHO_MS_MAX)) === undefined) {
      throw new MeridianError('UNAVAILABLE', `no echo crosses from ${this.#source} to ${this.#target} before the cut`)
    }
  }

  async watch(watchedMs: number): Promise<string[]> {
    const existing = this.#existing
    if (existing === undefined) throw new Error('assertion: watch before connect')
    const before = { sent: await this.#arrived('old'), back: existing.pendingBytes }
    existing.send(MESSAGE)
    // A `refuse` cut refuses at once; a black hole accepts and stays silent. Neither reaches the far side.
    this.#fresh = await this.#open('echo', this.#target, 'new').catch(() => undefined)
    this.#fresh?.send(MESSAGE)
    await delay(watchedMs)
    const arrivedOld = await this.#arrived('old')
    const arrivedNew = await this.#arrived('new')
    const link = `${this.#source}.${this.#target}`
    return [
      ...(arrivedOld.bytes > before.sent.bytes ? [`${link}: existing connection, outward`] : []),
      ...(existing.pendingBytes > before.back ? [`${link}: existing connection, return`] : []),
      ...(arrivedNew.connections + arrivedNew.bytes > 0 ? [`${link}: new connection, outward`] : []),
      ...((this.#fresh?.pendingBytes ?? 0) > 0 ? [`${link}: new connection, return`] : []),
    ]
  }

  async echoes(): Promise<boolean> {
    try {
      using probe = await this.#open('echo', this.#target, 'healed')
      return (await probe.roundTripMs(MESSAGE, ECHO_MS_MAX)) !== undefined
    } catch (error) {
      if (isMeridianError(error, 'UNAVAILABLE')) return false
      throw error
    }
  }

  close(): void {
    this.#existing?.close()
    this.#fresh?.close()
  }

  async #arrived(which: string): Promise<Sighting> {
    using probe = await this.#open('witness', this.#target, which, this.#target)
    return sightingSchema.parse(JSON.parse((await probe.takeAll(ECHO_MS_MAX)).toString()))
  }

  async #open(kind: string, target: string, which: string, from = this.#source): Promise<Probe> {
    const host = `${this.#options.nonce}-${this.#source}-${which}.${kind}.${wanHost(target)}`
    return Probe.open({ egressPort: this.#options.egressPort(from), host, port: PROBE_PORT, timeoutMs: ECHO_MS_MAX })
  }
}
