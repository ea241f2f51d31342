// Keeps the controller of a large region from needing a connection to every node. A node asks its own server for orders, and that
// server gets those of all its nodes on one stream. It decides nothing, and keeps no orders: a node's stream ends with that one.
import { InterruptibleSleep, LinkedAbort, unlessAborted } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { decodeErrorDetails, OrderRelayServiceDefinition } from '@meridian/protocol'
import type { RelayedWatcher, RelayReportsRequest, WatcherChange, WatchOrdersResponse } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { isMeridianError, MeridianError } from '@meridian/topology'

const CALL_MS = 10_000
/** In one call. After a partition, thousands of streams end or begin at once. */
const CHANGES_MAX = 512
/** The pause after a call that has failed or had several changes, ms. */
const GATHER_MS = 100

export interface OrderRelayOptions {
  readonly pool: Pick<ChannelPool, 'channel'>
  readonly clock: Clock
}

/** One stream from the controller. */
interface Link {
  readonly address: string
  readonly client: ClientOf<typeof OrderRelayServiceDefinition>
  readonly name: PromiseWithResolvers<string>
  readonly end: AbortController
  /** The calls of `watch` that run. */
  users: number
  /** The controller has not confirmed them yet. */
  readonly changes: WatcherChange[]
  readonly changed: InterruptibleSleep
  /** By ticket. */
  readonly nodes: Map<number, (told: WatchOrdersResponse | MeridianError) => void>
}

/** Passes the calls of `TargetService` on to the controller. Its end there is `RelayedOrders`. */
export class OrderRelay {
  readonly #options: OrderRelayOptions
  #link: Link | undefined
  #tickets = 0

  constructor(options: OrderRelayOptions) {
    this.#options = options
  }

  /** @throws MeridianError as the controller's stream does; another one if the controller is not reached */
  async *watch(
    controller: string,
    watcher: RelayedWatcher,
    signal: AbortSignal,
  ): AsyncGenerator<WatchOrdersResponse, never> {
    const link = this.#linkTo(controller)
    using _ = this.#using(link)
    using end = new LinkedAbort(signal, link.end.signal)
    const ticket = (this.#tickets += 1)
    const tell = (change: WatcherChange['watcher']): void => {
      link.changes.push({ ticket, watcher: change })
      link.changed.interrupt()
    }
    const rest = new InterruptibleSleep(this.#options.clock)
    const unsent: WatchOrdersResponse[] = []
    link.nodes.set(ticket, (told) => {
      if (told instanceof MeridianError) return end.abort(told)
      unsent[0] = told
      rest.interrupt()
    })
    tell(watcher)
    try {
      for (;;) {
        await rest.wait(Infinity, end.signal)
        yield* unsent.splice(0)
      }
    } finally {
      link.nodes.delete(ticket)
      tell(undefined)
    }
  }

  /** @returns false if this server passes on no orders */
  async report(request: RelayReportsRequest, signal: AbortSignal): Promise<boolean> {
    const client = this.#link?.client
    await client?.relayReports(request, { timeoutMs: CALL_MS, signal })
    return client !== undefined
  }

  /** One call at a time, so that no change overtakes another. Until the controller has heard of an end, it counts the node as connected. */
  async #sendChanges(link: Link): Promise<never> {
    const { signal } = link.end
    const name = await unlessAborted(link.name.promise, signal)
    for (;;) {
      while (link.changes.length === 0) await link.changed.wait(Infinity, signal)
      const changes = link.changes.slice(0, CHANGES_MAX)
      try {
        await link.client.changeWatchers({ link: name, changes }, { timeoutMs: CALL_MS, signal })
        link.changes.splice(0, changes.length)
        if (changes.length === 1) continue
      } catch (error) {
        // A busy controller must not cost the other nodes their streams. A repeated change does no harm.
        if (!isMeridianError(error, 'OUTCOME_UNKNOWN') && !isMeridianError(error, 'OVERLOADED')) throw error
      }
      await this.#options.clock.sleep(GATHER_MS, signal)
    }
  }

  /** The link ends with its last node, so it does not outlive the server. */
  #using(link: Link): Disposable {
    link.users += 1
    return {
      [Symbol.dispose]: () => {
        if ((link.users -= 1) === 0) this.#end(link, new MeridianError('UNAVAILABLE', 'no node follows orders here'))
      },
    }
  }

  #end(link: Link, why: unknown): void {
    if (this.#link === link) this.#link = undefined
    link.end.abort(why)
  }

  #linkTo(address: string): Link {
    if (this.#link?.address === address) return this.#link
    this.#link?.end.abort(new MeridianError('UNAVAILABLE', 'the region has another controller'))
    const client = clientOf(OrderRelayServiceDefinition, this.#options.pool.channel(address))
    const [end, changed] = [new AbortController(), new InterruptibleSleep(this.#options.clock)]
    const link: Link = {
      address,
      client,
      name: Promise.withResolvers(),
      end,
      users: 0,
      changes: [],
      changed,
      nodes: new Map(),
    }
    for (const loop of [this.#follow(link), this.#sendChanges(link)])
      loop.catch((error: unknown) => this.#end(link, error))
    this.#link = link
    return link
  }

  async #follow(link: Link): Promise<never> {
    for await (const told of link.client.watchRelayedOrders({}, { signal: link.end.signal })) {
      const { ticket, orders, error, message } = told
      link.name.resolve(told.link)
      link.nodes.get(ticket)?.(orders ?? decodeErrorDetails(error, message) ?? new MeridianError('INTERNAL', message))
    }
    throw new MeridianError('UNAVAILABLE', 'the stream of orders ended')
  }
}
