import type { Clock } from '@meridian/loop'
import { fromWireToken } from '@meridian/protocol'
import type { ReadResults, ScanResults } from '@meridian/protocol'
import { PackedRoute } from '@meridian/router'
import type { Route, Router } from '@meridian/router'
import { EMPTY_KEY, keyBytes, keyOfBytes, MeridianError } from '@meridian/topology'
import type { ErrorCode, Key, KeyRange, KeyspaceName, RegionId } from '@meridian/topology'
import type { ClientObserver } from './client-event.ts'
import { Deadline } from './deadline.ts'
import { noRoute } from './no-route.ts'
import type { Reroutes } from './reroutes.ts'
import { answerablePauseMs, retryPauseMs, worthRetrying } from './retry.ts'
import { checkSchemaVersion } from './shard-calls.ts'
import type { Attempt, ShardCalls } from './shard-calls.ts'

/** Rows per scan request. */
const SCAN_ROWS_MAX = 500

/**
 * - `quorum`: linearizable under every fault in the model; costs one round trip inside the owner region.
 * - `lease`: the leader answers alone; linearizable while monotonic clocks run at the assumed rate.
 * - `stale`: the nearest replica answers, also in a standby region; at most `maxStalenessMs` behind.
 */
export type ReadMode = 'quorum' | 'lease' | 'stale'

/** Default limit for the age of a stale read, ms. */
export const STALENESS_MS_DEFAULT = 5000

export interface ReadOptions {
  /** Default `quorum`. */
  readonly mode?: ReadMode
  /**
   * For `stale`: the highest age of an answer, at least 1. Default 5,000. A replica that cannot guarantee it is
   * skipped.
   */
  readonly maxStalenessMs?: number
  /** As in `WriteOptions`. */
  readonly schemaVersion?: number
  /** Default 30,000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

export interface Row {
  readonly key: Key
  readonly value: Uint8Array
  /** Log index of the write that stored the value, in its shard. */
  readonly index: bigint
  /** For `stale`: the answer contains every write that was acknowledged longer ago than this, ms. */
  readonly stalenessMs?: number
}

export class Reader {
  readonly #router: Pick<Router, 'route' | 'replicas'>
  readonly #calls: ShardCalls
  readonly #reroutes: Pick<Reroutes, 'pause'>
  readonly #clock: Clock
  readonly #random: () => number
  readonly #home: () => RegionId | undefined
  readonly #observe: ClientObserver

  /** @param home the client's own region, with its nearest replicas */
  constructor(
    router: Pick<Router, 'route' | 'replicas'>,
    calls: ShardCalls,
    reroutes: Pick<Reroutes, 'pause'>,
    clock: Clock,
    random: () => number,
    home: () => RegionId | undefined,
    observe: ClientObserver,
  ) {
    this.#router = router
    this.#calls = calls
    this.#reroutes = reroutes
    this.#clock = clock
    this.#random = random
    this.#home = home
    this.#observe = observe
  }

  /** @throws MeridianError the last refusal when the deadline passes; KEYSPACE_UNKNOWN and RANGE_NOT_ACTIVE at once */
  async get(keyspace: KeyspaceName, key: Key, options: ReadOptions = {}): Promise<Row | undefined> {
    using deadline = new Deadline(this.#clock, options.timeoutMs ?? 30_000, options.signal)
    const how = howOf(options)
    const send = (route: Route): Promise<Attempt<ReadResults>> =>
      this.#calls.attempt(
        route,
        'read',
        1,
        deadline,
        async (client, token, call) => {
          const request = {
            shardId: route.shardId,
            token,
            keys: [Buffer.from(keyBytes(key))],
            region: this.#home(),
            ...how,
          }
          return (await client.read(request, call)).outcome
        },
        isStale(how),
      )
    const { route, value } = await this.#untilAnswered(keyspace, key, how, deadline, send)
    this.#observe({
      kind: 'read',
      key,
      shard: route.shardId,
      index: value.index,
      token: fromWireToken(value.token),
    })
    const found = value.values[0]
    if (found?.value === undefined) return undefined
    return { key, value: found.value, index: found.index, ...ageOf(how, value) }
  }

  /** Rows of an interval in key order. Shards are read one after the other, so each is read at a different time. */
  async *scan(keyspace: KeyspaceName, interval: KeyRange, options: ReadOptions = {}): AsyncGenerator<Row> {
    for await (const results of this.#pages(keyspace, interval, false, options)) {
      const age = ageOf(howOf(options), results)
      for (const row of results.rows) yield { key: keyOfBytes(row.key), value: row.value, index: row.index, ...age }
    }
  }

  /** The number of keys in an interval. Each shard is counted at a different time. */
  async count(keyspace: KeyspaceName, interval: KeyRange, options: ReadOptions = {}): Promise<bigint> {
    let count = 0n
    for await (const results of this.#pages(keyspace, interval, true, options)) count += results.count
    return count
  }

  async *#pages(
    keyspace: KeyspaceName,
    interval: KeyRange,
    countOnly: boolean,
    options: ReadOptions,
  ): AsyncGenerator<ScanResults> {
    let at = interval.start
    for (;;) {
      using deadline = new Deadline(this.#clock, options.timeoutMs ?? 30_000, options.signal)
      const from = at
      const how = howOf(options)
      const send = (route: Route): Promise<Attempt<ScanResults>> =>
        this.#calls.attempt(
          route,
          'scan',
          1,
          deadline,
          async (client, token, call) => {
            const request = {
              shardId: route.shardId,
              token,
              start: Buffer.from(keyBytes(from)),
              end: Buffer.from(keyBytes(interval.end)),
              limit: SCAN_ROWS_MAX,
              countOnly,
              region: this.#home(),
              ...how,
            }
            return (await client.scan(request, call)).outcome
          },
          isStale(how),
        )
      const answered = await this.#untilAnswered(keyspace, from, how, deadline, send)
      yield answered.value
      if (answered.value.next !== undefined) at = keyOfBytes(answered.value.next)
      else if (answered.route.end === EMPTY_KEY) return
      else at = answered.route.end
      if (interval.end !== EMPTY_KEY && at >= interval.end) return
    }
  }

  async #untilAnswered<T>(
    keyspace: KeyspaceName,
    key: Key,
    how: ReadHow,
    deadline: Deadline,
    send: (route: Route) => Promise<Attempt<T>>,
  ): Promise<{ route: Route; value: T }> {
    let last: { code: ErrorCode; message: string } = { code: 'NO_ROUTE', message: 'not sent' }
    let vain = 0
    /** Of the slowest refusal. */
    let answerMs: number | undefined
    while (!deadline.passed) {
      const result = this.#router.route(keyspace, key, new PackedRoute())
      const replicas = isStale(how) ? this.#nearest(keyspace, key) : []
      if (replicas.length === 0 && !result.ok) {
        last = noRoute(keyspace, key, result)
        if (last.code === 'KEYSPACE_UNKNOWN' || last.code === 'RANGE_NOT_ACTIVE') break
      }
      for (const route of replicas.length > 0 ? replicas : result.ok ? [result.route] : []) {
        const leftMs = deadline.remainingMs
        const answer = await send(route)
        if (answer.ok) return { route, value: answer.value }
        const isAnswered = answer.code !== 'OUTCOME_UNKNOWN'
        if (isAnswered) answerMs = Math.max(answerMs ?? 0, leftMs - deadline.remainingMs)
        // An attempt that had no time for an answer says less than the refusal before it.
        if (isAnswered || answerMs === undefined || answerablePauseMs(0, leftMs, answerMs) !== undefined) last = answer
        if (!worthRetrying(answer.code)) throw new MeridianError(last.code, last.message)
        if (deadline.passed) break
      }
      const pauseMs = retryPauseMs(last.code === 'RANGE_FROZEN', vain, deadline.remainingMs, this.#random)
      // A stale read does not depend on a token, so waiting for a newer token would not help.
      const tried = replicas.length > 0 ? [] : [{ keyspace, key, route: result.ok ? result.route : undefined }]
      const rerouted = await this.#reroutes.pause(tried, pauseMs, deadline.signal)
      vain = rerouted ? 0 : vain + 1
    }
    throw new MeridianError(last.code, last.message)
  }

  /** Replicas of the own region first, in random order to spread the load; then those of other regions. */
  #nearest(keyspace: KeyspaceName, key: Key): readonly Route[] {
    const home = this.#home()
    return this.#router
      .replicas(keyspace, key)
      .map((route) => ({ route, place: (route.region === home ? 0 : 1) + this.#random() }))
      .sort((a, b) => a.place - b.place)
      .map(({ route }) => route)
  }
}

/** The fields of a request that say how to read. */
interface ReadHow {
  readonly mode: ReadMode
  readonly maxStalenessMs: bigint
  readonly schemaVersion: number | undefined
}

function howOf({ mode = 'quorum', maxStalenessMs = STALENESS_MS_DEFAULT, schemaVersion }: ReadOptions): ReadHow {
  checkSchemaVersion(schemaVersion)
  if (mode !== 'stale') return { mode, maxStalenessMs: 0n, schemaVersion }
  if (!(maxStalenessMs >= 1))
    throw new MeridianError('INVALID_ARGUMENT', `maxStalenessMs must be at least 1, not ${maxStalenessMs}`)
  return { mode, maxStalenessMs: BigInt(Math.floor(maxStalenessMs)), schemaVersion }
}

function isStale({ mode }: ReadHow): boolean {
  return mode === 'stale'
}

function ageOf(how: ReadHow, results: { readonly stalenessMs: bigint }): { readonly stalenessMs?: number } {
  return isStale(how) ? { stalenessMs: Number(results.stalenessMs) } : {}
}
