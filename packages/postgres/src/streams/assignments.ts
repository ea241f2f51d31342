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
import { byStart, overlapping } from '../db/key-sets.ts'
import { memo } from '../db/memo.ts'
import type { Assignment } from './plan/step.ts'

// Tracks what the region's control plane has assigned to this node, which is an agent with its database. An assignment
// names a shard, which is a part of a range of tenant keys, and this node's role: the `leader` takes its writes, and a
// `standby` replicates them. A range's generation rises when its owner or its bounds change.

const pairs = new WeakMap<Assignment, RangeGeneration>()

/** The range and generation of an assignment, which identify it in the region's lease. The result is cached. */
export const pairOf = (assignment: Assignment): RangeGeneration =>
  getOrInsert(pairs, assignment, () => ({ rangeId: assignment.rangeId, generation: generation(assignment.generation) }))

/** Whether the shard may get a lease: the time-limited permission to write that the fence in the database checks. */
export const takesLease = ({ role, isInherited }: Assignment): boolean => role === 'leader' || isInherited === true

/** The ranges, each with its generation, for which the agent needs the region's lease. */
export const ledPairs = memo((assignments: readonly Assignment[]): RangeGeneration[] => {
  const led = assignments.filter(takesLease)
  // The shards of a range are adjacent in the list, so this removes all duplicates.
  return led
    .filter(
      (assignment, at) =>
        assignment.rangeId !== led[at - 1]?.rangeId || assignment.generation !== led[at - 1]?.generation,
    )
    .map(pairOf)
})

export const assignmentsByShard = memo(
  (assignments: readonly Assignment[]): ReadonlyMap<ShardId, Assignment> =>
    new Map(assignments.map((assignment) => [assignment.shard, assignment])),
)

/** While ranges are cut or merged, the old shards and the new may both be assigned. The later generation counts. */
function withoutOverlaps(sorted: readonly Assignment[]): Assignment[] {
  const kept: Assignment[] = []
  for (const assignment of sorted) {
    const last = kept.at(-1)
    if (last === undefined || !rangesOverlap(last, assignment)) kept.push(assignment)
    else if (last.generation < assignment.generation) kept[kept.length - 1] = assignment
  }
  return kept
}

/**
 * The getter of `leased`, shared by all assignments. With a getter for each, V8 would store every assignment as a
 * dictionary, which slows every loop over them.
 */
const LEASED = {
  enumerable: true,
  get(this: Assignment & Pick<AssignmentOptions, 'isLeased'>): boolean {
    return this.isLeased(pairOf(this))
  },
}

interface AssignmentOptions {
  readonly self: NodeId
  readonly life: NodeEpoch
  /** The keyspace (named set of tenants) that this database stores. */
  readonly keyspace: string
  readonly isLeased: (pair: RangeGeneration) => boolean
}

/** The assignments that the region has sent during one life of the node: one registration, numbered by its node epoch. */
export class AssignmentSet {
  readonly life: NodeEpoch
  /**
   * All assignments, sorted by key and without overlaps. Undefined until the region has sent a complete list. The array
   * keeps its identity until an assignment changes.
   */
  all: readonly Assignment[] | undefined
  readonly #options: AssignmentOptions
  #sorted: readonly Assignment[] = []
  /** By shard id, the keyspace of each assigned shard that is not of this database's keyspace. */
  readonly #foreign = new Map<string, string>()

  constructor(options: AssignmentOptions) {
    this.#options = options
    this.life = options.life
  }

  /**
   * Applies a complete list or an incremental update.
   *
   * @returns the assignments that the message has removed or replaced, and those that it has added
   */
  apply({ complete, shards, removed }: Assignments): Readonly<Record<'ended' | 'given', readonly Assignment[]>> {
    const named = new Set<string>([...removed, ...shards.map(({ shardId }) => shardId)])
    if (!complete && (this.all === undefined || named.size === 0)) return { ended: [], given: [] }
    for (const shard of complete ? [...this.#foreign.keys()] : named) this.#foreign.delete(shard)
    const { own = [], foreign = [] } = Object.groupBy(shards, ({ keyspace }) =>
      keyspace === this.#options.keyspace ? 'own' : 'foreign',
    )
    for (const { shardId, keyspace } of foreign) this.#foreign.set(shardId, keyspace)
    const [ended, kept]: [Assignment[], Assignment[]] = [[], []]
    for (const assignment of this.#sorted) (complete || named.has(assignment.shard) ? ended : kept).push(assignment)
    const given = own.map((record) => this.#assignmentOf(record))
    this.#sorted = [...kept, ...given].toSorted(byStart)
    this.all = withoutOverlaps(this.#sorted)
    return { ended, given }
  }

  /** Keyspaces of shards that the node is given, but whose tables the database does not have. */
  get foreign(): string[] {
    return [...new Set(this.#foreign.values())]
  }

  #assignmentOf(record: ShardRecord): Assignment {
    const { self, life, isLeased } = this.#options
    const token = fromWireToken(record.token)
    // A shard that names an earlier registration of this node as its leader has the role `none`.
    const leads = record.leader === self && record.leaderNodeEpoch === life
    const role = record.role === 'standby' ? 'standby' : leads ? 'leader' : 'none'
    const keys = { start: keyOfBytes(record.start), end: keyOfBytes(record.end) }
    const assignment: Omit<Assignment, 'leased'> & Pick<AssignmentOptions, 'isLeased'> = {
      shard: parseShardId(record.shardId),
      rangeId: rangeId(record.rangeId),
      start: keys.start,
      end: keys.end,
      generation: Number(token.generation),
      epoch: Number(token.epoch),
      role,
      // Inherited: this registration has had no role for the keys yet. If the previous one left them writable, they stay
      // so.
      isInherited: role === 'none' && overlapping(this.all ?? [], keys).every(({ isInherited }) => isInherited),
      freeze: record.freezeOperation === '' ? undefined : operationId(record.freezeOperation),
      learners: record.learners.map((learner) => nodeId(learner.nodeId)),
      isRestricted: record.restricted === true,
      isLeased,
    }
    return Object.defineProperty(assignment, 'leased', LEASED) as typeof assignment & Assignment
  }
}
