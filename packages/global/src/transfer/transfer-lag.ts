import { formatByteSize, formatMs } from '@meridian/topology'
import type { Position, TransferShard, TransferState, TransferTiming } from './transfer-state.ts'

/** How far a replica is behind its leader: in time if its node tells that, else in entries. */
export interface Lag {
  /** For comparisons: entries, or tenths of a second. */
  readonly steps: number
  /** The range may freeze. */
  readonly isClose: boolean
  readonly text: string
  readonly limit: string
}

export const NO_LAG: Lag = { steps: 0, isClose: true, text: '0 entries', limit: '0 entries' }

/** Whether a replica is one that the next owner can go on with. */
export const counts = (position: Position | undefined): position is Position =>
  position !== undefined && !position.installing && position.obstacle === undefined

/** What a quorum of the shard's replicas may lack of the leader's committed writes. Undefined: not known. */
export function lagOf({ positions, timing }: TransferState, shard: TransferShard, lead: Position): Lag | undefined {
  return shard.replicas
    .map(({ nodeId }) => positions.get(nodeId)?.get(shard.shardId))
    .filter(counts)
    .map((position) => lagBehind(position, lead, timing))
    .toSorted((a, b) => a.steps - b.steps)
    .at(Math.floor(shard.replicas.length / 2))
}

function lagBehind({ behindMs, lastIndex }: Position, lead: Position, timing: TransferTiming): Lag {
  const { lagMsMax, lagEntriesMax } = timing
  if (behindMs !== undefined && behindMs >= 0)
    return { steps: behindMs / 100, isClose: behindMs <= lagMsMax, text: formatMs(behindMs), limit: formatMs(lagMsMax) }
  const entries = lastIndex >= lead.commitIndex ? 0n : lead.commitIndex - lastIndex
  return {
    steps: Number(entries),
    isClose: entries <= lagEntriesMax,
    text: `${entries} entries`,
    limit: `${lagEntriesMax} entries`,
  }
}

/** The end of a note: ": 40 %", or ": 1.2 GiB so far" while a replica does not know the whole. Empty if nothing has arrived. */
export function copyText(positions: readonly Pick<Position, 'installing' | 'copiedBytes' | 'totalBytes'>[]): string {
  const copying = positions.filter(({ installing }) => installing)
  const sum = (of: 'copiedBytes' | 'totalBytes'): number =>
    copying.reduce((bytes, position) => bytes + Number(position[of] ?? 0n), 0)
  const [copied, total] = [sum('copiedBytes'), sum('totalBytes')]
  // The total is an estimate, and a copy that still runs is not complete.
  if (total > 0 && copying.every(({ totalBytes }) => totalBytes !== undefined))
    return `: ${Math.min(99, Math.floor((100 * copied) / total))} %`
  return copied === 0 ? '' : `: ${formatByteSize(copied)} so far`
}

/** The end of a note: the first obstacle that a replica names. Empty if none does. */
export function obstacleText(positions: readonly Position[]): string {
  const found = positions.find(({ obstacle }) => obstacle !== undefined)
  return found === undefined ? '' : `; shard ${found.shardId}: ${found.obstacle}`
}
