import { eventsOf } from '../events/event.ts'
import type { EventOf } from '../events/event.ts'
import { oncePerHistory } from './once-per-history.ts'
import { nameOfRequest } from './operations.ts'

/** The committed log of one shard, merged from all copies made after the run. */
export interface FinalLog {
  readonly shard: string
  /** Everything from `first` to `last` was copied from some replica. */
  readonly first: bigint
  readonly committed: bigint
  /** For the part below `first`: which leader wrote from which index on, as far as replicas remember, in order. */
  readonly lineage: readonly Run[]
  /** Items ordered by index; items with the same index are next to each other. */
  readonly items: readonly LogItem[]
  /** Copies that differ below the index that both call committed, or a copy that has one item twice. */
  readonly conflicts: readonly string[]
}

/** A part of the log that one leader wrote. */
export interface Run {
  readonly token: string
  readonly first: bigint
}

export interface LogItem {
  readonly idx: bigint
  readonly token: string
  /** The request's name as its client has it; empty for entries without a request. */
  readonly request: string
  readonly key: string
  readonly value: string
  readonly applied: boolean
}

export interface FinalLogs {
  readonly logs: ReadonlyMap<string, FinalLog>
  /** Incomplete copies; they are not used. */
  readonly broken: readonly string[]
}

export const finalLogsOf = oncePerHistory((history): FinalLogs => {
  const entries = Map.groupBy(eventsOf(history, 'log.entry'), ({ replica, shard }) => `${replica} ${shard}`)
  const broken: string[] = []
  const copies = new Map<string, EventOf<'log.end'>[]>()
  for (const end of eventsOf(history, 'log.end')) {
    const copied = entries.get(`${end.replica} ${end.shard}`)?.length ?? 0
    if (copied !== end.entries) broken.push(`${end.replica} of shard ${end.shard}: ${copied} of ${end.entries} rows`)
    else copies.set(end.shard, [...(copies.get(end.shard) ?? []), end])
  }
  const logs = new Map<string, FinalLog>()
  for (const [shard, ends] of copies) {
    logs.set(
      shard,
      together(
        shard,
        ends.map((end) => ({ end, entries: entries.get(`${end.replica} ${shard}`) ?? [] })),
      ),
    )
  }
  return { logs, broken }
})

interface Copy {
  readonly end: EventOf<'log.end'>
  readonly entries: readonly EventOf<'log.entry'>[]
}

function together(shard: string, copies: readonly Copy[]): FinalLog {
  const conflicts: string[] = []
  const byIndex = new Map<bigint, { readonly replica: string; readonly items: readonly LogItem[]; text: string }>()
  for (const { end, entries } of copies) {
    const committed = BigInt(end.committed)
    const own = Map.groupBy(entries.map(itemOf), ({ idx }) => idx)
    for (const [idx, items] of own) {
      if (idx > committed) continue
      const text = items.map(textOf).toSorted().join(', ')
      const known = byIndex.get(idx)
      if (known === undefined) byIndex.set(idx, { replica: end.replica, items, text })
      else if (known.text !== text)
        conflicts.push(`index ${idx} is ${known.text} at ${known.replica} and ${text} at ${end.replica}`)
    }
    for (let idx = BigInt(end.first); idx <= committed; idx += 1n) {
      if (!own.has(idx)) conflicts.push(`index ${idx} is missing at ${end.replica}`)
    }
  }
  const first = copies.map(({ end }) => BigInt(end.first)).reduce((a, b) => (a < b ? a : b))
  const committed = copies.map(({ end }) => BigInt(end.committed)).reduce((a, b) => (a > b ? a : b))
  const indexes = [...byIndex.keys()].toSorted((a, b) => (a < b ? -1 : 1))
  const lineage = copies.find(({ end }) => BigInt(end.first) === first)?.end.lineage?.map(runOf) ?? []
  return { shard, first, committed, lineage, conflicts, items: indexes.flatMap((idx) => byIndex.get(idx)?.items ?? []) }
}

/** The token under which `idx`, below the copied part, was written; undefined if replicas no longer know it. */
export function trimmedTokenAt({ lineage }: FinalLog, idx: bigint): string | undefined {
  return lineage.findLast((run) => run.first <= idx)?.token
}

const runOf = ({ token, first }: { readonly token: string; readonly first: string }): Run => ({
  token,
  first: BigInt(first),
})

function itemOf({ idx, token, client, cseq, key, value, applied }: EventOf<'log.entry'>): LogItem {
  const request = client === '' ? '' : nameOfRequest({ client, cseq })
  return { idx: BigInt(idx), token, request, key, value, applied }
}

const textOf = ({ token, request, key, value }: LogItem): string =>
  `${request === '' ? 'an entry without a request' : `${request} ${key}${value}`} under ${token}`
