import { setImmediate as turn } from 'node:timers/promises'
import type { BackoffPolicy } from '@meridian/loop'
import { backoffMs } from '@meridian/loop'
import type { Revision } from '@meridian/topology'
import type { WatchEvent, WatchOptions } from '../store.ts'
import type { CallContext } from './calls.ts'
import type { EtcdEndpoint } from './endpoint.ts'
import { EVERYTHING, revisionOf, spanOf } from './records.ts'
import { RevisionAssembler } from './revision-assembler.ts'
import { memberStatus } from './status.ts'
import { WatchStream } from './watch-stream.ts'

/** After this long without a message, the server is asked for its progress. */
const IDLE_MS = 1000
/** A member that reports complete delivery, but has lacked a known newer revision for this long, is left. */
const BEHIND_MS_MAX = 1000
/** A server that does not answer for this long after the question is left. */
const SILENCE_MS_MAX = 3000
const CONNECT_TIMEOUT_MS = 2000
const RECONNECT: BackoffPolicy = { delayMsMin: 20, delayMsMax: 2000 }
/** How often a watch on a farther server checks if the nearest one is back. */
const NEAREST_CHECK_EVERY_MS = 10_000
const HOMECOMING_TIMEOUT_MS = 1000
/** After so many changes, timers and sockets get a turn. A backlog must not hold up the renewals of leases. */
const CHANGES_PER_TURN = 64

export interface WatchContext extends CallContext {
  readonly random: () => number
}

/**
 * The cursor moves only when a revision is delivered, or when the server reports that nothing changed up to a revision.
 * The confirmation of a watch does not move it, because it says nothing about later events.
 *
 * etcd answers no request for progress while a watch starts above its revision. So the stream starts one revision before
 * the cursor, and that revision is skipped.
 *
 * Several prefixes become one watch on all keys, filtered here. Merged streams could not show when a revision is
 * complete, and our clusters contain only our own records.
 */
export async function* watchEtcd(context: WatchContext, options: WatchOptions): AsyncGenerator<WatchEvent, void> {
  const { endpoints, newest, clock, log, random } = context
  const { prefixes, onConnection } = options
  const ended = AbortSignal.any([options.signal, context.closed])
  const [only, ...more] = prefixes
  const span = only !== undefined && more.length === 0 ? spanOf(only) : EVERYTHING
  let cursor: bigint = options.fromRevision > 0n ? options.fromRevision : 1n
  let connection: 'connected' | 'lost' | undefined
  let failures = 0
  let delivered = 0
  /** The oldest revision at which a stream can start, as far as it is known. */
  let oldest = 1n

  while (!ended.aborted) {
    const [endpoint] = endpoints.order()
    if (endpoint === undefined) throw new Error('no endpoints')
    try {
      using stream = await WatchStream.open(
        endpoint.url,
        context.tls,
        span,
        (cursor > oldest ? cursor - 1n : cursor) as Revision,
        CONNECT_TIMEOUT_MS,
        clock,
        ended,
      )
      const home = new NearestServerCheck(context, endpoint, ended)
      const assembler = new RevisionAssembler()
      let confirmed = false
      let asked = false
      while (!home.calls) {
        const response = await stream.next(confirmed && !asked ? IDLE_MS : SILENCE_MS_MAX, ended)
        if (response === undefined) {
          if (!confirmed || asked) throw new Error(`the server sent nothing for ${SILENCE_MS_MAX} ms`)
          stream.requestProgress()
          asked = true
          continue
        }
        asked = false
        if (response.canceled) {
          const compactRevision = revisionOf(response.compact_revision)
          if (compactRevision === 0n) throw new Error(`the server ended the watch: ${response.cancel_reason}`)
          if (compactRevision > oldest && compactRevision <= cursor) {
            // Only the skipped revision is gone.
            oldest = compactRevision
            break
          }
          yield { kind: 'compacted', compactRevision }
          return
        }
        confirmed = true
        if (connection !== 'connected') {
          connection = 'connected'
          onConnection?.('connected')
        }
        if (response.created) continue
        failures = 0
        const before = cursor
        let unmatched: Revision | undefined
        for (const { revision, changes } of assembler.add(response.events, !response.fragment)) {
          if (revision < cursor) continue
          cursor = revision + 1n
          const matching = changes.filter(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))
          unmatched = matching.length === 0 ? revision : undefined
          if (matching.length > 0) yield { kind: 'changes', revision, changes: matching }
          delivered += matching.length
          if (delivered < CHANGES_PER_TURN) continue
          delivered = 0
          await turn()
        }
        if (response.events.length === 0 && !response.fragment) {
          const revision = revisionOf(response.header.revision)
          // A watch on a future revision is told about earlier ones. Revisions before the cursor were already
          // delivered.
          if (revision < cursor - 1n) continue
          cursor = revision + 1n
          unmatched = revision
          // A member without a leader still answers for many election time-outs.
          if (newest.aheadMs(revision) > BEHIND_MS_MAX) throw new Error('the member lags behind its leader')
        }
        if (response.events.length > 0 && cursor > before) endpoints.answered(endpoint)
        if (unmatched !== undefined) yield { kind: 'progress', revision: unmatched }
      }
      // A new stream loses nothing and is not a failure, so it is not reported.
      continue
    } catch (error) {
      if (ended.aborted) return
      endpoints.failed(endpoint)
      log.warn({ err: error, endpoint: endpoint.url, cursor, failures }, 'watch lost; reconnecting')
      if (connection !== 'lost') {
        connection = 'lost'
        onConnection?.('lost', error)
      }
    }
    try {
      await clock.sleep(backoffMs(RECONNECT, failures, random), ended)
    } catch {
      return // aborted: a watch ends without throwing
    }
    failures += 1
  }
}

/** While a watch is on a farther server, this checks from time to time if the nearest server is healthy again. */
class NearestServerCheck {
  readonly #context: CallContext
  readonly #nearest: EtcdEndpoint | undefined
  readonly #signal: AbortSignal
  #askAtMs: number
  #calls = false

  constructor(context: CallContext, current: EtcdEndpoint, signal: AbortSignal) {
    const { nearest } = context.endpoints
    this.#context = context
    this.#nearest = nearest === current ? undefined : nearest
    this.#signal = signal
    this.#askAtMs = context.clock.nowMs() + NEAREST_CHECK_EVERY_MS
  }

  /** True if the watch should return to the nearest server now. */
  get calls(): boolean {
    const nowMs = this.#context.clock.nowMs()
    if (this.#nearest !== undefined && nowMs >= this.#askAtMs) {
      this.#askAtMs = nowMs + NEAREST_CHECK_EVERY_MS
      void this.#ask(this.#nearest)
    }
    return this.#calls
  }

  async #ask(nearest: EtcdEndpoint): Promise<void> {
    try {
      await nearest.connect('Maintenance', HOMECOMING_TIMEOUT_MS, this.#signal)
      const { leader } = await memberStatus(nearest, { timeoutMs: HOMECOMING_TIMEOUT_MS, signal: this.#signal })
      if (leader === undefined) return
      this.#context.endpoints.answered(nearest)
      this.#calls = true
    } catch (error) {
      this.#context.log.debug({ err: error, endpoint: nearest.url }, 'nearest server still not reachable')
    }
  }
}
