import { isMeridianError, MeridianError } from '@meridian/topology'

import { planLink } from './link-plan.ts'
import type { Cut, Impairment, LinkState } from './link-plan.ts'
import type { ProxyAddress, ToxiproxyApi } from './toxiproxy-api.ts'

export interface LinkSpec {
  readonly source: string
  readonly target: string
  readonly listenPort: number
  readonly ingressPort: number
  readonly outwardDelayMs: number
  readonly returnDelayMs: number
}

/** The most restarts of Toxiproxy in a row before a change of a link fails. */
const RESTARTS_MAX = 5

export type CutStyle = Exclude<Cut, false>

/** Region ids have neither dots nor slashes, so the name is safe in a path and can be split into the pair again. */
export const linkName = (source: string, target: string): string => `${source}.${target}`

/**
 * The links between regions as desired states, which are applied to Toxiproxy. Every method is idempotent and resolves
 * when the proxy is in the state. After a failure the desired state stays set, and `reconcile` tries again.
 *
 * Toxiproxy deadlocks if it changes a toxic while it cannot write to some connection of the proxy. For example, a client
 * closes its connection with delayed bytes still on their way, just as the link is cut. The call then never returns, and
 * the proxy accepts no more connections. So a proxy that does not answer is replaced. If that fails too, Toxiproxy is
 * restarted and all links are created again. Cuts and delays hold throughout, but the affected connections are closed.
 *
 * NOT emulated: loss and reordering of packets, the round trip of the handshake, congestion windows. A black hole drops
 * bytes, but when an end point closes its connection or dies, the far side still sees the connection end.
 */
export class Links {
  readonly #links: ReadonlyMap<string, Link>
  readonly #restartToxiproxy: () => Promise<void>
  #restarting: Promise<void> | undefined

  /** @param restartToxiproxy replaces the process by a new one. Without it, failed calls are only repeated. */
  constructor(
    api: ToxiproxyApi,
    specs: readonly LinkSpec[],
    restartToxiproxy: () => Promise<void> = () => Promise.resolve(),
  ) {
    this.#restartToxiproxy = restartToxiproxy
    this.#links = new Map(
      specs.map((spec) => [linkName(spec.source, spec.target), new Link(api, spec, () => this.#restart())]),
    )
  }

  /** Creates every proxy: first the delays, then the listener. */
  async open(): Promise<void> {
    if ((await this.#createAll()) !== undefined) await this.#restart()
  }

  /** Brings every proxy to its desired state; proxies that match are not changed. */
  async reconcile(): Promise<void> {
    await Promise.all([...this.#links.values()].map((link) => link.reconcile()))
  }

  /** @throws MeridianError REGION_UNKNOWN when the pair is not in this world. */
  state(source: string, target: string): LinkState {
    return this.#link(source, target).state
  }

  /**
   * Cuts the connections that `source` opened to `target`, in both directions. Those from `target` to `source` go on.
   */
  async cut(source: string, target: string, style: CutStyle = 'blackhole'): Promise<void> {
    await this.#link(source, target).set({ cut: style })
  }

  /** Ends the cut. This closes connections that were in a black hole. */
  async heal(source: string, target: string): Promise<void> {
    await this.#link(source, target).set({ cut: false })
  }

  /** Sets what happens to the bytes from `a` to `b`, and back, whoever opened the connection. `heal` does not change it. */
  async impair(a: string, b: string, there: Impairment, back: Impairment): Promise<void> {
    await Promise.all([
      this.#link(a, b).set({ impaired: { outward: there, back } }),
      this.#link(b, a).set({ impaired: { outward: back, back: there } }),
    ])
  }

  async cutPair(a: string, b: string, style: CutStyle = 'blackhole'): Promise<void> {
    await Promise.all([this.cut(a, b, style), this.cut(b, a, style)])
  }

  async healPair(a: string, b: string): Promise<void> {
    await Promise.all([this.heal(a, b), this.heal(b, a)])
  }

  /** Cuts a region off from all others. */
  async cutRegion(region: string, style: CutStyle = 'blackhole'): Promise<void> {
    await Promise.all(this.#around(region).map((link) => link.set({ cut: style })))
  }

  async healRegion(region: string): Promise<void> {
    await Promise.all(this.#around(region).map((link) => link.set({ cut: false })))
  }

  async healAll(): Promise<void> {
    await Promise.all([...this.#links.values()].map((link) => link.set({ cut: false })))
  }

  /** Creates all proxies in their desired states. Returns the first failure, when every link has finished. */
  async #createAll(): Promise<PromiseRejectedResult | undefined> {
    const results = await Promise.allSettled([...this.#links.values()].map((link) => link.create()))
    return results.find((result) => result.status === 'rejected')
  }

  /** Restarts Toxiproxy until all links are in their desired states. Links that fail at the same time share one restart. */
  #restart(): Promise<void> {
    const restart = async (): Promise<void> => {
      for (let attempt = 1; ; attempt++) {
        await this.#restartToxiproxy()
        const failure = await this.#createAll()
        if (failure === undefined) return
        if (attempt === RESTARTS_MAX) throw failure.reason
      }
    }
    return (this.#restarting ??= restart().finally(() => (this.#restarting = undefined)))
  }

  #link(source: string, target: string): Link {
    const link = this.#links.get(linkName(source, target))
    if (link === undefined)
      throw new MeridianError('REGION_UNKNOWN', `no link from ${JSON.stringify(source)} to ${JSON.stringify(target)}`)
    return link
  }

  #around(region: string): Link[] {
    const links = [...this.#links.values()].filter(({ spec }) => spec.source === region || spec.target === region)
    if (links.length === 0) throw new MeridianError('REGION_UNKNOWN', `no links of region ${JSON.stringify(region)}`)
    return links
  }
}

class Link {
  readonly spec: LinkSpec
  readonly address: ProxyAddress
  readonly #api: ToxiproxyApi
  readonly #restartAll: () => Promise<void>
  #state: LinkState
  /** Calls on one proxy run one after the other, so that a heal cannot overtake the cut before it. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(api: ToxiproxyApi, spec: LinkSpec, restartAll: () => Promise<void>) {
    this.#restartAll = restartAll
    this.#api = api
    this.spec = spec
    this.#state = { outwardDelayMs: spec.outwardDelayMs, returnDelayMs: spec.returnDelayMs, cut: false }
    this.address = {
      name: linkName(spec.source, spec.target),
      listen: `127.0.0.1:${spec.listenPort}`,
      upstream: `127.0.0.1:${spec.ingressPort}`,
    }
  }

  get state(): LinkState {
    return this.#state
  }

  async set(change: Partial<LinkState>): Promise<void> {
    this.#state = { ...this.#state, ...change }
    await this.reconcile()
  }

  async create(): Promise<void> {
    await this.#inOrder(async () => {
      await this.#api.populate([this.address])
      await this.#apply()
    })
  }

  async reconcile(): Promise<void> {
    for (let restarts = 0; ; restarts++) {
      try {
        return await this.#inOrder(() => this.#applyOrReplace())
      } catch (error) {
        if (!isMeridianError(error, 'UNAVAILABLE') || restarts === RESTARTS_MAX) throw error
      }
      await this.#restartAll()
    }
  }

  async #applyOrReplace(): Promise<void> {
    try {
      await this.#apply()
    } catch (error) {
      if (!isMeridianError(error, 'UNAVAILABLE')) throw error
      await this.#api.remove(this.address)
      await this.#api.populate([this.address])
      await this.#apply()
    }
  }

  async #apply(): Promise<void> {
    const observed = await this.#api.observe(this.address)
    for (const action of planLink(this.#state, observed)) await this.#api.perform(this.address, action)
  }

  async #inOrder(work: () => Promise<void>): Promise<void> {
    const mine = this.#last.then(work)
    this.#last = mine.catch(() => {})
    await mine
  }
}
