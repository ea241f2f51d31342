import { EVERY_KEY, getOrInsert, keyOfText, operationId, parseShardId, rangeId } from '@meridian/topology'
import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import type { Assignment } from '../../src/streams/plan/step.ts'
import { isIn } from './database.ts'
import type { Row } from './database.ts'
import { Violation } from './ledger.ts'

export const TENANTS = ['a', 'b', 'c']
export const TRANSFER = operationId('transfer')

/**
 * A key range with a single shard. The generation rises with each change of owner or bounds, and the epoch with each
 * new permission to write. A frozen range has stopped its writes for a move.
 */
export interface Range extends KeyRange {
  readonly shard: ShardId
  generation: number
  epoch: number
  owner: NodeId
  standbys: readonly NodeId[]
  isFrozen: boolean
}

const isUnchanged = (range: Range, before: Range | undefined): boolean =>
  range.shard === before?.shard &&
  range.generation === before.generation &&
  range.epoch === before.epoch &&
  range.owner === before.owner &&
  range.standbys === before.standbys &&
  range.isFrozen === before.isFrozen

/** The simulated control plane's record of each key range's owner and standbys. Agents receive it as assignments. */
export class Ranges {
  all: Range[]
  #shards = 1
  /** The ranges from which `#assignments` were computed. */
  #assigned: readonly Range[] = []
  readonly #assignments = new Map<NodeId, readonly Assignment[]>()
  /** Standbys that were removed. */
  readonly #former: (KeyRange & { readonly node: NodeId })[] = []

  constructor(owner: NodeId, standbys: readonly NodeId[]) {
    this.all = [{ ...EVERY_KEY, shard: parseShardId('1.0'), generation: 1, epoch: 1, owner, standbys, isFrozen: false }]
  }

  of(tenant: string): Range {
    const range = this.all.find((each) => isIn(each, tenant))
    if (range === undefined) throw new Error(`no range has ${tenant}`)
    return range
  }

  /** The orders to one region to own or replicate ranges. The list stays the same object until a range changes. */
  assignmentsOf(node: NodeId): readonly Assignment[] {
    if (
      this.#assigned.length !== this.all.length ||
      !this.all.every((range, at) => isUnchanged(range, this.#assigned[at]))
    ) {
      this.#assigned = this.all.map((range) => ({ ...range }))
      this.#assignments.clear()
    }
    return getOrInsert(this.#assignments, node, () => this.#assign(node))
  }

  #assign(node: NodeId): Assignment[] {
    return this.all.flatMap(({ start, end, shard, generation, epoch, owner, standbys, isFrozen }): Assignment[] => {
      if (owner !== node && !standbys.includes(node)) return []
      const [role, learners] = owner === node ? (['leader', standbys] as const) : (['standby', []] as const)
      const freeze = isFrozen && owner === node ? TRANSFER : undefined
      return [{ start, end, shard, generation, epoch, rangeId: rangeId(1), role, learners, freeze, leased: true }]
    })
  }

  registered(node: NodeId): void {
    for (const range of this.all) if (range.owner === node) range.epoch += 1
  }

  freeze(range: Range, isFrozen: boolean): void {
    if (range.isFrozen !== isFrozen) range.epoch += 1
    range.isFrozen = isFrozen
  }

  toggleStandby(range: Range, node: NodeId): void {
    if (range.standbys.includes(node)) this.#former.push({ ...range, node })
    range.standbys = [...new Set(range.standbys).symmetricDifference(new Set([node]))]
  }

  move(range: Range, owner: NodeId): void {
    const standbys = [range.owner, ...range.standbys].filter((node) => node !== owner)
    Object.assign(range, { owner, standbys, generation: range.generation + 1, epoch: 1, isFrozen: false })
  }

  checkResidency(node: NodeId, row: Row): void {
    const { owner, standbys } = this.of(row)
    if (owner !== node && !standbys.includes(node) && !this.#former.some((it) => it.node === node && isIn(it, row)))
      throw new Violation('residency', `${node} receives ${row}`)
  }

  /** Merges the tenant's range with the preceding one, if both have the same owner and standbys and neither is busy. */
  merge(tenant: string, isBusy: (range: Range) => boolean = () => false): void {
    const at = this.all.indexOf(this.of(tenant))
    const [low, high] = [this.all[at - 1], this.of(tenant)]
    const placeOf = ({ owner, standbys }: Range) => [owner, ...standbys.toSorted()].join()
    if (low === undefined || placeOf(low) !== placeOf(high) || [low, high].some(isBusy)) return
    const [shard, generation] = [parseShardId(`${++this.#shards}.0`), Math.max(low.generation, high.generation) + 1]
    this.all = this.all.toSpliced(at - 1, 2, { ...low, end: high.end, shard, generation, epoch: 1 })
  }

  split(tenant: string): void {
    const [range, key] = [this.of(tenant), keyOfText(tenant)]
    if (range.start === key || tenant === TENANTS[0]) return
    const part = () => ({ ...range, shard: parseShardId(`${++this.#shards}.0`), generation: range.generation + 1 })
    this.all = this.all.toSpliced(this.all.indexOf(range), 1, { ...part(), end: key }, { ...part(), start: key })
  }
}
