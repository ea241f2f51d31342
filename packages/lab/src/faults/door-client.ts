import { once } from 'node:events'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { LabFault, Promotion, StartFault } from '@meridian/drill/faults/fault'
import { unlessAborted } from '@meridian/loop'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import { doorPath } from './orders.ts'
import type { Answer, Order, Results } from './orders.ts'

const LOOK_EVERY_MS = 500

/** A connection to a running lab. It keeps this process alive only while it waits for an answer. */
export class DoorClient implements Disposable {
  readonly #socket: Socket
  /** Each gets its answer, or undefined when the connection has closed. */
  readonly #waiting: ((line: string | undefined) => void)[] = []

  private constructor(socket: Socket) {
    this.#socket = socket
    // An error is followed by `close`.
    socket.on('error', () => {})
    socket.on('close', () => {
      for (const tell of this.#waiting.splice(0)) tell(undefined)
    })
    createInterface({ input: socket })
      .on('error', () => {})
      .on('line', (line) => {
        this.#waiting.shift()?.(line)
        if (this.#waiting.length === 0) socket.unref()
      })
  }

  /** @throws MeridianError UNAVAILABLE, FORBIDDEN */
  static async open(dataDir: string): Promise<DoorClient> {
    try {
      using door = doorPath(dataDir)
      const socket = connect(door.path)
      await once(socket, 'connect')
      return new DoorClient(socket)
    } catch (cause) {
      const code = String(codeOf(cause))
      if (code === 'EACCES')
        throw new MeridianError('FORBIDDEN', `only the user who started the lab in ${dataDir} can use it`, { cause })
      const message = ['ENOENT', 'ENOTDIR', 'ECONNREFUSED'].includes(code)
        ? `no lab is running in ${dataDir}; start one with: meridian up`
        : `the lab in ${dataDir} cannot be reached: ${messageOf(cause)}`
      throw new MeridianError('UNAVAILABLE', message, { cause })
    }
  }

  /** @throws MeridianError of the lab, or UNAVAILABLE when it has stopped */
  async ask<Asked extends Order>(order: Asked, signal: AbortSignal): Promise<Results[Asked['do']]> {
    signal.throwIfAborted()
    const { promise, resolve } = Promise.withResolvers<string | undefined>()
    if (this.#socket.destroyed) resolve(undefined)
    else {
      this.#waiting.push(resolve)
      this.#socket.ref().write(`${JSON.stringify(order)}\n`)
    }
    const line = await unlessAborted(promise, signal)
    if (line === undefined) throw new MeridianError('UNAVAILABLE', 'the lab has stopped')
    const answer = JSON.parse(line) as Answer<Results[Asked['do']]>
    if ('error' in answer) throw new MeridianError(answer.error.code, answer.error.message)
    return answer.result
  }

  [Symbol.dispose](): void {
    this.#socket.destroy()
  }
}

/** The faults of the lab that runs in a folder. Each holds a connection, so it ends when this process dies. */
export const doorFaults =
  (dataDir: string): StartFault<LabFault | Promotion> =>
  async (fault, forMs, signal) => {
    if (fault.kind === 'promote') {
      using door = await DoorClient.open(dataDir)
      return { ...(await door.ask({ do: 'promote', promotion: fault }, signal)), end: () => Promise.resolve() }
    }
    const door = await DoorClient.open(dataDir)
    try {
      const endsAtMs = performance.now() + forMs
      const begun = await door.ask({ do: 'begin', fault, forMs, held: true }, signal)
      let [isEnding, hasEnded] = [false, false]
      const end = async (endSignal: AbortSignal): Promise<void> => {
        isEnding = true
        // Of two calls at the same time, the first closes the connection.
        await door.ask({ do: 'end' }, endSignal).catch((error: unknown) => {
          if (!hasEnded) throw error
        })
        hasEnded = true
        door[Symbol.dispose]()
      }
      const isWhole = ({ faults }: Results['status']): boolean =>
        faults.some((each) => isDeepStrictEqual(each.hit, begun.hit) && each.fault.kind === fault.kind)
      const lapsed = new Promise<string>((resolve) => {
        const look = async (): Promise<void> => {
          while (!hasEnded) {
            await delay(LOOK_EVERY_MS, undefined, { ref: false })
            const status = await door.ask({ do: 'status' }, new AbortController().signal)
            if (!isWhole(status) && !isEnding && performance.now() < endsAtMs) resolve('somebody has ended it by hand')
          }
        }
        look().catch((error: unknown) => isEnding || resolve(messageOf(error)))
      })
      return { ...begun, end, lapsed }
    } catch (error) {
      door[Symbol.dispose]()
      throw error
    }
  }
