import type { MeridianClient, ReadOptions } from '@meridian/client'
import { valueMark } from '@meridian/history'
import type { Recorder, RowEvent } from '@meridian/history'
import { fromWireToken } from '@meridian/protocol'
import type { QuarantinedEntry } from '@meridian/protocol'
import { formatKey, formatToken, keyOfText, parseShardId } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'

/** Records all rows of a keyspace. If the read fails, it records nothing, so it can be repeated. */
export async function recordRows(
  recorder: Recorder,
  client: Pick<MeridianClient, 'scan'>,
  keyspace: KeyspaceName,
  options: ReadOptions,
): Promise<void> {
  const rows: RowEvent[] = []
  for await (const { key, value, index } of client.scan(
    keyspace,
    { start: keyOfText(''), end: keyOfText('') },
    options,
  ))
    rows.push({ kind: 'row', keyspace, key: formatKey(key), value: valueMark(value), index: index.toString() })
  for (const row of rows) recorder.record(row)
  recorder.record({ kind: 'scan', keyspace, rows: rows.length })
}

/** The quarantined entries of one shard. Copies of an entry on several nodes count once. */
export interface ShardQuarantine {
  readonly shard: string
  readonly entries: readonly QuarantinedEntry[]
}

/**
 * What the nodes at these addresses have in quarantine, for each of these shards.
 *
 * @throws MeridianError when a node does not answer
 */
export async function quarantineAt(
  { nodes }: Pick<MeridianClient, 'nodes'>,
  addresses: readonly string[],
  shards: readonly string[],
  signal: AbortSignal,
): Promise<ShardQuarantine[]> {
  const found = new Map(shards.map((shard) => [shard, new Map<string, QuarantinedEntry>()]))
  for (const address of new Set(addresses)) {
    for (const { shardId, quarantinedEntries } of await nodes.allPositions(address, { signal })) {
      const merged = found.get(shardId)
      if (merged === undefined || quarantinedEntries === 0n) continue
      for await (const copy of nodes.quarantine(address, parseShardId(shardId), { signal })) {
        // Each PostgreSQL database numbers its own entries, so theirs are never copies of each other.
        const source = copy.transaction === undefined ? '' : address
        const id = `${source} ${copy.entry?.index} ${formatToken(fromWireToken(copy.entry?.token))}`
        const known = merged.get(id) ?? copy
        // The remains of a trimmed entry tell less. One node may know that it was committed, and the others not.
        merged.set(id, { ...(known.remains ? copy : known), committed: known.committed || copy.committed })
      }
    }
  }
  return [...found].map(([shard, merged]) => ({ shard, entries: [...merged.values()] }))
}

/** One report for each shard. Without shards there is one too: it says that the quarantine was read. */
export function recordQuarantine(recorder: Recorder, quarantine: readonly ShardQuarantine[]): void {
  for (const { shard, entries } of quarantine.length > 0 ? quarantine : [{ shard: '', entries: [] }]) {
    const logged = entries.flatMap(({ entry }) => (entry === undefined || entry.session === '' ? [] : [entry]))
    recorder.record({
      kind: 'quarantine.report',
      shard,
      range: 0,
      gen: String(entries[0]?.entry?.token?.generation ?? 0n),
      entries: logged.flatMap(({ session, items, index }) =>
        items.map(({ sequence }) => ({ client: session, cseq: String(sequence), idx: String(index) })),
      ),
    })
  }
}
