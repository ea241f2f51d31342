import type { MessageClock } from '@meridian/hlc'
import type { RpcServer, ServeOptions, Service } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { Life, SimProcess } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { Bends } from '../cluster/bends.ts'
import type { Links } from './links.ts'
import { cutShort } from './wire.ts'

export interface Listener {
  readonly life: Life
  readonly services: ReadonlyMap<string, Service>
  readonly closing: AbortController
  readonly hlc: MessageClock | undefined
}

/** A request with its answer, as the answering process handled it; for the recorder. */
export interface Handled {
  readonly server: SimProcess
  readonly life: Life
  readonly client: string
  readonly method: string
  readonly request: unknown
  readonly response: unknown
  readonly error: unknown
  /** The return value of `arrived`. */
  readonly before: unknown
}

/** The result that a caller got; for the recorder. `sentLocalMs` is on the caller's clock. */
export interface Answered {
  readonly client: SimProcess
  /** The process that answered. */
  readonly server: string
  readonly life: Life
  readonly method: string
  readonly request: unknown
  readonly response: unknown
  readonly sentLocalMs: number
  /** The same moment in true time. */
  readonly sentMs: number
}

export interface NetworkTap {
  /** Called before a request is handled; `handled` gets the returned value. */
  arrived(life: Life, method: string, request: unknown): unknown
  handled(call: Handled): void
  answered(call: Answered): void
  /** A call to that process ended with UNAVAILABLE. */
  refused(caller: Life, server: string): void
}

/** Delivers calls and answers between processes, encoded and decoded by the real codecs. */
export class SimNetwork {
  readonly scheduler: Scheduler
  readonly links: Links
  /** Methods, `service/method`, whose requests must not arrive twice, because the answers would differ. */
  readonly unrepeatable: ReadonlySet<string>
  readonly bends: Bends
  readonly counts = { calls: 0, lost: 0, repeated: 0, broken: 0 }
  tap: NetworkTap | undefined
  readonly #listeners = new Map<string, Listener>()
  readonly #places = new Map<string, SimProcess>()

  constructor(scheduler: Scheduler, links: Links, unrepeatable: ReadonlySet<string>, bends: Bends) {
    this.bends = bends
    this.scheduler = scheduler
    this.links = links
    this.unrepeatable = unrepeatable
  }

  /** Sets the process that will listen at `address`, so that distance and cuts are known even while it is down. */
  place(address: string, process: SimProcess): void {
    this.#places.set(address, process)
  }

  processAt(address: string): SimProcess | undefined {
    return this.#places.get(address)
  }

  listenerAt(address: string): Listener | undefined {
    const listener = this.#listeners.get(address)
    return listener?.life.alive === true ? listener : undefined
  }

  listen(life: Life, { listen, services, hlc }: ServeOptions): RpcServer {
    if (this.listenerAt(listen) !== undefined) throw new MeridianError('PORT_IN_USE', `cannot listen on ${listen}`)
    const closing = new AbortController()
    const byName = new Map(services.map((service) => [service.definition.fullName, service]))
    const listener: Listener = { life, services: byName, closing, hlc }
    this.#listeners.set(listen, listener)
    return {
      address: listen,
      setServing: () => {},
      [Symbol.asyncDispose]: () => {
        if (this.#listeners.get(listen) === listener) this.#listeners.delete(listen)
        closing.abort(cutShort('the server is shutting down'))
        return Promise.resolve()
      },
    }
  }
}
