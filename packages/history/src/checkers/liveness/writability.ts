import { compareTokens } from '@meridian/topology'
import { eventsOf } from '../../events/event.ts'
import type { HistoryEvent } from '../../events/event.ts'
import { parseToken } from '../../events/token-text.ts'
import { writesServed } from '../move-facts.ts'
import { operationsOf } from '../operations.ts'
import type { Operation } from '../operations.ts'
import { NS_PER_MS } from '../run-facts.ts'
import { shardPartsOf } from '../shard-parts.ts'
import type { ShardParts } from '../shard-parts.ts'
import { msBetween } from './calm.ts'

export type Reopening =
  | { readonly kind: 'in-time'; readonly afterMs: number }
  | { readonly kind: 'late'; readonly afterMs: number }
  /** There were no writes, or the run ended: unknown. */
  | { readonly kind: 'untried'; readonly why: string }

interface Success {
  readonly at: number
  readonly token: string
}

/** Twice around the world, because of one redirection. */
const ON_ITS_WAY_MS = 500

/** When each shard accepted writes, and which attempts failed. */
export class Writability {
  readonly #successes: ReadonlyMap<string, readonly Success[]>
  readonly #tries: ReadonlyMap<string, readonly Operation[]>
  readonly #endOfRun: number
  readonly #parts: ShardParts

  constructor(history: readonly HistoryEvent[], endOfRun: number) {
    const writes = operationsOf(history).filter(({ tier, f }) => tier === 'data' && f !== 'read')
    // A failed request does not always name its shard; another request for the same key may.
    const shardOf = new Map(writes.flatMap(({ key, shard }) => (shard === '' ? [] : [[key, shard] as const])))
    this.#tries = Map.groupBy(writes, ({ key, shard }) => (shard === '' ? (shardOf.get(key) ?? '') : shard))
    const served = writesServed(history).map(({ shard, t, own }) => ({ shard, at: t, token: own }))
    const answered = writes.flatMap(({ shard, status, returnedAt, token }) =>
      status === 'ok' ? [{ shard, at: returnedAt, token }] : [],
    )
    this.#successes = Map.groupBy(
      [...served, ...answered].toSorted((a, b) => a.at - b.at),
      ({ shard }) => shard,
    )
    this.#endOfRun = endOfRun
    this.#parts = shardPartsOf(history)
  }

  /** In order of time. A shard accepts writes as its parts after a cut, and as the merged shard after a merge. */
  #successesOf(shard: string): readonly Success[] {
    const { withParts, merges } = this.#parts
    const heirs = new Set(withParts(shard))
    for (const heir of heirs) for (const part of withParts(merges.get(heir)?.into ?? heir)) heirs.add(part)
    return [...heirs].flatMap((heir) => this.#successes.get(heir) ?? []).toSorted((a, b) => a.at - b.at)
  }

  /** @returns when the shard first accepted a write under a token above `token`, if there was an attempt within `boundMs` of `from` */
  reopened(shard: string, token: string, from: number, boundMs: number): Reopening {
    const due = from + boundMs * NS_PER_MS
    const old = parseToken(token)
    const first = this.#successesOf(shard).find(
      (success) => success.at >= from && compareTokens(parseToken(success.token), old) > 0,
    )
    if (first !== undefined && first.at <= due) return { kind: 'in-time', afterMs: msBetween(from, first.at) }
    if (this.#endOfRun < due) return { kind: 'untried', why: `the run ended before ${boundMs} ms had passed` }
    // A request that was sent just before may still have been on its way.
    const latest = due - ON_ITS_WAY_MS * NS_PER_MS
    const tries = this.#parts.withParts(shard).flatMap((part) => this.#tries.get(part) ?? [])
    const tried = tries.some(
      ({ calledAt, returnedAt, status }) =>
        calledAt <= latest && returnedAt >= from && (status !== 'ok' || returnedAt > due),
    )
    if (!tried) return { kind: 'untried', why: 'there were no writes to it' }
    return { kind: 'late', afterMs: first === undefined ? Infinity : msBetween(from, first.at) }
  }
}

/** The latest commit of a shard before `t`. */
export interface CommittedShard {
  readonly shard: string
  readonly range: number
  readonly token: string
  readonly leader: string
}

export function shardsAt(history: readonly HistoryEvent[], region: string | undefined, t: number): CommittedShard[] {
  const latest = new Map<string, CommittedShard | undefined>()
  for (const commit of eventsOf(history, 'e.commit')) {
    if (commit.t > t || commit.page === 'standby') continue
    if (region !== undefined && commit.region !== region) continue
    const { shard, range, gen, epoch, leader, status } = commit
    latest.set(
      `${commit.region} ${shard}`,
      status === 'gone' ? undefined : { shard, range, token: `g${gen}.e${epoch}`, leader },
    )
  }
  return [...latest.values()].filter((shard) => shard !== undefined)
}
