import type { MessageClock } from '@meridian/hlc'
import { decodeMessage, encodeMessage, receiveStamp, stampField } from '@meridian/rpc'
import type {
  Channel,
  MethodDefinition,
  RequestOf,
  ResponseOf,
  ServiceDefinition,
  StreamOptions,
  UnaryOptions,
} from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import { asSentBy } from '../cluster/next-release.ts'
import type { Life, SimProcess } from '../kernel/process.ts'
import type { Listener, SimNetwork } from './network.ts'
import { SimStream } from './sim-stream.ts'
import { cutShort, errorOverWire, namesOf } from './wire.ts'

/** A broken connection is retried in the background; calls do not wait for it. */
const REFUSED_MS = 20
const NOTHING = new Uint8Array()

/** @param heard the greatest stamp that had reached the answering process */
type Answer = (bytes: Uint8Array, error?: MeridianError, heard?: string) => void

/**
 * A channel from one process to one address. As with gRPC, UNAVAILABLE means that the request was not sent, and a
 * request that was sent but not answered is OUTCOME_UNKNOWN.
 */
export class SimChannel implements Channel {
  readonly address: string
  readonly #network: SimNetwork
  readonly #life: Life
  readonly #hlc: MessageClock | undefined

  constructor(network: SimNetwork, life: Life, address: string, hlc: MessageClock | undefined) {
    this.#network = network
    this.#life = life
    this.#hlc = hlc
    this.address = address
  }

  unary<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    { timeoutMs, signal, isInside = false }: UnaryOptions,
  ): Promise<ResponseOf<M>> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(new MeridianError('UNAVAILABLE', `${this.address}: not sent, the caller had given up`))
        return
      }
      const caller = this.#life
      const network = this.#network
      const { bends } = network
      const { clock, process } = caller
      const { name } = namesOf(service, method)
      const sentLocalMs = clock.nowMs()
      const sentMs = network.scheduler.nowMs
      let settled = false
      const cancel = new AbortController()
      const settle = (end: () => void): void => {
        if (settled) return
        settled = true
        cutTimer()
        signal?.removeEventListener('abort', abort)
        end()
      }
      const giveUp = (why: string): void => {
        const error = new MeridianError('OUTCOME_UNKNOWN', `${this.address}: ${why}`)
        settle(() => reject(bends.error?.(caller, name, error) ?? error))
        this.#cancelThere(cancel)
      }
      const cutTimer = process.machine.wakeAt(sentLocalMs + timeoutMs, () =>
        caller.deliver(() => giveUp('deadline exceeded')),
      )
      const abort = (): void => giveUp('cancelled')
      signal?.addEventListener('abort', abort, { once: true })
      this.#send(name, () => ({
        bytes: asSentBy(caller, encodeMessage(method.requestType, request, this.#hlc)),
        answer: (bytes, error, heard = '') => {
          caller.deliver(() =>
            settle(() => {
              caller.heard.hearMessage(heard, bytes)
              const server = network.processAt(this.address)?.name ?? this.address
              if (error !== undefined) {
                if (error.code === 'UNAVAILABLE') network.tap?.refused(caller, server)
                receiveStamp(bytes, this.#hlc)
                reject(bends.error?.(caller, name, error) ?? error)
                return
              }
              const response: ResponseOf<M> = decodeMessage(method.responseType, bytes, this.#hlc)
              const call = {
                client: process,
                life: caller,
                server,
                method: name,
                request,
                response,
                sentLocalMs,
                sentMs,
              }
              network.tap?.answered(call)
              // The response has the method's type, even if a mutant changed it.
              resolve((bends.received?.(caller, name, response, { request, sentLocalMs }) ?? response) as ResponseOf<M>)
            }),
          )
        },
        handle: (listener, bytes, reply) =>
          this.#handle(listener, service, method, name, bytes, { signal: cancel.signal, isInside }, reply),
      }))
    })
  }

  stream<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    { signal }: StreamOptions,
  ): AsyncIterable<ResponseOf<M>> {
    signal.throwIfAborted()
    return new SimStream<ResponseOf<M>>({
      network: this.#network,
      caller: this.#life,
      address: this.address,
      service,
      method,
      request: asSentBy(this.#life, encodeMessage(method.requestType, request, this.#hlc)),
      hlc: this.#hlc,
      signal,
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Promise.resolve()
  }

  /** Delivers one request, perhaps twice, and brings back the answer. */
  #send(
    name: string,
    open: () => {
      readonly bytes: Uint8Array
      readonly answer: Answer
      readonly handle: (
        listener: Listener,
        bytes: Uint8Array,
        reply: (bytes: Uint8Array, error?: MeridianError) => void,
      ) => void
    },
  ): void {
    const { scheduler, links, counts, unrepeatable } = this.#network
    const from = this.#life.process
    if (!this.#life.alive) return
    const { bytes, answer, handle } = open()
    const heard = this.#life.heard.greatest
    const to = this.#network.processAt(this.address)
    const refuse = (ms: number): void => {
      const error = new MeridianError('UNAVAILABLE', `${this.address}: No connection established`)
      scheduler.after(ms, `${name} refused`, () => answer(NOTHING, error))
    }
    if (to === undefined) {
      refuse(REFUSED_MS)
      return
    }
    counts.calls += 1
    const cutSince = links.cutSince(from, to) ?? links.cutSince(to, from)
    if (cutSince !== undefined && scheduler.nowMs - cutSince > links.unnoticedMs(from, to)) {
      refuse(REFUSED_MS)
      return
    }
    const carry = (): void => {
      if (links.cutSince(from, to) !== undefined || links.loses(from, to)) {
        counts.lost += 1
        return
      }
      scheduler.after(links.delayMs(from, to), name, () => {
        const listener = this.#network.listenerAt(this.address)
        if (listener === undefined) {
          if (links.passes(to, from)) refuse(links.delayMs(to, from))
          return
        }
        this.#arrive(listener, to, name, bytes, heard, answer, handle)
      })
    }
    carry()
    if (!unrepeatable.has(name) && links.repeats(from, to)) {
      counts.repeated += 1
      carry()
    }
  }

  #arrive(
    listener: Listener,
    to: SimProcess,
    name: string,
    bytes: Uint8Array,
    heard: string,
    answer: Answer,
    handle: (listener: Listener, bytes: Uint8Array, reply: (bytes: Uint8Array, error?: MeridianError) => void) => void,
  ): void {
    const { scheduler, links, counts } = this.#network
    const from = this.#life.process
    const { life } = listener
    const back = (what: string, reply: () => void): void => {
      if (!links.passes(to, from) || links.loses(to, from)) {
        counts.lost += 1
        return
      }
      scheduler.after(links.delayMs(to, from), what, reply)
    }
    const broken = (): void => {
      counts.broken += 1
      back(`${name} broken`, () =>
        answer(NOTHING, new MeridianError('OUTCOME_UNKNOWN', `${this.address}: Connection dropped`)),
      )
    }
    life.onEnd.add(broken)
    life.deliver(() => {
      life.heard.hearMessage(heard, bytes)
      handle(listener, bytes, (response, error) => {
        life.onEnd.delete(broken)
        const told = life.heard.greatest
        if (life.alive) back(`${name} answered`, () => answer(response, error, told))
      })
    })
  }

  #handle(
    listener: Listener,
    service: ServiceDefinition,
    method: MethodDefinition,
    name: string,
    bytes: Uint8Array,
    sent: Required<Pick<UnaryOptions, 'signal' | 'isInside'>>,
    reply: (bytes: Uint8Array, error?: MeridianError) => void,
  ): void {
    const { life, closing, services, hlc } = listener
    const handler = services.get(service.fullName)?.handlers[namesOf(service, method).member]
    if (handler === undefined) throw new Error(`assertion: ${life.process.name} does not answer ${name}`)
    const request: unknown = decodeMessage(method.requestType, bytes, hlc)
    const network = this.#network
    const client = this.#life.process.name
    const call = {
      signal: AbortSignal.any([sent.signal, closing.signal]),
      caller: undefined,
      isInside: () => sent.isInside,
    }
    const before = network.tap?.arrived(life, name, request)
    const told = { server: life.process, life, client, method: name, request, before }
    const bent = network.bends.request?.(life, name, request) ?? request
    life.handling = name
    // A handler that throws synchronously has also answered.
    const answering = (async () => handler(bent, call))()
    life.handling = ''
    void answering.then(
      (response) => {
        if (!life.alive) return
        network.tap?.handled({ ...told, response, error: undefined })
        reply(asSentBy(life, encodeMessage(method.responseType, response, hlc)))
      },
      (error: unknown) => {
        if (!life.alive) return
        network.tap?.handled({ ...told, response: undefined, error })
        reply(hlc === undefined ? NOTHING : stampField(hlc), errorOverWire(error))
      },
    )
  }

  /** The server learns that the caller has given up: by a message, or when it notices the broken connection. */
  #cancelThere(cancel: AbortController): void {
    const { scheduler, links } = this.#network
    const from = this.#life.process
    const to = this.#network.processAt(this.address)
    if (to === undefined) return
    const ms = links.passes(from, to) ? links.delayMs(from, to) : links.unnoticedMs(from, to)
    scheduler.after(ms, 'cancel', () => to.life?.deliver(() => cancel.abort(cutShort('the caller gave up'))))
  }
}
