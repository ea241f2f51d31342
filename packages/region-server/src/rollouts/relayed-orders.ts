import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { encodeErrorDetails } from '@meridian/protocol'
import type { WatchOrdersResponse, WatchRelayedOrdersResponse } from '@meridian/protocol'
import { isMeridianError, MeridianError } from '@meridian/topology'

type Message = Omit<WatchRelayedOrdersResponse, 'link' | 'ticket'>

interface Link {
  readonly signal: AbortSignal
  /** The streams of nodes, by ticket. */
  readonly streams: Map<number, AbortController>
  /** The newest message of each ticket, until it is sent. */
  readonly unsent: Map<number, Message>
  readonly rest: InterruptibleSleep
}

const NOTHING: Message = { orders: undefined, error: Buffer.alloc(0), message: '' }

/** The controller's end of `OrderRelay`: one stream to each other server carries the orders for all nodes of that server. */
export class RelayedOrders {
  readonly #clock: Clock
  readonly #links = new Map<string, Link>()
  #count = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async *watch(signal: AbortSignal): AsyncGenerator<WatchRelayedOrdersResponse, never> {
    using end = new LinkedAbort(signal)
    const name = `${this.#clock.nowMs()}/${(this.#count += 1)}`
    const rest = new InterruptibleSleep(this.#clock)
    const link: Link = { signal: end.signal, streams: new Map(), unsent: new Map(), rest }
    this.#links.set(name, link)
    try {
      yield { ...NOTHING, link: name, ticket: 0 }
      for (; ; await rest.wait(Infinity, signal)) {
        for (const [ticket, message] of link.unsent) {
          link.unsent.delete(ticket)
          yield { ...message, link: '', ticket }
        }
      }
    } finally {
      this.#links.delete(name)
      end.abort(new MeridianError('UNAVAILABLE', 'the server of this node has ended its stream'))
    }
  }

  /** Sends what `watch` yields, until `close`. @throws MeridianError SESSION_EXPIRED if the link has ended */
  open(name: string, ticket: number, watch: (signal: AbortSignal) => AsyncIterable<WatchOrdersResponse>): void {
    const link = this.#links.get(name)
    if (link === undefined)
      throw new MeridianError('SESSION_EXPIRED', 'this stream of orders has ended: open a new one')
    if (!link.streams.has(ticket)) void pass(link, ticket, watch)
  }

  close(name: string, ticket: number): void {
    this.#links.get(name)?.streams.get(ticket)?.abort(new MeridianError('UNAVAILABLE', 'the node has ended its stream'))
  }
}

async function pass(
  { signal, streams, unsent, rest }: Link,
  ticket: number,
  watch: (signal: AbortSignal) => AsyncIterable<WatchOrdersResponse>,
): Promise<void> {
  using end = new LinkedAbort(signal)
  const send = (message: Partial<Message>): void => {
    unsent.set(ticket, { ...NOTHING, ...message })
    rest.interrupt()
  }
  streams.set(ticket, end)
  try {
    for await (const orders of watch(end.signal)) send({ orders })
  } catch (thrown) {
    const error = isMeridianError(thrown) ? thrown : new MeridianError('INTERNAL', 'the stream of orders has failed')
    if (!end.signal.aborted) send({ error: Buffer.from(encodeErrorDetails(error)), message: error.message })
  } finally {
    streams.delete(ticket)
  }
}
