import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { Route, Router } from '@meridian/router'
import { compareTokens } from '@meridian/topology'
import type { Key, KeyspaceName, Token } from '@meridian/topology'
import { isExpected } from './expected-routes.ts'

/** One attempt for a key. */
export interface Tried {
  readonly keyspace: KeyspaceName
  readonly key: Key
  /** The route that was used; undefined if there was none. */
  readonly route: { readonly start: Key; readonly token: Token } | undefined
}

const REROUTED = new Error('there is a new route')

/** All callers that wait for a new route of one shard, or of one key without a shard. */
interface Slot {
  readonly keyspace: KeyspaceName
  /** Start key of the shard. */
  readonly start: Key
  readonly waiting: Set<{ readonly tried: Tried; readonly wake: () => void }>
}

/**
 * Pauses between attempts. A pause ends early when the map has a newer route than the one tried. So after a lost
 * leader, the client learns of the next one without waiting for the whole backoff. A map change costs one lookup per
 * shard that callers wait for, and one per caller of a shard that changed.
 */
export class Reroutes implements Disposable {
  readonly #router: Pick<Router, 'route'>
  readonly #clock: Clock
  readonly #slots = new Map<string, Slot>()
  readonly #unsubscribe: () => void

  constructor(router: Pick<Router, 'route' | 'subscribe'>, clock: Clock) {
    this.#router = router
    this.#clock = clock
    this.#unsubscribe = router.subscribe(() => this.#changed())
  }

  /**
   * Resolves true when one of `tried` has a new route, at once if it has one already. Resolves false after `ms`, or
   * when `signal` aborts.
   */
  async pause(tried: readonly Tried[], ms: number, signal: AbortSignal): Promise<boolean> {
    if (tried.some((each) => this.#isRerouted(each))) return true
    using ended = new LinkedAbort(signal)
    const wake = (): void => ended.abort(REROUTED)
    const ends = tried.map((each) => this.#enter(each, wake))
    try {
      await this.#clock.sleep(ms, ended.signal)
      return false
    } catch {
      return ended.signal.reason === REROUTED
    } finally {
      for (const end of ends) end()
    }
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  #enter(tried: Tried, wake: () => void): () => void {
    const { keyspace, key, route: { start } = { start: key } } = tried
    const name = `${keyspace} ${start}`
    const slot = this.#slots.get(name) ?? { keyspace, start, waiting: new Set() }
    this.#slots.set(name, slot)
    const own = { tried, wake }
    slot.waiting.add(own)
    return () => {
      slot.waiting.delete(own)
      if (slot.waiting.size === 0 && this.#slots.get(name) === slot) this.#slots.delete(name)
    }
  }

  #changed(): void {
    for (const { keyspace, start, waiting } of this.#slots.values()) {
      const now = this.#router.route(keyspace, start)
      if (!now.ok) continue
      // Another shard may begin at this start key by now. So check the route of the key itself.
      for (const { tried, wake } of waiting) if (isNewer(now.route, tried) && this.#isRerouted(tried)) wake()
    }
  }

  #isRerouted(tried: Tried): boolean {
    const now = this.#router.route(tried.keyspace, tried.key)
    return now.ok && isNewer(now.route, tried)
  }
}

/** A committed route may name another leader than the one that was expected under its token. */
function isNewer(now: Route, { route }: Tried): boolean {
  if (route === undefined) return true
  return (compareTokens(now.token, route.token) || Number(isExpected(route)) - Number(isExpected(now))) > 0
}
