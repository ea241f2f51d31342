import { compareTokens } from '@meridian/topology'
import type { NodeId, OperationId, RangeDescriptor, ShardId, Token } from '@meridian/topology'
import type { TransferEntry, TransferPhase } from '../journal/journal.ts'
import { copyText, counts, lagOf, NO_LAG, obstacleText } from './transfer-lag.ts'
import type {
  NodePlace,
  Position,
  TransferEffect,
  TransferFacts,
  TransferPage,
  TransferShard,
  TransferState,
} from './transfer-state.ts'

/**
 * - `paged`: the target has a standby page.
 * - `close`: the target lacks few entries.
 * - `barred`: every barrier is known.
 * - `caught`: for every shard, a quorum of the target's replicas holds the barrier.
 * - `owned`: G shows the commit.
 * - `cleaned`: the source is a standby and the target leads.
 * - `late`: there was no progress for too long, or the transfer is to be given up.
 * - `lost`: G shows that the range no longer carries this transfer.
 * - `thawed`: the source takes writes again.
 */
export const TRANSFER_SIGNALS = [
  'paged',
  'close',
  'barred',
  'caught',
  'owned',
  'cleaned',
  'late',
  'lost',
  'thawed',
] as const
export type TransferSignal = (typeof TRANSFER_SIGNALS)[number]

export interface Finding {
  /** Leads to the next phase. Undefined: the transfer still waits. */
  readonly signal: TransferSignal | undefined
  readonly note: string
  /** What the journal says instead while the transfer waits. */
  readonly doing?: string
  readonly score: number
  readonly asks: readonly TransferEffect[]
  /** A replica of the target is being filled, which the score does not show. */
  readonly installing: boolean
  /** Why waiting is of no use. */
  readonly refusal?: string
}

export const isFrozenStage = (phase: TransferPhase): boolean =>
  phase === 'freeze' || phase === 'catch-up' || phase === 'commit'

/** The name of its freeze in pages and in questions for barriers. */
export const freezeOf = ({ freezeId, operation }: TransferEntry): OperationId => freezeId ?? operation

/** Whether log position `a` is before `b`. Tokens are compared first. */
export function isBehind(a: { token: Token; index: bigint }, b: { token: Token; index: bigint }): boolean {
  const order = compareTokens(a.token, b.token)
  return order === 0 ? a.index < b.index : order < 0
}

/** What the pages and answers show about the transfer. Pure. */
export function find(state: TransferState, facts: TransferFacts): Finding {
  const { entry, range } = facts
  const { phase } = state
  const waits = (note: string, more: Partial<Finding> = {}): Finding => ({
    signal: undefined,
    note,
    score: 0,
    asks: [],
    installing: false,
    ...more,
  })
  if (phase === 'done' || phase === 'aborted') return waits(state.note)
  if (phase === 'clean') return cleaning(facts, waits)
  if (phase === 'aborting') {
    // After a takeover, nothing is frozen for this transfer any more, even if the old page never changes.
    if (range !== undefined && range.owner !== entry.source) return waits(entry.note, { signal: 'thawed' })
    const { source } = facts
    if (source === undefined) return waits(`for ${entry.source} to publish its page`)
    if (source.frozenFor === freezeOf(entry)) return waits(`for ${entry.source} to thaw`)
    return waits(entry.note, { signal: 'thawed' })
  }
  const lost = whyLost(entry, range)
  if (lost !== undefined) return waits(lost, { signal: 'lost' })
  const { source, target } = facts
  if (target === undefined || target.generation !== entry.generation || target.role !== 'standby') {
    return waits(`for ${entry.target} to follow the range`)
  }
  if (phase === 'prepare') return waits(`copying to ${entry.target}`, { signal: 'paged' })
  if (source === undefined || source.generation !== entry.generation || source.role !== 'owner') {
    return waits(`for ${entry.source} to publish its page`)
  }
  switch (phase) {
    case 'follow':
      return following(state, entry, source, target, waits)
    case 'freeze':
      return barring(state, entry, source, waits)
    case 'catch-up':
      return catchingUp(state, entry, target, waits)
    case 'commit':
      // Checked again before each attempt, because replicas may have changed.
      return catchingUp(state, entry, target, waits)
  }
}

type Waits = (note: string, more?: Partial<Finding>) => Finding

/** Why the range no longer carries this transfer. Undefined: it does. */
function whyLost(entry: TransferEntry, range: RangeDescriptor | undefined): string | undefined {
  if (range === undefined) return 'the range is gone'
  const carried = range.status === 'moving' || range.status === 'frozen'
  if (carried && range.operation === entry.operation) return undefined
  if (range.owner !== entry.source) return `${range.owner} owns the range since ${range.operation}`
  return `${range.operation} ended it`
}

function cleaning({ entry, range, source, target }: TransferFacts, waits: Waits): Finding {
  // Later changes of owner do not concern this transfer.
  const since = range === undefined || range.owner !== entry.target || range.generation !== entry.generation + 1n
  if (since) return waits('moved; the owner has changed again since', { signal: 'cleaned' })
  const led = target?.role === 'owner' && target.generation === range.generation
  if (!led || target.shards.some(({ leader }) => leader === undefined)) {
    return waits(`for ${entry.target} to name its leaders`, { score: 0 })
  }
  if (source?.role !== 'standby' || source.generation !== range.generation) {
    return waits(`for ${entry.source} to become a standby`, { score: 1 })
  }
  return waits('moved', { signal: 'cleaned', score: 2 })
}

function following(
  state: TransferState,
  entry: TransferEntry,
  source: TransferPage,
  target: TransferPage,
  waits: Waits,
): Finding {
  const asks = [...asksOf(target, 'replicas'), ...asksOf(source, 'leader')]
  const lags = target.shards.flatMap((shard) => {
    const leads = source.shards.find(({ shardId }) => shardId === shard.shardId)?.leader
    const lead = leads === undefined ? undefined : state.positions.get(leads.nodeId)?.get(shard.shardId)
    return (lead && lagOf(state, shard, lead)) ?? []
  })
  const [known, all] = [lags.length, target.shards.length]
  const far = all - lags.filter((lag) => lag.isClose).length
  const worst = lags.reduce((one, other) => (other.steps > one.steps ? other : one), lags[0] ?? NO_LAG)
  const score = known * 1_000_000_000 - far * 1_000_000 - Math.min(999_999, worst.steps)
  const told = positionsOf(state, target.shards)
  const different = told.filter(({ comparison }) => comparison === 'different')
  if (different.length > 0) {
    const refusal = `${entry.target} has other data than ${entry.source}${obstacleText(different)}`
    return waits(refusal, { refusal })
  }
  if (far > 0 || all !== source.shards.length) {
    const installing = told.some((position) => position.installing)
    const howFar = installing || known < all ? copyText(told) : `: behind by ${worst.text} at worst`
    const end = howFar + obstacleText([...told, ...positionsOf(state, source.shards)])
    const doing = `${told.length === 0 ? 'waiting for an answer from' : 'copying to'} ${entry.target}${end}`
    return waits(`for ${entry.target} to copy${end}`, { doing, asks, score, installing })
  }
  if (told.some(({ comparison = 'passed' }) => comparison !== 'passed'))
    return waits(`for ${entry.target} to compare its data with ${entry.source}`, { asks, score })
  return waits(`${entry.target} lacks at most ${worst.limit} of any shard`, { signal: 'close', asks })
}

export function positionsOf({ positions }: TransferState, shards: readonly TransferShard[]): Position[] {
  return shards.flatMap(({ shardId, replicas }) =>
    replicas.flatMap(({ nodeId }) => positions.get(nodeId)?.get(shardId) ?? []),
  )
}

function barring(state: TransferState, entry: TransferEntry, source: TransferPage, waits: Waits): Finding {
  const missing = source.shards.filter(({ shardId }) => !state.barriers.has(shardId))
  const score = source.shards.length - missing.length
  if (missing.length === 0) return waits('every barrier is known', { signal: 'barred', score })
  // The question may arrive before the freeze. The leader then holds it, and answers as soon as it can.
  const asks = asksOf({ ...source, shards: missing }, 'barriers')
  const frozen = source.frozenFor === freezeOf(entry)
  const what = frozen ? `${missing.length} of ${source.shards.length} barriers` : `${entry.source} to freeze its page`
  return waits(`for ${what}`, { asks, score: frozen ? score + 1 : 0 })
}

function catchingUp(state: TransferState, entry: TransferEntry, target: TransferPage, waits: Waits): Finding {
  const behind = target.shards.filter((shard) => !holdsBarrier(state, shard))
  const score = target.shards.length - behind.length
  // If the target does not follow a shard, the entries up to that shard's barrier would be lost.
  const strange = [...state.barriers.keys()].some((id) => !target.shards.some(({ shardId }) => shardId === id))
  if (behind.length === 0 && !strange) return waits(`${entry.target} holds every barrier`, { signal: 'caught', score })
  const note = `for ${entry.target} to hold the barriers of ${behind.length} of ${target.shards.length} shards`
  return waits(note + obstacleText(positionsOf(state, behind)), {
    asks: asksOf({ ...target, shards: behind }, 'replicas'),
    score,
  })
}

/** Whether every quorum that the target's next leader may seal has a replica with all acknowledged writes. */
function holdsBarrier({ barriers, positions }: TransferState, shard: TransferShard): boolean {
  const barrier = barriers.get(shard.shardId)
  if (barrier === undefined) return false
  const holders = (replicas: readonly NodePlace[]): boolean => {
    const holding = replicas.filter(({ nodeId }) => {
      const position = positions.get(nodeId)?.get(shard.shardId)
      if (!counts(position) || position.lastIndex < barrier.index) return false
      return compareTokens(position.lastToken, barrier.token) >= 0
    })
    return holding.length >= Math.floor(replicas.length / 2) + 1
  }
  return holders(shard.replicas) && (shard.prior === undefined || holders(shard.prior))
}

function asksOf(page: TransferPage, what: 'replicas' | 'leader' | 'barriers'): TransferEffect[] {
  const byNode = new Map<NodeId, { node: NodePlace; shards: ShardId[] }>()
  for (const shard of page.shards) {
    const places = what === 'replicas' ? [...shard.replicas, ...(shard.prior ?? [])] : [shard.leader]
    for (const node of places) {
      if (node === undefined) continue
      const asked = byNode.get(node.nodeId)
      if (asked === undefined) byNode.set(node.nodeId, { node, shards: [shard.shardId] })
      else if (asked.shards.at(-1) !== shard.shardId) asked.shards.push(shard.shardId)
    }
  }
  const kind = what === 'barriers' ? 'ask-barriers' : 'ask-positions'
  return [...byNode.values()].map((ask) => ({ kind, ...ask }))
}
