import type { DataNode } from '@meridian/data-node'
import type { MemoryDisk } from '@meridian/data-node/memory'
import { eventsOf, parseToken, rangeOfShard } from '@meridian/history'
import type { QuarantinedEntry } from '@meridian/history'
import { nameOfRequest, shardPartsOf } from '@meridian/history/checkers'
import { decodeRange, formatToken, parseShardId, RANGE_PREFIX } from '@meridian/topology'
import type { Generation, RangeId, ShardId } from '@meridian/topology'
import type { SimEtcd } from '../store/sim-etcd.ts'
import { finalLogOf } from './final-logs.ts'
import type { RequestOf } from './final-logs.ts'
import type { SimRecorder } from './sim-recorder.ts'

type FinalDisk = Pick<MemoryDisk, 'shards' | 'load' | 'quarantine'>

export interface FinalSources {
  readonly keyspace: string
  /** The newest generation of each range. */
  readonly newest: () => ReadonlyMap<number, Generation>
  readonly disks: ReadonlyMap<string, FinalDisk>
  /** Disks of replaced machines; data that only they had is declared as lost. */
  readonly lostDisks: readonly FinalDisk[]
  /** Of each shard whose log a merge has ended: a disk with the best log at that moment. */
  readonly ended?: ReadonlyMap<ShardId, FinalDisk>
  readonly node: (name: string) => Pick<DataNode, 'status'> | undefined
  readonly requestOf: RequestOf
  /** `shard session/sequence index token` of each write that a node answered as newly applied. */
  readonly answeredAt: ReadonlySet<string>
}

/**
 * Copies the logs of all replicas in their range's newest generation, and reports the quarantine of the others. A log
 * of an older generation does not show the present content of the shard.
 *
 * @returns number of reported entries
 */
export function recordFinalState(recorder: SimRecorder, sources: FinalSources): number {
  const { keyspace, disks, lostDisks, node, requestOf, answeredAt } = sources
  const newest = sources.newest()
  const lost = new Map<string, Map<string, QuarantinedEntry>>()
  const lineages = new Map<ShardId, Lineage>()
  const ranges = new Map<string, number>()
  for (const [name, disk] of disks) {
    const current = new Map<ShardId, number>()
    for (const status of node(name)?.status().shards ?? []) {
      if (status.rangeId !== undefined) ranges.set(status.shardId, status.rangeId)
      if (!isCurrent(status, newest)) continue
      current.set(status.shardId, status.commitIndex)
      noteLineage(status.shardId, disk, lineages)
    }
    for (const entry of finalLogOf(name, disk, keyspace, requestOf, answeredAt, current)) recorder.record(entry)
  }
  for (const [shard, disk] of sources.ended ?? []) {
    noteLineage(shard, disk, lineages)
    const whole = new Map([[shard, Infinity]])
    for (const entry of finalLogOf('merge', disk, keyspace, requestOf, answeredAt, whole)) recorder.record(entry)
  }
  for (const disk of disks.values())
    for (const shard of disk.shards) noteLost(disk.quarantine(shard), shard, requestOf, lineages.get(shard) ?? [], lost)
  // A copy, because the result is kept with the list, and the history still grows.
  const { withParts } = shardPartsOf([...recorder.recorder.events])
  const kept = new Set(eventsOf([...recorder.recorder.events], 'log.entry').map(nameOfRequest))
  // Nobody takes writes that were sent again off a disk that is gone.
  const unlessKept: RequestOf = (item, entry) => {
    const request = requestOf(item, entry)
    return request === undefined || kept.has(nameOfRequest(request)) ? undefined : request
  }
  for (const disk of lostDisks) {
    // After a cut or a merge, only the logs of later shards show where the heir went on.
    for (const [held, shard] of disk.shards.flatMap((id) =>
      withParts(id).map((part) => [id, parseShardId(part)] as const),
    )) {
      const lineage = lineages.get(shard) ?? []
      const gone = (disk.load(held)?.entries ?? []).flatMap((entry) => {
        const fork = lineage.find((run) => run.generation > entry.token.generation && run.first <= entry.index)
        return fork === undefined ? [] : [{ entry, supersededBy: fork.generation }]
      })
      noteLost(gone, shard, unlessKept, lineage, lost)
    }
  }
  let reported = 0
  for (const [place, entries] of lost) {
    const [shard = '', gen = ''] = place.split(' ')
    reported += entries.size
    recorder.record({
      kind: 'quarantine.report',
      shard,
      range: ranges.get(shard) ?? rangeOfShard(shard),
      gen,
      entries: [...entries.values()],
    })
  }
  return reported
}

/** Whether every shard has a replica with a usable log; one that has just moved to another region has none yet. */
export function hasFinalState({
  newest: known,
  disks,
  node,
}: Pick<FinalSources, 'newest' | 'disks' | 'node'>): boolean {
  const newest = known()
  const statuses = [...disks.keys()].flatMap((name) => node(name)?.status().shards ?? [])
  const current = new Set(statuses.filter((status) => isCurrent(status, newest)).map(({ shardId }) => shardId))
  // Of a shard that was cut, only promises are left.
  return statuses.every(({ shardId, role }) => role === 'none' || current.has(shardId))
}

type ShardStatus = ReturnType<DataNode['status']>['shards'][number]

function isCurrent(
  { shardId, rangeId = rangeOfShard(shardId), role, promised, installing }: ShardStatus,
  newest: ReadonlyMap<number, Generation>,
): boolean {
  return role !== 'none' && !installing && parseToken(promised).generation === newest.get(rangeId)
}

/** The first index of each generation in a log. */
type Lineage = { readonly first: number; readonly generation: Generation }[]

function noteLineage(shard: ShardId, disk: FinalDisk, lineages: Map<ShardId, Lineage>): void {
  const { base, entries } = disk.load(shard) ?? { base: undefined, entries: [] }
  const lineage: Lineage = []
  for (const { token, first } of [
    ...(base?.lineage ?? []),
    ...entries.map((entry) => ({ token: entry.token, first: entry.index })),
  ]) {
    if ((lineage.at(-1)?.generation ?? -1n) < token.generation) lineage.push({ first, generation: token.generation })
  }
  const known = lineages.get(shard)
  // The longest one, because other replicas may be behind.
  if (known === undefined || (known.at(-1)?.generation ?? 0n) < (lineage.at(-1)?.generation ?? 0n))
    lineages.set(shard, lineage)
}

function noteLost(
  entries: readonly Pick<ReturnType<FinalDisk['quarantine']>[number], 'entry' | 'supersededBy'>[],
  shard: ShardId,
  requestOf: FinalSources['requestOf'],
  lineage: Lineage,
  lost: Map<string, Map<string, QuarantinedEntry>>,
): void {
  for (const { entry, supersededBy } of entries) {
    // The region may have returned late, when the range had already moved again. The lost generation is the one before
    // the first generation that continued without it.
    const { generation } = entry.token
    const fork = lineage.find((run) => run.generation > generation && run.first <= entry.index)
    const place = `${shard} ${(fork?.generation ?? supersededBy) - 1n}`
    const known = lost.get(place) ?? new Map<string, QuarantinedEntry>()
    lost.set(place, known)
    for (const item of entry.session === '' ? [] : entry.items) {
      const request = requestOf(item, entry)
      const [idx, token] = [String(entry.index), formatToken(entry.token)]
      if (request !== undefined) known.set(`${request.client}/${request.cseq} ${idx}`, { ...request, idx, token })
    }
  }
}

export function newestGenerations({ cluster }: SimEtcd): ReadonlyMap<number, Generation> {
  const ranges = cluster.history.list(RANGE_PREFIX).map(({ value }) => decodeRange(value))
  return new Map(ranges.map(({ rangeId, generation }): [RangeId, Generation] => [rangeId, generation]))
}
