import { fromWireToken } from '@meridian/protocol'
import type { LostTransaction, QuarantinedEntry } from '@meridian/protocol'
import { counted, formatKey, formatToken, keyOfBytes } from '@meridian/topology'
import type { NodeId, RegionId, ShardId } from '@meridian/topology'
import { printable, printableBytes } from '../../print/printable.ts'
import { transactionJson, transactionLines } from './print-lost.ts'
import { documentOf } from './whole-transactions.ts'
import { valueJson } from '../rows/print.ts'
import { rowsShown, tableLines } from '../../print/table.ts'
import type { Cell, Layout } from '../../print/table.ts'

/** Maximum rows on a terminal; `--json` prints all. */
const SHARD_ROWS_MAX = 200

/** The quarantined entries of one shard on one node. */
export interface QuarantinedShard {
  readonly region: RegionId
  readonly node: NodeId
  readonly shardId: string
  readonly entries: bigint
}

/** A node that gave no answer. */
export interface SilentNode {
  readonly region: RegionId
  readonly node: NodeId
  readonly error: string
}

/** A list of lost writes that is still owed. Without node and shard: nothing is known of the region. */
export interface PendingList {
  readonly region: RegionId
  readonly node: NodeId | null
  readonly shardId: string | null
  readonly why: string
}

/** An entry with the nodes that keep it; nodes may know different details of it. */
export interface KeptEntry {
  readonly entry: QuarantinedEntry
  readonly nodes: readonly NodeId[]
}

export function quarantineJson(shards: readonly QuarantinedShard[], silent: readonly SilentNode[]) {
  return { shards, silent }
}

export function quarantineLines(
  shards: readonly QuarantinedShard[],
  silent: readonly SilentNode[],
  layout: Layout,
  pending: readonly PendingList[] = [],
): string[] {
  const shown = shards.slice(0, rowsShown(layout, SHARD_ROWS_MAX))
  const hidden = shards.length - shown.length
  const table =
    shards.length === 0
      ? [nothingLine(silent.length === 0 && pending.length === 0)]
      : tableLines(
          [
            { title: 'region' },
            { title: 'node', wrap: true },
            { title: 'shard' },
            { title: 'entries', align: 'right' },
          ],
          shown.map(({ region, node, shardId, entries }) => [region, node, printable(shardId), String(entries)]),
          layout,
        )
  return [
    ...table,
    ...(hidden === 0 ? [] : [layout.paint('faint', `and ${hidden} more; use --json to see all`)]),
    ...owedLines(silent, pending).map((line) => layout.paint('bad', line)),
  ]
}

export const nothingLine = (complete: boolean): string =>
  complete ? 'the quarantine is empty' : 'not known yet: writes may be lost that no node has listed so far'

/** Who still owes a list: one line for each node and reason. */
export function owedLines(silent: readonly SilentNode[], pending: readonly PendingList[]): string[] {
  const told = Map.groupBy(pending, ({ region, node, why }) => `${node === null ? '' : `${node} of `}${region} ${why}`)
  return [
    ...silent.map(({ region, node }) => `${node} of ${region} gave no answer`),
    ...[...told].map(([line, own]) => (own[0]?.shardId === null ? line : `${line} (${counted(own.length, 'shard')})`)),
  ]
}

/** Merges the entries that several nodes keep of a shard, in log order. */
export function mergeKept(
  kept: readonly { readonly node: NodeId; readonly entries: readonly QuarantinedEntry[] }[],
): readonly KeptEntry[] {
  const merged = new Map<string, { entry: QuarantinedEntry; nodes: NodeId[] }>()
  const all = kept.flatMap(({ entries }) => entries)
  const received = new Set(all.flatMap((entry) => requestOf(entry, 'source') ?? []))
  for (const { node, entries } of kept) {
    const seen = new Map<string, number>()
    for (const entry of entries) {
      // The database of a mixed transaction's tenant may list the same global rows as the standbys.
      if (received.has(requestOf(entry, 'ofTenant') ?? '')) continue
      const contents = contentsOf(entry)
      // The parts of a large transaction may be equal, in a table without a key.
      seen.set(contents, (seen.get(contents) ?? 0) + 1)
      const id = `${seen.get(contents)} ${contents}`
      const known = merged.get(id)
      if (known === undefined) merged.set(id, { entry, nodes: [node] })
      else {
        known.nodes.push(node)
        const better = known.entry.remains && !entry.remains ? entry : known.entry
        known.entry = { ...better, committed: known.entry.committed || entry.committed }
      }
    }
  }
  // Each PostgreSQL database numbers its own entries, so only the clocks order those of several.
  const timeOf = ({ entry }: KeptEntry): number => (kept.length > 1 && entry.transaction?.committedWallMs) || 0
  return [...merged.values()].toSorted(
    (a, b) => timeOf(a) - timeOf(b) || Number((a.entry.entry?.index ?? 0n) - (b.entry.entry?.index ?? 0n)),
  )
}

/** The request of the mixed transaction whose global rows the entry has, if its document has this field too. */
function requestOf({ transaction }: QuarantinedEntry, field: 'source' | 'ofTenant'): string | undefined {
  const document = transaction && documentOf(transaction)
  return document?.[field] === undefined ? undefined : document.request
}

/** What is equal if two nodes keep the same entry, as two standbys do after a promotion. */
function contentsOf({ entry, transaction }: QuarantinedEntry): string {
  if (transaction === undefined) return `${entry?.index} ${formatToken(fromWireToken(entry?.token))}`
  return `${transaction.id} ${transaction.committedWallMs} ${transaction.sql || transaction.document}`
}

export function keptJson(shard: ShardId, entries: readonly KeptEntry[], more: boolean) {
  return { shardId: shard, entries: entries.map(keptEntryJson), more }
}

function keptEntryJson({ entry: { entry, committed, supersededBy, remains, transaction }, nodes }: KeptEntry) {
  const { generation, epoch } = fromWireToken(entry?.token)
  return {
    index: entry?.index ?? 0n,
    token: { generation, epoch },
    committed,
    supersededBy,
    remains,
    nodes,
    ...(transaction && { transaction: transactionJson(transaction) }),
    session: entry?.session ?? '',
    items: (entry?.items ?? []).map(({ sequence, key, value }) => ({
      sequence,
      key: formatKey(keyOfBytes(key)),
      ...(value === undefined ? { value: null, valueBase64: null } : valueJson(value)),
    })),
  }
}

/** The entries of a shard are all transactions of a database, or none. */
export const transactionsOf = (entries: readonly KeptEntry[]): LostTransaction[] =>
  entries.flatMap(({ entry }) => entry.transaction ?? [])

/** One row per transaction, or per written key: that is what an operator writes again. */
export function keptLines(entries: readonly KeptEntry[], more: boolean, layout: Layout, complete = true): string[] {
  if (entries.length === 0) return [nothingLine(complete)]
  const transactions = transactionsOf(entries)
  const table = transactions.length > 0 ? transactionLines(transactions, layout) : keyLines(entries, layout)
  return more ? [...table, layout.paint('faint', 'and more; raise --limit to see them')] : table
}

function keyLines(entries: readonly KeptEntry[], layout: Layout): string[] {
  return tableLines(
    [
      { title: 'index', align: 'right' },
      { title: 'token' },
      { title: 'committed' },
      { title: 'lost to' },
      { title: 'key', wrap: true },
      { title: 'value', wrap: true },
    ],
    entries.flatMap(rowsOf),
    layout,
  )
}

function rowsOf({ entry: { entry, committed, supersededBy, remains } }: KeptEntry): Cell[][] {
  const head: Cell[] = [
    String(entry?.index ?? 0n),
    formatToken(fromWireToken(entry?.token)),
    committed ? { text: 'yes', tone: 'bad' } : 'not known',
    `g${supersededBy}`,
  ]
  const items = entry?.items ?? []
  if (items.length === 0) return [[...head, { text: remains ? 'trimmed' : 'barrier', tone: 'faint' }, '']]
  return items.map(({ key, value }) => [
    ...head,
    formatKey(keyOfBytes(key)),
    value === undefined ? { text: 'deleted', tone: 'faint' } : printableBytes(value),
  ])
}
