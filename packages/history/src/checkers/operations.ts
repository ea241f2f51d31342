import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import type { RequestInvokedEvent } from '../events/request-event.ts'
import { parseToken } from '../events/token-text.ts'
import { oncePerHistory } from './once-per-history.ts'
import { shardPartsOf } from './shard-parts.ts'

/** One request from start to end, whichever kind of event recorded it. */
export interface Operation extends Omit<RequestInvokedEvent, 'kind' | 'cseq'> {
  /** `(client, cseq)` of a request, `(session, sequence)` of a write of the demo: unique, and the same as in logs. */
  readonly name: string
  /** Writes of one request share an index. This names the session or client that they belong to. */
  readonly session: string
  /** The value to write; for an answered read, the value found. */
  readonly value: string
  readonly calledAt: number
  /** When the client knew the outcome; Infinity if it never did. */
  readonly returnedAt: number
  readonly status: 'ok' | 'failed' | 'unknown'
  /** Fields of the answer: undefined or empty unless `ok`. */
  readonly idx: bigint | undefined
  readonly token: string
  readonly duplicate: boolean
  /** Of a `stale` read: it claims to have every write that was acknowledged before. */
  readonly asOf?: number
  readonly code: string
  /** Shards that had the key while the request ran, and whose logs a merge ended before it took effect. */
  readonly passed?: readonly string[]
}

/** An answered operation. */
export type Answered = Operation & { readonly status: 'ok'; readonly idx: bigint }

export const isAnswered = (operation: Operation): operation is Answered =>
  operation.status === 'ok' && operation.idx !== undefined

/**
 * All requests in the order in which they were sent. A request without a recorded end has an unknown outcome. If a shard
 * was cut, they belong to the part that has their key. After a merge, they belong to the log that their index is of.
 */
export const operationsOf = oncePerHistory((history): readonly Operation[] => {
  const { now, merges } = shardPartsOf(history)
  const entries = Map.groupBy(eventsOf(history, 'log.entry'), ({ shard }) => shard)
  const placed = (operation: Operation): Operation => {
    const { key, token, idx, duplicate, passed = [] } = operation
    const shard = now(operation.shard, key)
    const merge = merges.get(shard)
    if (merge === undefined || idx === undefined || parseToken(token).generation < merge.generation)
      return { ...operation, shard }
    // The indexes of a merged shard are above those of all writes before.
    const isOld = duplicate && entries.get(shard)?.some((entry) => entry.client !== '' && BigInt(entry.idx) >= idx)
    return isOld === true
      ? { ...operation, shard }
      : placed({ ...operation, shard: merge.into, passed: [...passed, shard] })
  }
  return [...requestsOf(history), ...eventsOf(history, 'write').map(ofWrite)]
    .map((each) => (each.tier === 'data' ? placed(each) : each))
    .toSorted((a, b) => a.calledAt - b.calledAt)
})

export const nameOfRequest = ({ client, cseq }: { readonly client: string; readonly cseq: string }): string =>
  `${client}/${cseq}`

type End = EventOf<'req.ok'> | EventOf<'req.fail'> | EventOf<'req.info'>

function requestsOf(history: readonly HistoryEvent[]): Operation[] {
  const ends = new Map<string, End>()
  for (const kind of ['req.ok', 'req.fail', 'req.info'] as const) {
    for (const end of eventsOf(history, kind)) ends.set(nameOfRequest(end), end)
  }
  return eventsOf(history, 'req.inv').map((call) => {
    const name = nameOfRequest(call)
    const end = ends.get(name)
    const { client, tier, shard, key, f, mode, expected, op, t: calledAt } = call
    const same = { name, client, session: client, tier, shard, key, f, mode, expected, op, calledAt }
    if (end?.kind === 'req.ok') {
      const { idx, token, duplicate, asOf, t: returnedAt } = end
      const value = f === 'read' ? end.value : call.value
      return {
        ...same,
        shard: shard === '' ? (end.shard ?? '') : shard,
        value,
        returnedAt,
        status: 'ok',
        idx: BigInt(idx),
        token,
        duplicate,
        code: '',
        ...(asOf !== undefined && { asOf }),
      }
    }
    const { value } = call
    const none = { idx: undefined, token: '', duplicate: false, code: end?.code ?? 'no end' }
    if (end?.kind === 'req.fail') return { ...same, ...none, value, returnedAt: end.t, status: 'failed' }
    return { ...same, ...none, value, returnedAt: end?.t ?? Infinity, status: 'unknown' }
  })
}

function ofWrite(write: EventOf<'write'>): Operation {
  const { client, session, sequence, keyspace, key, value, shard, status, index, token, duplicate, code } = write
  return {
    // A write without a route has no session.
    name: session === '' ? `${client} ${key} at ${write.t0}` : nameOfRequest({ client: session, cseq: sequence }),
    client,
    session,
    tier: 'data',
    shard,
    key: `${keyspace}/${key}`,
    f: 'write',
    mode: '',
    value,
    expected: '',
    op: '',
    calledAt: write.t0,
    returnedAt: write.t,
    status,
    idx: status === 'ok' ? BigInt(index) : undefined,
    token,
    duplicate,
    code,
  }
}

/** How the outcome limits the time of the effect: the end of a request with unknown outcome sets no limit. */
export const settledAt = ({ status, returnedAt }: Operation): number => (status === 'unknown' ? Infinity : returnedAt)
