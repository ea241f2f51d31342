import type { Assignments } from '@meridian/agent'
import type { RangeGeneration } from '@meridian/agent/fence'
import { fromWireToken } from '@meridian/protocol'
import type { ShardRecord } from '@meridian/protocol'
import {
  generation,
  getOrInsert,
  keyOfBytes,
  nodeId,
  operationId,
  parseShardId,
  rangeId,
  rangesOverlap,
} from '@meridian/topology'
import type { NodeEpoch, NodeId, ShardId } from '@meridian/topology'
import { byStart } from '../db/key-sets.ts'
import { memo } from '../db/memo.ts'
import type { Duty } from './plan/step.ts'

const pairs = new WeakMap<Duty, RangeGeneration>()

export const pairOf = (duty: Duty): RangeGeneration =>
  getOrInsert(pairs, duty, () => ({ rangeId: duty.rangeId, generation: generation(duty.generation) }))

export const ledPairs = memo((duties: readonly Duty[]): RangeGeneration[] => {
  const led = duties.filter(({ role }) => role === 'leader')
  // The shards of a range are neighbours.
  return led
    .filter((duty, at) => duty.rangeId !== led[at - 1]?.rangeId || duty.generation !== led[at - 1]?.generation)
    .map(pairOf)
})

export const dutiesByShard = memo(
  (duties: readonly Duty[]): ReadonlyMap<ShardId, Duty> => new Map(duties.map((duty) => [duty.shard, duty])),
)

/** While ranges are cut or merged, the old shards and the new may both be assigned. The later generation counts. */
function withoutOverlaps(sorted: readonly Duty[]): Duty[] {
  const kept: Duty[] = []
  for (const duty of sorted) {
    const last = kept.at(-1)
    if (last === undefined || !rangesOverlap(last, duty)) kept.push(duty)
    else if (last.generation < duty.generation) kept[kept.length - 1] = duty
  }
  return kept
}

/** One getter for all duties. With one of its own, V8 keeps each duty as a dictionary, which slows every walk over them. */
const LEASED = {
  enumerable: true,
  get(this: Duty & Pick<DutiesOptions, 'isLeased'>): boolean {
    return this.isLeased(pairOf(this))
  },
}

interface DutiesOptions {
  readonly self: NodeId
  readonly life: NodeEpoch
  /** That of the database. */
  readonly keyspace: string
  readonly isLeased: (pair: RangeGeneration) => boolean
}

/** What the region has told one life of the node. */
export class Duties {
  readonly life: NodeEpoch
  /** As in `Facts.duties`. Undefined until the region has told them all. It stays the same object until they change. */
  all: readonly Duty[] | undefined
  readonly #options: DutiesOptions
  #sorted: readonly Duty[] = []
  /** By shard. */
  readonly #foreign = new Map<string, string>()

  constructor(options: DutiesOptions) {
    this.#options = options
    this.life = options.life
  }

  /** @returns the duties that the message has ended or replaced, and those that it has brought */
  apply({ complete, shards, removed }: Assignments): Readonly<Record<'ended' | 'given', readonly Duty[]>> {
    const named = new Set<string>([...removed, ...shards.map(({ shardId }) => shardId)])
    if (!complete && (this.all === undefined || named.size === 0)) return { ended: [], given: [] }
    for (const shard of complete ? [...this.#foreign.keys()] : named) this.#foreign.delete(shard)
    const { own = [], foreign = [] } = Object.groupBy(shards, ({ keyspace }) =>
      keyspace === this.#options.keyspace ? 'own' : 'foreign',
    )
    for (const { shardId, keyspace } of foreign) this.#foreign.set(shardId, keyspace)
    const [ended, kept]: [Duty[], Duty[]] = [[], []]
    for (const duty of this.#sorted) (complete || named.has(duty.shard) ? ended : kept).push(duty)
    const given = own.map((record) => this.#dutyOf(record))
    this.#sorted = [...kept, ...given].toSorted(byStart)
    this.all = withoutOverlaps(this.#sorted)
    return { ended, given }
  }

  /** Keyspaces of shards that the node is given, but whose tables the database does not have. */
  get foreign(): string[] {
    return [...new Set(this.#foreign.values())]
  }

  #dutyOf(record: ShardRecord): Duty {
    const { self, life, isLeased } = this.#options
    const token = fromWireToken(record.token)
    const leads = record.leader === self && record.leaderNodeEpoch === life
    const duty: Omit<Duty, 'leased'> & Pick<DutiesOptions, 'isLeased'> = {
      shard: parseShardId(record.shardId),
      rangeId: rangeId(record.rangeId),
      start: keyOfBytes(record.start),
      end: keyOfBytes(record.end),
      generation: Number(token.generation),
      epoch: Number(token.epoch),
      role: record.role === 'standby' ? 'standby' : leads ? 'leader' : 'none',
      freeze: record.freezeOperation === '' ? undefined : operationId(record.freezeOperation),
      learners: record.learners.map((learner) => nodeId(learner.nodeId)),
      isLeased,
    }
    return Object.defineProperty(duty, 'leased', LEASED) as typeof duty & Duty
  }
}
