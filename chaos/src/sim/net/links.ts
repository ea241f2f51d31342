import type { SimRandom } from '../kernel/random.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import { rttMs } from './geography.ts'
import { SILENCE_MS_MAX } from './wire.ts'

/** One end of a link: a process, or a member of a store. */
export interface Place {
  readonly name: string
  readonly region: string
}

/** Disturbances of the link between two places. */
export interface LinkTrouble {
  /** Share of messages that are lost. */
  readonly loss: number
  /** Share of requests that arrive twice. */
  readonly repeat: number
  /** Extra delay, ms: uniform up to this. */
  readonly delayMs: number
}

export const NO_TROUBLE: LinkTrouble = { loss: 0, repeat: 0, delayMs: 0 }

/**
 * Decides which messages arrive, and when: cuts by place or region, in one or both directions, and other disturbances.
 */
export class Links {
  readonly #scheduler: Scheduler
  readonly #random: SimRandom
  /** Time of the cut, by `from>to`; either side is a place, a region, or `*`. */
  readonly #cuts = new Map<string, { count: number; readonly sinceMs: number }>()
  /** By the names of two places, in both orders: how many of their cuts reject. */
  readonly #rejects = new Map<string, number>()
  readonly #troubles = new Map<string, LinkTrouble>()
  readonly #watchers = new Set<() => void>()

  constructor(scheduler: Scheduler, random: SimRandom) {
    this.#scheduler = scheduler
    this.#random = random
  }

  /** Cuts may overlap: a link works again when each cut was healed. Names are places, regions or `*`. */
  cut(from: string, to: string): void {
    const key = `${from}>${to}`
    const cut = this.#cuts.get(key)
    if (cut === undefined) this.#cuts.set(key, { count: 1, sinceMs: this.#scheduler.nowMs })
    else cut.count += 1
    this.#changed()
  }

  heal(from: string, to: string): void {
    const key = `${from}>${to}`
    const cut = this.#cuts.get(key)
    if (cut === undefined) throw new Error(`assertion: ${key} is not cut`)
    cut.count -= 1
    if (cut.count === 0) this.#cuts.delete(key)
    this.#changed()
  }

  /** Cuts two places from each other, as a firewall does that resets their connections. @returns heals the cut */
  reject(a: string, b: string): () => void {
    const count = (step: number): void => {
      for (const key of [`${a}>${b}`, `${b}>${a}`]) this.#rejects.set(key, (this.#rejects.get(key) ?? 0) + step)
    }
    count(1)
    this.cut(a, b)
    this.cut(b, a)
    return () => {
      count(-1)
      this.heal(a, b)
      this.heal(b, a)
    }
  }

  /** How long a cut between two places lasts until their connection is known to be broken, ms. */
  unnoticedMs(a: Place, b: Place): number {
    return this.#rejects.size > 0 && (this.#rejects.get(`${a.name}>${b.name}`) ?? 0) > 0 ? 0 : SILENCE_MS_MAX
  }

  /** @param pair `from>to` of two regions, which may be equal */
  trouble(pair: string, trouble: LinkTrouble | undefined): void {
    if (trouble === undefined) this.#troubles.delete(pair)
    else this.#troubles.set(pair, trouble)
  }

  /** Called after each change of the cuts. */
  onChange(told: () => void): void {
    this.#watchers.add(told)
  }

  /** Time of the cut from one place to the other; undefined while messages pass. */
  cutSince(from: Place, to: Place): number | undefined {
    if (this.#cuts.size === 0 || from.name === to.name) return undefined
    let since: number | undefined
    for (const key of keysOf(from, to)) {
      const cut = this.#cuts.get(key)
      if (cut !== undefined && (since === undefined || cut.sinceMs < since)) since = cut.sinceMs
    }
    return since
  }

  passes(from: Place, to: Place): boolean {
    return this.cutSince(from, to) === undefined
  }

  /** In both directions. */
  connected(a: Place, b: Place): boolean {
    return this.passes(a, b) && this.passes(b, a)
  }

  troubleOf(from: Place, to: Place): LinkTrouble {
    if (this.#troubles.size === 0) return NO_TROUBLE
    // Also applies inside one region.
    return this.#troubles.get(`${from.region}>${to.region}`) ?? NO_TROUBLE
  }

  /** Whether a message sent now is lost. */
  loses(from: Place, to: Place): boolean {
    const { loss } = this.troubleOf(from, to)
    return loss > 0 && this.#random.chance(loss)
  }

  repeats(from: Place, to: Place): boolean {
    const { repeat } = this.troubleOf(from, to)
    return repeat > 0 && this.#random.chance(repeat)
  }

  /** One-way delay of a message: half a round trip, a random part, and disturbances. */
  delayMs(from: Place, to: Place): number {
    const halfMs = rttMs(from.region, to.region) / 2
    const { delayMs } = this.troubleOf(from, to)
    return halfMs * (1 + 0.03 * this.#random.next()) + (delayMs > 0 ? this.#random.next() * delayMs : 0)
  }

  #changed(): void {
    for (const told of this.#watchers) told()
  }
}

function keysOf(from: Place, to: Place): string[] {
  const keys = [
    `${from.name}>${to.name}`,
    `${from.name}>*`,
    `*>${to.name}`,
    `${from.name}>${to.region}`,
    `${from.region}>${to.name}`,
  ]
  // A cut of a region applies to its links with other regions, not to links inside it.
  if (from.region !== to.region) keys.push(`${from.region}>${to.region}`, `${from.region}>*`, `*>${to.region}`)
  return keys
}
