import { LinkedAbort } from '@meridian/loop'
import type { Clock, Logger, TlsIdentity } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { AnswerNotNeeded } from '../answer-not-needed.ts'
import type { EtcdEndpoint, Service } from './endpoint.ts'
import type { Endpoints } from './endpoints.ts'
import { asNotDone, asReadError, asWriteError, failureKindOf, haveUsersChanged } from './errors.ts'
import type { NewestRevision } from './newest-revision.ts'

/** Longest wait for a connection to one server, if there is another server to try. */
const CONNECT_TIMEOUT_MS = 1500
/** More than the commits that follow each other in one change of the users. */
const REPEATS_MAX = 8

export interface CallContext {
  readonly endpoints: Endpoints
  readonly newest: NewestRevision
  readonly clock: Clock
  readonly log: Logger
  readonly requestTimeoutMs: number
  readonly tls: TlsIdentity | undefined
  /** Aborts when the store is closed. */
  readonly closed: AbortSignal
}

/** One attempt at one server, limited by `signal` and `timeoutMs`. */
export type Attempt<T> = (
  endpoint: EtcdEndpoint,
  bounds: { readonly timeoutMs: number; readonly signal: AbortSignal },
) => Promise<T>

/** Tries one member after another until one answers, within one deadline for all. */
export const read = calling({ isWrite: false, provesLeader: true })

/**
 * Like `read`, for data that a member has itself. A member without a leader answers too, so an answer does not prove
 * that it is healthy.
 */
export const localRead = calling({ isWrite: false, provesLeader: false })

/**
 * Tries one member after another until one accepts the write. It tries the next one only if the member before surely
 * did nothing. Followers forward writes, so every member that reaches the leader will do. If a write was not answered,
 * the caller must find out what happened.
 */
export const write = calling({ isWrite: true, provesLeader: true })

interface Kind {
  readonly isWrite: boolean
  /** True if an answer proves that the member reaches the leader. */
  readonly provesLeader: boolean
}

/** @param what name of the call, for error messages */
function calling({ isWrite, provesLeader }: Kind) {
  return async <T>(
    context: CallContext,
    what: string,
    service: Service,
    attempt: Attempt<T>,
    signal?: AbortSignal,
  ): Promise<T> => {
    const { endpoints, log } = context
    using bounds = new Bounds(context, signal)
    let failure: unknown
    const order = endpoints.order()
    for (const [index, endpoint] of order.entries()) {
      if (bounds.leftMs() <= 0) break
      // A read gets half of the remaining time, so that a silent member leaves time for another one. A write cannot be
      // repeated, so it gets all.
      const timeoutMs = isWrite || index === order.length - 1 ? bounds.leftMs() : bounds.leftMs() / 2
      let sent = false
      try {
        await endpoint.connect(service, Math.min(timeoutMs, CONNECT_TIMEOUT_MS), bounds.signal)
        bounds.throwIfEnded()
        sent = true
        const answer = await whileUsersChange(() =>
          attempt(endpoint, { timeoutMs: Math.min(timeoutMs, bounds.leftMs()), signal: bounds.signal }),
        )
        if (provesLeader) endpoints.answered(endpoint)
        return answer
      } catch (error) {
        const kind = sent ? failureKindOf(error) : 'not-done'
        if (kind === 'refused') throw isWrite ? asWriteError(error, what) : asReadError(error, what)
        // Count the failure also if the caller cancelled. Otherwise the next call would wait for the same member again.
        if (!context.closed.aborted && !(signal?.reason instanceof AnswerNotNeeded)) endpoints.failed(endpoint)
        if (isWrite && kind === 'unanswered') throw asWriteError(error, what)
        bounds.throwIfEnded()
        log.debug({ err: error, endpoint: endpoint.url, what }, 'etcd member failed; trying another one')
        failure = error
      }
    }
    throw isWrite ? asNotDone(failure, what) : asReadError(failure, what)
  }
}

/** Asks the same member again: it is healthy, and the next one may be far away. */
async function whileUsersChange<T>(attempt: () => Promise<T>): Promise<T> {
  for (let repeats = 0; ; repeats += 1) {
    try {
      return await attempt()
    } catch (error) {
      if (repeats === REPEATS_MAX || !haveUsersChanged(error)) throw error
    }
  }
}

/** The remaining time for one call, and the signals that end it early. */
class Bounds extends LinkedAbort {
  readonly #context: CallContext
  readonly #caller: AbortSignal | undefined
  readonly #untilMs: number

  constructor(context: CallContext, caller: AbortSignal | undefined) {
    super(caller, context.closed)
    this.#context = context
    this.#caller = caller
    this.#untilMs = context.clock.nowMs() + context.requestTimeoutMs
    this.throwIfEnded()
  }

  leftMs(): number {
    return this.#untilMs - this.#context.clock.nowMs()
  }

  throwIfEnded(): void {
    this.#caller?.throwIfAborted()
    if (this.#context.closed.aborted) throw new MeridianError('UNAVAILABLE', 'The store is closed.')
  }
}
