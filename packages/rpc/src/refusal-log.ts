import type { Logger } from '@meridian/loop'
import type { RefusedCall } from '@meridian/protocol'
import { cutText, identityText } from '@meridian/topology'
import type { Identity, MeridianError } from '@meridian/topology'
import type { Visit } from './call-gate.ts'

/** New records at once, and per second from then on. One address gets a tenth, so it cannot hide the others. */
const [BURST, PER_S] = [200, 2]
const ADDRESS_SHARE = 0.1
const KEPT_MAX = 1000
/** A refusal that repeats within this time is counted in its first record, ms. */
const REPEAT_MS = 60_000
const TEXT_CHARS_MAX = 400

/** The calls that a process has refused lately, in memory and in its log. Those beyond its rate are only counted. */
export class RefusalLog {
  /** All refusals since the start, and those that are in no record. */
  total = 0
  dropped = 0
  readonly #kept: { readonly key: string; readonly atMs: number; readonly call: RefusedCall }[] = []
  readonly #latest = new Map<string, { readonly atMs: number; readonly call: RefusedCall }>()
  /** When the allowance of all, and of each address, is full again. */
  #fullAtMs = 0
  readonly #addresses = new Map<string, number>()
  readonly #log: Logger
  readonly #nowMs: () => number

  /** @param nowMs monotonic */
  constructor(log: Logger, nowMs: () => number) {
    this.#log = log
    this.#nowMs = nowMs
  }

  /** The newest first. */
  list(): RefusedCall[] {
    return this.#kept.map(({ call }) => call).toReversed()
  }

  record(path: string, who: Identity | undefined, visit: Omit<Visit, 'headers'>, error: MeridianError): void {
    const atMs = this.#nowMs()
    const facts = {
      method: cutText(path.replace(/^\/meridian\.[\w.]*\./, ''), TEXT_CHARS_MAX),
      caller: who === undefined ? '' : identityText(who),
      peer: visit.peer.replace(/:\d+$/, ''),
      via: visit.via ?? 'grpc',
      code: error.code,
      text: cutText(error.message, TEXT_CHARS_MAX),
    }
    this.total += 1
    const key = JSON.stringify(facts)
    const earlier = this.#latest.get(key)
    if (earlier !== undefined && atMs - earlier.atMs < REPEAT_MS) earlier.call.count += 1
    else if (!this.#allows(facts.peer, atMs)) this.dropped += 1
    else {
      const entry = {
        key,
        atMs,
        call: { ...facts, sequence: BigInt(this.total), wallMs: BigInt(Date.now()), count: 1 },
      }
      this.#latest.set(key, entry)
      const oldest = this.#kept.push(entry) > KEPT_MAX ? this.#kept.shift() : undefined
      if (oldest !== undefined && this.#latest.get(oldest.key) === oldest) this.#latest.delete(oldest.key)
      this.#log.warn(facts, 'caller refused')
    }
  }

  #allows(address: string, nowMs: number): boolean {
    const [stepMs, roomMs] = [1000 / PER_S, (1000 * BURST) / PER_S]
    const all = Math.max(this.#fullAtMs, nowMs) + stepMs
    const own = Math.max(this.#addresses.get(address) ?? 0, nowMs) + stepMs / ADDRESS_SHARE
    if (Math.max(all, own) > nowMs + roomMs) return false
    for (const [each, fullAtMs] of this.#addresses) if (fullAtMs <= nowMs) this.#addresses.delete(each)
    this.#fullAtMs = all
    this.#addresses.set(address, own)
    return true
  }
}
