import type { RegionApi } from '@meridian/agent'
import type { Clock, Logger } from '@meridian/loop'
import type { Successor } from '@meridian/protocol'
import {
  EMPTY_KEY,
  generation,
  KEY_BYTES_MAX,
  keyOfBytes,
  MeridianError,
  parseShardId,
  rangeContains,
} from '@meridian/topology'
import type { Generation, Key, KeyRange, NodeId, ShardId } from '@meridian/topology'
import type { KeyHistory } from '../replica/key-history.ts'
import type { LogEntry, WriteItem } from '../replica/log-entry.ts'
import type { Comparison, Quarantined } from '../replica/quarantine.ts'
import type { SequenceStatus } from '../replica/session-table.ts'
import type { NodeStorage, QuarantinePlace, ShardKeys } from '../storage/node-storage.ts'
import { toWireKey } from '../wire.ts'
import { NODE_LIMITS } from './node-config.ts'
import type { ReplicaPeers } from './replica-peers.ts'
import type { ShardHost } from './shard-host.ts'

export interface LostWritesOptions {
  readonly nodeId: NodeId
  /** Empty until the region has told all shards of this node. */
  readonly hosts: () => Iterable<ShardHost>
  readonly storage: Pick<NodeStorage, 'quarantine' | 'reduceQuarantine'>
  readonly api: Pick<RegionApi, 'ask'>
  readonly peers: Pick<ReplicaPeers, 'compareLog'>
  readonly clock: Clock
  readonly log: Logger
}

/** The last search of a quarantine for writes that were sent again. */
interface Check {
  readonly version: number
  readonly atMs: number
  /** Until the next one. It doubles, because a client sends a write again soon or never. */
  readonly pauseMs: number
}

type PastKeys = ShardKeys & { readonly generation: Generation }

/**
 * Makes the quarantine of this node exact, whatever has become of its shards (L11). It compares logs that no leader continues
 * with the shards that have their keys now. And it takes writes out of the quarantine that these shards have applied.
 */
export class LostWrites {
  readonly #options: LostWritesOptions
  readonly #checks = new WeakMap<ShardHost, Check>()
  /** When each kind of work was last tried. A log that needs no comparison is tried for ever, and must not delay its check. */
  readonly #triedMs = { comparison: new WeakMap<ShardHost, number>(), check: new WeakMap<ShardHost, number>() }

  constructor(options: LostWritesOptions) {
    this.#options = options
  }

  /** Whether the quarantine may have writes that clients sent again, and that were applied after the takeover. */
  isUnchecked(host: ShardHost): boolean {
    if (host.position.quarantined === 0 || host.keys === undefined) return false
    return this.#checks.get(host)?.version !== host.quarantineVersion
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, hosts } = this.#options
    for (;;) {
      await clock.sleep(NODE_LIMITS.lossesEveryMs, signal)
      const unused = this.#due(hosts(), this.#triedMs.comparison, isUncompared)
      for (const some of chunks(unused, NODE_LIMITS.releasesMax))
        await this.#attempt(() => this.#compareAll(some, signal), signal)
      const unchecked = this.#due(hosts(), this.#triedMs.check, (host) => this.#needsCheck(host))
      await this.#each(unchecked, (host) => this.#check(host, signal), signal)
    }
  }

  /** The hosts that need work and were not tried just before. They count as tried from now on. */
  #due(
    hosts: Iterable<ShardHost>,
    triedMs: WeakMap<ShardHost, number>,
    needsWork: (host: ShardHost) => boolean,
  ): ShardHost[] {
    const nowMs = this.#options.clock.nowMs()
    const due = [...hosts].filter(
      (host) => needsWork(host) && nowMs - (triedMs.get(host) ?? -Infinity) >= NODE_LIMITS.lossesRetryMs,
    )
    for (const host of due) triedMs.set(host, nowMs)
    return due
  }

  #needsCheck(host: ShardHost): boolean {
    if (this.isUnchecked(host)) return true
    const check = this.#checks.get(host)
    return (
      check !== undefined && host.position.quarantined > 0 && this.#options.clock.nowMs() - check.atMs >= check.pauseMs
    )
  }

  async #each<T>(items: readonly T[], work: (item: T) => Promise<void>, signal: AbortSignal): Promise<void> {
    for (const some of chunks(items, NODE_LIMITS.lossListsMax))
      await Promise.all(some.map((item) => this.#attempt(() => work(item), signal)))
  }

  async #attempt(work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    try {
      await work()
    } catch (error) {
      signal.throwIfAborted()
      this.#options.log.debug({ err: error }, 'lost writes not listed yet')
    }
  }

  async #compareAll(hosts: readonly ShardHost[], signal: AbortSignal): Promise<void> {
    const logs = hosts.flatMap((host) => {
      const { keys, position } = host
      return keys === undefined ? [] : [{ host, last: position.last, keys }]
    })
    const past = logs.map(({ keys, last }) => ({ ...keys, generation: last.token.generation }))
    const found = await this.#successors(past, signal)
    const owed = logs
      .map((log, at) => ({ ...log, successors: found[at] ?? [] }))
      .filter(({ successors }) => successors.length > 0)
    await this.#each(
      owed,
      async ({ host, last, successors }) => {
        await host.keepLeftBehind(last, await this.#compare(successors, host.writes, signal))
        this.#triedMs.check.delete(host)
      },
      signal,
    )
  }

  /** Entries that were trimmed stay as they are: their sequences are not certain. */
  async #check(host: ShardHost, signal: AbortSignal): Promise<void> {
    const { storage, clock } = this.#options
    const { shardId, keys, quarantineVersion: version } = host
    if (keys === undefined) return
    for (let after: QuarantinePlace | undefined; ;) {
      const rows = storage.quarantine(shardId, after, NODE_LIMITS.quarantineRowsMax)
      after = rows.at(-1)?.entry
      if (after === undefined) break
      const entries = rows.filter(({ remains }) => !remains).map(({ entry }) => entry)
      const span = keysOf(entries)
      if (span === undefined) continue
      const [successors = []] = await this.#successors([{ ...keys, ...span, generation: generation(0) }], signal)
      if (successors.length === 0 || successors.some((successor) => mayHaveWritten(successor, rows))) return
      const { statuses } = await this.#compare(successors, entries, signal)
      await this.#reduce(shardId, entries, (item) => statuses.get(item) !== 'applied')
      host.countQuarantine()
    }
    const before = this.#checks.get(host)
    const pauseMs = before?.version === version ? 2 * before.pauseMs : NODE_LIMITS.lossesRetryMs
    this.#checks.set(host, { version, atMs: clock.nowMs(), pauseMs })
  }

  async #reduce(shard: ShardId, entries: readonly LogEntry[], isLost: (item: WriteItem) => boolean): Promise<void> {
    const reduced = entries
      .filter(({ items }) => !items.every(isLost))
      .map((entry) => ({ ...entry, items: entry.items.filter(isLost) }))
    if (reduced.length === 0) return
    await this.#options.storage.reduceQuarantine(shard, reduced)
    this.#options.log.info({ shard, entries: reduced.length }, 'writes that were sent again left the quarantine')
  }

  async #successors(all: readonly PastKeys[], signal: AbortSignal): Promise<Successor[][]> {
    const { nodeId, api } = this.#options
    const past = all.map((each) => ({
      keyspace: each.keyspace,
      start: toWireKey(each.start),
      end: toWireKey(each.end),
      generation: each.generation,
    }))
    const { successions } = await api.ask((client) =>
      client.findSuccessors({ nodeId, past }, { timeoutMs: NODE_LIMITS.releaseMs, signal }),
    )
    return successions.map(({ successors }) => successors)
  }

  /** Asks each successor about the writes to its keys. @throws MeridianError */
  async #compare(
    successors: readonly Successor[],
    entries: readonly LogEntry[],
    signal: AbortSignal,
  ): Promise<Comparison> {
    const writes = entries.flatMap(({ session, items }) => items.map((item) => ({ session, item })))
    const statuses = new Map<WriteItem, SequenceStatus['kind']>()
    const histories: KeyHistory[] = []
    for (const successor of successors) {
      const keys = boundsOf(successor)
      const own = writes.filter(({ item }) => rangeContains(keys, item.key))
      if (successor.shardId === '') {
        for (const { item } of own) statuses.set(item, 'fresh')
        histories.push({ ...keys, ends: [] })
        continue
      }
      const [first = [], ...more] = chunks(own, NODE_LIMITS.comparedWritesMax)
      for (const some of [first, ...more]) {
        const ids = some.map(({ session, item }) => ({ session, sequence: item.sequence }))
        const shard = parseShardId(successor.shardId)
        const answer = await this.#options.peers.compareLog(successor.leaderAddress, shard, ids, signal)
        if (answer.generation !== successor.generation)
          throw new MeridianError('GENERATION_MISMATCH', `shard ${shard} is led under generation ${answer.generation}`)
        for (const [at, { item }] of some.entries()) statuses.set(item, answer.statuses[at] ?? 'fresh')
        if (some === first) histories.push(...answer.histories)
      }
    }
    const highest = successors.reduce((most, each) => (each.generation > most ? each.generation : most), 0n)
    return { generation: generation(highest), histories, statuses }
  }
}

function isUncompared({ position, keys, isCompared }: ShardHost): boolean {
  return position.role === 'none' && position.last.index > 0 && keys !== undefined && !isCompared
}

const boundsOf = ({ start, end }: Successor): KeyRange => ({ start: keyOfBytes(start), end: keyOfBytes(end) })

/** A server that is behind may name the leader of the lost region. That one has applied the writes that were lost. */
function mayHaveWritten(successor: Successor, rows: readonly Quarantined[]): boolean {
  const keys = boundsOf(successor)
  return rows.some(
    ({ entry, supersededBy }) =>
      successor.generation <= entry.token.generation &&
      successor.generation < supersededBy &&
      entry.items.some(({ key }) => rangeContains(keys, key)),
  )
}

/** An interval with all their keys. After a cut, a log has keys of other shards too. */
function keysOf(entries: readonly LogEntry[]): KeyRange | undefined {
  const keys = entries.flatMap(({ items }) => items.map(({ key }) => key)).toSorted()
  const [start, last] = [keys[0], keys.at(-1)]
  if (start === undefined || last === undefined) return undefined
  return { start, end: last.length < KEY_BYTES_MAX ? (`${last}\0` as Key) : EMPTY_KEY }
}

function chunks<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size))
}
