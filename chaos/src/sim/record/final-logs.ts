import type { LogEntry, MemoryDisk, WriteItem } from '@meridian/data-node/memory'
import { valueMark } from '@meridian/history'
import type { HistoryEntry } from '@meridian/history'
import { formatKey, formatToken } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'

/** The request that wrote an item of an entry; undefined: none of this run. */
export type RequestOf = (
  item: WriteItem,
  entry: LogEntry,
) => { readonly client: string; readonly cseq: string } | undefined

/**
 * Copies the logs of a replica from its disk, entry by entry. The disk may not know the latest commit index, but the
 * running process knows it.
 *
 * Whether an item was applied follows from the earlier items of its session in the log. A duplicate is skipped, unless
 * a node answered it as newly applied. The token counts too: a lost generation may have had it at the same index.
 */
export function finalLogOf(
  replica: string,
  disk: Pick<MemoryDisk, 'load'>,
  keyspace: string,
  requestOf: RequestOf,
  answeredAt: ReadonlySet<string>,
  committed: ReadonlyMap<ShardId, number>,
): HistoryEntry[] {
  const entries: HistoryEntry[] = []
  for (const [shard, commitIndex] of committed) {
    const durable = disk.load(shard)
    if (durable === undefined) continue
    const seen = new Set<string>()
    let rows = 0
    for (const entry of durable.entries) {
      const idx = String(entry.index)
      const token = formatToken(entry.token)
      // The values of a merge piece are no requests.
      const items = entry.session === '' && entry.items[0]?.value !== undefined ? [] : entry.items
      if (items.length === 0) {
        rows += 1
        const none = { client: '', cseq: '', key: '', value: '', applied: true }
        entries.push({ kind: 'log.entry', replica, shard, idx, token, ...none })
      }
      for (const item of items) {
        const name = `${entry.session}/${item.sequence}`
        const applied = !seen.has(name) || answeredAt.has(`${shard} ${name} ${idx} ${token}`)
        seen.add(name)
        rows += 1
        const { client = '', cseq = '' } = requestOf(item, entry) ?? {}
        const value = item.value === undefined ? '' : valueMark(item.value)
        const key = `${keyspace}/${formatKey(item.key)}`
        entries.push({ kind: 'log.entry', replica, shard, idx, token, client, cseq, key, value, applied })
      }
    }
    const last = durable.base.index + durable.entries.length
    entries.push({
      kind: 'log.end',
      replica,
      shard,
      first: String(durable.base.index + 1),
      // The last entries may be committed on other disks although they have not arrived on this one.
      committed: String(Math.min(last, Math.max(durable.commitIndex, commitIndex))),
      last: String(last),
      entries: rows,
      lineage: durable.base.lineage.map(({ token, first }) => ({ token: formatToken(token), first: String(first) })),
    })
  }
  return entries
}
