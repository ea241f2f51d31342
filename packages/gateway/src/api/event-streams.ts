import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { DescMessage } from '@bufbuild/protobuf'
import { systemClock, unlessAborted } from '@meridian/loop'
import { identityText, isMeridianError, MeridianError } from '@meridian/topology'
import type { ApiCall } from './api-call.ts'
import { toJson } from './json.ts'
import type { Fields } from './json.ts'
import { problemOf } from './problem.ts'

const LIMITS = {
  streams: 512,
  streamsPerCaller: 64,
  /** A comment keeps proxies from closing the stream. The right of the caller is checked as often. */
  heartbeatMs: 5000,
  /** To read one message. */
  readMs: 30_000,
  /** An error within this time is the status of the answer, and not an event. */
  firstMs: 200,
}

/**
 * Streaming methods as server-sent events. Each message is one event without a name. The last event is `end` or `problem`; a
 * stream that stops without one was cut, and can be asked for again.
 */
export class EventStreams {
  readonly #open = new Map<string, number>()
  #count = 0

  /**
   * Resolves when the stream has ended.
   *
   * @param ended aborts when the connection closes
   * @throws MeridianError only before anything was sent
   */
  async send(
    call: ApiCall,
    type: DescMessage,
    request: Fields,
    outgoing: ServerResponse,
    ended: AbortController,
  ): Promise<void> {
    using _ = this.#place(call)
    const { signal } = ended
    const messages = call.stream(request, signal)
    const take = () => (signal.aborted ? Promise.reject(signal.reason) : unlessAborted(messages.next(), signal))
    const first = take()
    await Promise.race([first, systemClock.sleep(LIMITS.firstMs, signal)])
    outgoing.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
    outgoing.flushHeaders()
    const beat = setInterval(() => {
      if (!outgoing.writableNeedDrain) outgoing.write(':\n\n')
      call.another().catch((error: unknown) => {
        if (!isMeridianError(error, 'OVERLOADED')) ended.abort(error)
      })
    }, LIMITS.heartbeatMs)
    try {
      for (let each = await first; each.done !== true; each = await take()) {
        if (!outgoing.write(eventOf(toJson(type, each.value)))) await this.#read(outgoing, signal)
      }
      outgoing.end('event: end\ndata: {}\n\n')
    } catch (error) {
      if (outgoing.writableNeedDrain) outgoing.destroy()
      else
        outgoing.end(`event: problem\ndata: ${JSON.stringify(problemOf(signal.aborted ? signal.reason : error))}\n\n`)
    } finally {
      clearInterval(beat)
      ended.abort()
      messages.return(undefined).catch(() => {})
    }
  }

  /** No further message is taken meanwhile, so a slow reader holds one. */
  async #read(outgoing: ServerResponse, signal: AbortSignal): Promise<void> {
    const cut = setTimeout(() => outgoing.destroy(), LIMITS.readMs)
    await once(outgoing, 'drain', { signal }).finally(() => clearTimeout(cut))
  }

  #place({ caller, visitor }: ApiCall): Disposable {
    const who = caller === undefined ? visitor.peer.replace(/:\d+$/, '') : identityText(caller)
    const { streams, streamsPerCaller } = LIMITS
    if ((this.#open.get(who) ?? 0) >= streamsPerCaller)
      throw new MeridianError('OVERLOADED', `${who} has ${streamsPerCaller} streams open: close one`)
    if (this.#count >= streams)
      throw new MeridianError('OVERLOADED', `this server has ${streams} streams open: ask another`)
    const count = (step: number): void => {
      this.#count += step
      this.#open.set(who, (this.#open.get(who) ?? 0) + step)
      if (this.#open.get(who) === 0) this.#open.delete(who)
    }
    count(1)
    return { [Symbol.dispose]: () => count(-1) }
  }
}

function eventOf(json: Fields): string {
  const { id } = json
  const text = typeof id === 'string' || typeof id === 'number' ? String(id) : ''
  return `${/^[^\n\r\0]+$/.test(text) ? `id: ${text}\n` : ''}data: ${JSON.stringify(json)}\n\n`
}
