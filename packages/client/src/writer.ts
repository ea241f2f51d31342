import type { Clock } from '@meridian/loop'
import { fromWireToken } from '@meridian/protocol'
import type { Item, WriteResults } from '@meridian/protocol'
import { PackedRoute } from '@meridian/router'
import type { Route, Router } from '@meridian/router'
import { ERROR_CODES, keyBytes } from '@meridian/topology'
import type { ErrorCode, Key, KeyspaceName } from '@meridian/topology'
import type { ClientObserver } from './client-event.ts'
import { Deadline } from './deadline.ts'
import { noRoute } from './no-route.ts'
import type { Reroutes, Tried } from './reroutes.ts'
import { answerablePauseMs, retryPauseMs, worthRetrying } from './retry.ts'
import { Sessions } from './session.ts'
import type { WriteIdentity } from './session.ts'
import { checkSchemaVersion } from './shard-calls.ts'
import type { ShardCalls } from './shard-calls.ts'

/** Items per request to one shard. */
export const ITEMS_PER_REQUEST_MAX = 256
/** Bytes of keys and values per request, well below the limit of a node. */
export const REQUEST_BYTES_MAX = 512 * 1024

export interface Write {
  readonly key: Key
  /** Undefined deletes the key. */
  readonly value: Uint8Array | undefined
}

/**
 * The outcome of one write.
 * - `ok`: applied exactly once, at `index` of its shard's log, and acknowledged by a write quorum.
 * - `failed`: surely had no effect.
 * - `unknown`: was applied once, or was not applied, or may still be applied once.
 */
export type WriteOutcome =
  | { readonly status: 'ok'; readonly key: Key; readonly index: bigint; readonly duplicate: boolean }
  | { readonly status: 'failed' | 'unknown'; readonly key: Key; readonly code: ErrorCode; readonly message: string }

export interface WriteOptions {
  /** The schema version that the writes need. A shard where it is not active yet is tried again, and ends with SCHEMA_BEHIND. */
  readonly schemaVersion?: number
  /** Default 30,000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

interface Pending {
  readonly write: Write
  readonly at: number
  readonly schemaVersion: number | undefined
  identity: WriteIdentity | undefined
  /** The last attempt. */
  tried: Tried
  /** Sent at least once without a definite answer. */
  doubtful: boolean
  code: ErrorCode
  message: string
}

export class Writer {
  readonly #router: Pick<Router, 'route'>
  readonly #calls: Pick<ShardCalls, 'attempt'>
  readonly #reroutes: Pick<Reroutes, 'pause'>
  readonly #sessions: Sessions
  readonly #clock: Clock
  readonly #random: () => number
  readonly #home: () => string | undefined
  readonly #observe: ClientObserver

  constructor(
    router: Pick<Router, 'route'>,
    calls: Pick<ShardCalls, 'attempt'>,
    reroutes: Pick<Reroutes, 'pause'>,
    clientId: string,
    clock: Clock,
    random: () => number,
    home: () => string | undefined,
    observe: ClientObserver,
  ) {
    this.#router = router
    this.#calls = calls
    this.#reroutes = reroutes
    this.#sessions = new Sessions(clientId)
    this.#clock = clock
    this.#random = random
    this.#home = home
    this.#observe = observe
  }

  /**
   * Writes each key once, even if requests must be sent again. Returns one outcome per key, in order. Never throws for
   * a failed write.
   */
  async write(keyspace: KeyspaceName, writes: readonly Write[], options: WriteOptions = {}): Promise<WriteOutcome[]> {
    checkSchemaVersion(options.schemaVersion)
    using deadline = new Deadline(this.#clock, options.timeoutMs ?? 30_000, options.signal)
    const outcomes: (WriteOutcome | undefined)[] = writes.map(() => undefined)
    const pending = writes.map((write, at): Pending => ({
      write,
      at,
      schemaVersion: options.schemaVersion,
      identity: undefined,
      tried: { keyspace, key: write.key, route: undefined },
      doubtful: false,
      code: 'NO_ROUTE',
      message: 'not sent',
    }))
    await this.#persist(keyspace, pending, outcomes, deadline)
    return outcomes.map((outcome, at) => {
      if (outcome === undefined) throw new Error(`write ${at} has no outcome`)
      return outcome
    })
  }

  /** Tries until each write has an outcome. Writes of different requests go on separately, so a slow shard delays no other. */
  async #persist(
    keyspace: KeyspaceName,
    writes: readonly Pending[],
    outcomes: (WriteOutcome | undefined)[],
    deadline: Deadline,
  ): Promise<void> {
    let pending = writes
    let answerMs = 0
    let vain = 0
    while (pending.length > 0 && !deadline.passed) {
      const requests = this.#requests(keyspace, pending)
      const [request] = requests
      if (request !== undefined && request.items.length < pending.length) {
        const groups = [...requests.map(({ items }) => items), pending.filter(({ tried }) => tried.route === undefined)]
        await Promise.all(groups.map((group) => this.#persist(keyspace, group, outcomes, deadline)))
        return
      }
      if (request !== undefined) answerMs = Math.max(answerMs, await this.#send(request, outcomes, deadline))
      pending = pending.filter((item) => outcomes[item.at] === undefined)
      if (pending.length === 0) return
      const pauseMs = this.#pauseMs(pending, vain, deadline.remainingMs, answerMs)
      if (pauseMs === undefined) break
      const rerouted = await this.#reroutes.pause(triedOf(pending), pauseMs, deadline.signal)
      vain = rerouted ? 0 : vain + 1
    }
    for (const item of pending) this.#settle(outcomes, item, { status: item.doubtful ? 'unknown' : 'failed' })
  }

  /** If an outcome is already unknown, only an answer can settle it. So the pauses then do not reserve time. */
  #pauseMs(pending: readonly Pending[], vain: number, remainingMs: number, answerMs: number): number | undefined {
    const isFrozen = pending.every(({ code }) => code === 'RANGE_FROZEN')
    const pauseMs = retryPauseMs(isFrozen, vain, remainingMs, this.#random)
    return pending.some(({ doubtful }) => doubtful) ? pauseMs : answerablePauseMs(pauseMs, remainingMs, answerMs)
  }

  /**
   * Pending writes, grouped by shard and split into requests within the limits. Writes without a route stay pending.
   */
  #requests(keyspace: KeyspaceName, pending: readonly Pending[]): { route: Route; items: Pending[] }[] {
    const open = new Map<string, { route: Route; items: Pending[]; bytes: number }>()
    const requests: { route: Route; items: Pending[] }[] = []
    for (const item of pending) {
      const result = this.#router.route(keyspace, item.write.key, new PackedRoute())
      if (!result.ok) {
        Object.assign(item, noRoute(keyspace, item.write.key, result))
        item.tried = { keyspace, key: item.write.key, route: undefined }
        continue
      }
      const { route } = result
      item.tried = { keyspace, key: item.write.key, route }
      item.identity ??= this.#sessions.identify(route.shardId)
      const bytes = item.write.key.length + (item.write.value?.length ?? 0)
      // A request has one session. So writes that were first routed to another shard need their own request.
      const slot = `${route.shardId} ${item.identity.session}`
      let request = open.get(slot)
      if (
        request === undefined ||
        request.items.length >= ITEMS_PER_REQUEST_MAX ||
        request.bytes + bytes > REQUEST_BYTES_MAX
      ) {
        request = { route, items: [], bytes: 0 }
        open.set(slot, request)
        requests.push(request)
      }
      request.items.push(item)
      request.bytes += bytes
    }
    return requests
  }

  /** One attempt. Writes without a definite answer stay pending. @returns how long the answer took, ms */
  async #send(
    request: { route: Route; items: Pending[] },
    outcomes: (WriteOutcome | undefined)[],
    deadline: Deadline,
  ): Promise<number> {
    const { route, items } = request
    const session = items[0]?.identity?.session ?? ''
    const begunMs = this.#clock.nowMs()
    const attempt = await this.#calls.attempt<WriteResults>(
      route,
      'write',
      items.length,
      deadline,
      async (client, token, options) => {
        const response = await client.write(
          {
            shardId: route.shardId,
            token,
            session,
            items: items.map(toItem),
            region: this.#home(),
            schemaVersion: items[0]?.schemaVersion,
          },
          options,
        )
        return response.outcome
      },
    )
    const tookMs = this.#clock.nowMs() - begunMs
    if (!attempt.ok) {
      for (const item of items) {
        item.doubtful ||= attempt.unknown
        item.code = attempt.code
        item.message = attempt.message
        if (!worthRetrying(attempt.code)) this.#settle(outcomes, item, { status: item.doubtful ? 'unknown' : 'failed' })
      }
      return tookMs - (attempt.heldMs ?? 0)
    }
    const bySequence = new Map(attempt.value.items.map((result) => [result.sequence, result]))
    const token = fromWireToken(attempt.value.token)
    for (const item of items) {
      const result = bySequence.get(item.identity?.sequence ?? 0n)
      if (result === undefined || result.code !== '') {
        item.code = ERROR_CODES.find((known) => known === result?.code) ?? 'INTERNAL'
        item.message = `${route.leader} refused the key`
        if (!worthRetrying(item.code)) this.#settle(outcomes, item, { status: item.doubtful ? 'unknown' : 'failed' })
        continue
      }
      this.#settle(outcomes, item, { status: 'ok', index: result.index, duplicate: result.duplicate, token })
    }
    return tookMs
  }

  #settle(
    outcomes: (WriteOutcome | undefined)[],
    item: Pending,
    end:
      | { status: 'ok'; index: bigint; duplicate: boolean; token: ReturnType<typeof fromWireToken> }
      | { status: 'failed' | 'unknown' },
  ): void {
    const { key } = item.write
    outcomes[item.at] =
      end.status === 'ok'
        ? { status: 'ok', key, index: end.index, duplicate: end.duplicate }
        : {
            status: end.status,
            key,
            code: end.status === 'unknown' ? 'OUTCOME_UNKNOWN' : item.code,
            message: item.message,
          }
    if (item.identity === undefined) return
    this.#observe({
      kind: 'write',
      key,
      identity: item.identity,
      status: end.status,
      index: end.status === 'ok' ? end.index : undefined,
      token: end.status === 'ok' ? end.token : undefined,
    })
  }
}

/** One attempt per shard, and one per key without a shard. */
function triedOf(pending: readonly Pending[]): readonly Tried[] {
  return [...new Map(pending.map(({ tried }) => [tried.route?.start ?? tried.key, tried])).values()]
}

function toItem(item: Pending): Item {
  const { key, value } = item.write
  return {
    sequence: item.identity?.sequence ?? 0n,
    key: Buffer.from(keyBytes(key)),
    value: value === undefined ? undefined : Buffer.from(value.buffer, value.byteOffset, value.byteLength),
  }
}
