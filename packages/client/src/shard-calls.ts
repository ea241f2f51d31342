import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { DataServiceDefinition, fromWireToken, toWireToken } from '@meridian/protocol'
import type { Refusal, ShardRecord } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import type { Route, Router } from '@meridian/router'
import {
  compareTokens,
  ERROR_CODES,
  GLOBAL_STREAM,
  isMeridianError,
  keyBytes,
  MeridianError,
  regionStream,
} from '@meridian/topology'
import type { ErrorCode, Key, Token } from '@meridian/topology'
import type { ClientObserver } from './client-event.ts'
import { isExpected } from './expected-routes.ts'
import { HighestTokens } from './highest-tokens.ts'
import { RequestWindows } from './request-window.ts'
import type { TimeLeft } from './request-window.ts'

/** Longest wait for the answer of a single attempt, ms. The caller's deadline may be shorter. */
const ATTEMPT_MS_MAX = 5000
/** An expected leader that is alive answers sooner, ms. Its refusal is worth the wait: to give up leaves the outcome unknown. */
const SILENT_MS = 1000
const SILENT_EVERY_MS = 100
const OVER = new Error('the attempt is over')

/** An attempt that was refused or not answered. */
export interface Refused {
  readonly ok: false
  readonly code: ErrorCode
  readonly message: string
  /** True if the request may have taken effect. */
  readonly unknown: boolean
  /** Time of the attempt that says nothing about the next one, ms: the client held the request back. Absent: 0. */
  readonly heldMs?: number
}

export type Attempt<T> = { readonly ok: true; readonly value: T } | Refused

export type DataClient = ReturnType<typeof clientOf<typeof DataServiceDefinition>>

type Operation = 'write' | 'read' | 'scan'

interface Answer {
  token?: { generation: bigint; epoch: bigint } | undefined
}

type Send<T> = (
  client: DataClient,
  token: { generation: bigint; epoch: bigint },
  options: { timeoutMs: number; signal: AbortSignal },
) => Promise<
  { readonly $case: 'results'; readonly value: T } | { readonly $case: 'refusal'; readonly value: Refusal } | undefined
>

/** Sends one request once, to the node in its route, and learns newer records from refusals. */
export class ShardCalls {
  readonly #pool: Pick<ChannelPool, 'channel'>
  readonly #router: Pick<Router, 'adopt' | 'refresh' | 'route'>
  readonly #observe: ClientObserver
  readonly #clock: Clock
  readonly #highestTokens: HighestTokens
  readonly #windows: RequestWindows

  constructor(
    pool: Pick<ChannelPool, 'channel'>,
    router: Pick<Router, 'adopt' | 'refresh' | 'route'>,
    clock: Clock,
    observe: ClientObserver,
  ) {
    this.#highestTokens = new HighestTokens(ATTEMPT_MS_MAX, () => clock.nowMs())
    this.#windows = new RequestWindows(() => clock.nowMs())
    this.#clock = clock
    this.#pool = pool
    this.#router = router
    this.#observe = observe
  }

  /** @param aboutThePast true for stale reads: their answer may be older than one already seen */
  async attempt<T extends Answer>(
    route: Route,
    operation: Operation,
    items: number,
    deadline: TimeLeft,
    send: Send<T>,
    aboutThePast = false,
  ): Promise<Attempt<T>> {
    const { shardId, address, leader } = route
    const begunMs = this.#clock.nowMs()
    let sentMs = begunMs
    const attempt = await this.#windows.run(
      `${shardId} ${address}`,
      deadline,
      // A stale read does not wait for a slow replica, because another one can answer.
      aboutThePast ? undefined : () => this.#isCurrent(route),
      () => {
        sentMs = this.#clock.nowMs()
        return this.#send(route, operation, items, deadline, send, aboutThePast)
      },
    )
    if (attempt?.ok === true) return attempt
    if (attempt !== undefined) return { ...attempt, heldMs: sentMs - begunMs }
    // The next attempt at the same leader would wait as long again.
    const heldMs = this.#isCurrent(route) ? 0 : this.#clock.nowMs() - begunMs
    const message = `not sent: ${leader} (${address}) answers slowly, and earlier requests for shard ${shardId} still wait`
    return { ok: false, code: 'OVERLOADED', message, unknown: false, heldMs }
  }

  #isCurrent({ keyspace, start, token }: Route): boolean {
    const now = this.#router.route(keyspace, start)
    return now.ok && compareTokens(now.route.token, token) <= 0
  }

  async #send<T extends Answer>(
    route: Route,
    operation: Operation,
    items: number,
    deadline: TimeLeft,
    send: Send<T>,
    aboutThePast: boolean,
  ): Promise<Attempt<T>> {
    const where = { operation, shard: route.shardId, node: route.leader, token: route.token }
    this.#observe({ kind: 'attempt', ...where, items })
    using watched = isExpected(route) ? this.#untilReplaced(route, deadline.signal) : undefined
    try {
      const client = clientOf(DataServiceDefinition, this.#pool.channel(route.address))
      const outcome = await send(client, toWireToken(route.token), {
        timeoutMs: Math.max(1, Math.min(ATTEMPT_MS_MAX, deadline.remainingMs)),
        signal: watched?.signal ?? deadline.signal,
      })
      if (outcome === undefined) throw new MeridianError('INTERNAL', `${route.address}: the answer has no outcome`)
      if (outcome.$case === 'refusal') return this.#refused(where, route, outcome.value)
      if (!aboutThePast && !this.#highestTokens.accept(route.shardId, fromWireToken(outcome.value.token))) {
        return this.#refused(where, route, {
          code: 'TOKEN_STALE',
          message: 'the answer is older than one already received',
          newest: undefined,
        })
      }
      return { ok: true, value: outcome.value }
    } catch (error) {
      if (!isMeridianError(error)) throw error
      this.#observe({ kind: 'refused', ...where, code: error.code, adopted: false })
      if (error.code === 'VERSION_MISMATCH' && route.clientAddress !== undefined) {
        const message = `keyspace ${route.keyspace} is in a database that has its own protocol: connect to its proxy, or to ${route.clientAddress}`
        return { ok: false, code: 'INVALID_ARGUMENT', message, unknown: false }
      }
      this.#suspect(route, error.code)
      return {
        ok: false,
        code: error.code,
        message: error.message,
        unknown: error.code === 'OUTCOME_UNKNOWN',
      }
    }
  }

  /** Aborts with `outer`, and when an expected leader has been silent for a while and the map names another one. It may be dead. */
  #untilReplaced(route: Route, outer: AbortSignal): Disposable & { readonly signal: AbortSignal } {
    const wanted = new LinkedAbort(outer)
    const ended = new AbortController()
    const watch = async (): Promise<void> => {
      for (let pauseMs = SILENT_MS; ; pauseMs = SILENT_EVERY_MS) {
        await this.#clock.sleep(pauseMs, ended.signal)
        const now = this.#router.route(route.keyspace, route.start)
        if (now.ok && now.route.leader !== route.leader) return wanted.abort(OVER)
      }
    }
    watch().catch(() => {})
    const end = (): void => {
      ended.abort(OVER)
      wanted[Symbol.dispose]()
    }
    return { signal: wanted.signal, [Symbol.dispose]: end }
  }

  #refused(
    where: { operation: Operation; shard: Route['shardId']; node: Route['leader']; token: Token },
    route: Route,
    refusal: Refusal,
  ): Refused {
    const code = ERROR_CODES.find((known) => known === refusal.code) ?? 'INTERNAL'
    const { newest } = refusal
    const adopted = newest !== undefined && isOfShard(route, newest) && this.#router.adopt(newest)
    this.#observe({ kind: 'refused', ...where, code, adopted })
    // If the record is not newer than the map, the node is behind and will catch up by itself.
    if (newest === undefined) this.#suspect(route, code)
    return {
      ok: false,
      code,
      message: `${route.leader} (${route.address}): ${refusal.message}`,
      unknown: code === 'OUTCOME_UNKNOWN',
    }
  }

  /** The map may be old: fetch the streams again, without waiting. At most one fetch per stream runs. */
  #suspect(route: Route, code: ErrorCode): void {
    if (code !== 'TOKEN_MISMATCH' && code !== 'TOKEN_STALE' && code !== 'NOT_LEADER' && code !== 'SHARD_UNKNOWN') return
    this.#router.refresh(regionStream(route.region), `${code} from ${route.leader}`)
    this.#router.refresh(GLOBAL_STREAM, `${code} from ${route.leader}`)
  }
}

/** A node speaks only for the keys that it was asked about. Else one that lies could draw all requests to itself. */
function isOfShard({ keyspace, shardId, start, end }: Route, newest: ShardRecord): boolean {
  const isSame = (key: Key, bytes: Uint8Array): boolean => Buffer.compare(keyBytes(key), bytes) === 0
  return (
    newest.keyspace === keyspace && newest.shardId === shardId && isSame(start, newest.start) && isSame(end, newest.end)
  )
}

/** @throws MeridianError INVALID_ARGUMENT */
export function checkSchemaVersion(version = 0): void {
  if (!Number.isInteger(version) || version < 0 || version >= 2 ** 32)
    throw new MeridianError('INVALID_ARGUMENT', `schemaVersion must be the number of a version, not ${version}`)
}
