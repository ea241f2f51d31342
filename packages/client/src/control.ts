import {
  fromWireRange,
  toWireLoadPolicy,
  LeadershipServiceDefinition,
  OwnershipServiceDefinition,
  StatusServiceDefinition,
  TaxServiceDefinition,
} from '@meridian/protocol'
import type { ExplainLeaderResponse, GetStatusResponse, Rtt, ShardRecord, TaxRow, WireRange } from '@meridian/protocol'
import { keyBytes, MeridianError } from '@meridian/topology'
import type {
  Generation,
  InPool,
  Key,
  KeyspaceName,
  NodeId,
  OperationId,
  RangeDescriptor,
  RegionId,
  Residency,
  ReplicationPolicy,
  Revision,
  ShardId,
} from '@meridian/topology'
import type { CallOptions, RegionCalls } from './region-calls.ts'

export interface Expected {
  readonly start: Key
  readonly generation: Generation
}

export interface Mutated {
  readonly ranges: readonly RangeDescriptor[]
  readonly revision: Revision
}

export interface Listed extends Mutated {
  /** Ids of the ranges whose shards were lost with the store of their owner. Absent: the server is too old to tell. */
  readonly lost?: ReadonlySet<number>
}

/** Maximum ranges in one answer. A range takes about 140 bytes, and an answer may have 4 MiB. */
const RANGES_PER_PAGE = 5000

const buffer = (key: Key) => Buffer.from(keyBytes(key))

/**
 * The control API of a region. If a refusal names a better server, the call goes there. Mutations carry the caller's
 * operation id, so a call with an unknown outcome can simply be repeated.
 */
export class Control {
  readonly #calls: RegionCalls

  constructor(calls: RegionCalls) {
    this.#calls = calls
  }

  async createKeyspace(
    operation: OperationId,
    keyspace: KeyspaceName,
    owner: RegionId,
    standbys: readonly RegionId[],
    /** `maxLagMs`: what an automatic takeover may lose. Without it, a person decides. */
    {
      pool,
      residency,
      maxLagMs,
      ...options
    }: CallOptions & InPool & Pick<Residency, 'residency'> & { readonly maxLagMs?: number | 'any' } = {},
  ) {
    return mutated(
      await this.#calls.of(OwnershipServiceDefinition, options).createKeyspace({
        operation,
        keyspace,
        owner,
        standbys: [...standbys],
        pool,
        residency: residency && { regions: [...residency] },
        maxLagMs: maxLagMs === 'any' ? 0 : maxLagMs,
      }),
    )
  }

  async split(
    operation: OperationId,
    keyspace: KeyspaceName,
    at: readonly Key[],
    expected: readonly Expected[] = [],
    options?: CallOptions,
  ) {
    const request = { operation, keyspace, at: at.map(buffer), expected: expected.map(toExpected) }
    return mutated(await this.#calls.of(OwnershipServiceDefinition, options).splitRange(request))
  }

  /**
   * Cuts the shard that holds `key` in two there.
   *
   * @param dryRun only checks if that is possible now
   */
  async splitShard(operation: OperationId, keyspace: KeyspaceName, key: Key, dryRun: boolean, options?: CallOptions) {
    const request = { operation, keyspace, key: buffer(key), dryRun }
    const answer = await this.#calls.of(OwnershipServiceDefinition, options).splitShard(request)
    return { ...mutated(answer), shardId: answer.shardId, parts: answer.parts }
  }

  /**
   * Merges the two shards that meet at `key`. If no shard starts there, `parts` is empty and nothing changes.
   *
   * @param dryRun only checks if that is possible now
   */
  mergeShards(keyspace: KeyspaceName, key: Key, dryRun: boolean, options?: CallOptions) {
    return this.#calls.of(OwnershipServiceDefinition, options).mergeShards({ keyspace, key: buffer(key), dryRun })
  }

  async merge(
    operation: OperationId,
    keyspace: KeyspaceName,
    at: Key,
    expected: readonly Expected[] = [],
    options?: CallOptions,
  ) {
    const request = { operation, keyspace, at: buffer(at), expected: expected.map(toExpected) }
    return mutated(await this.#calls.of(OwnershipServiceDefinition, options).mergeRanges(request))
  }

  async assign(
    operation: OperationId,
    keyspace: KeyspaceName,
    assignments: readonly { start: Key; owner: RegionId; standbys: readonly RegionId[] }[],
    expected: readonly Expected[] = [],
    options?: CallOptions,
  ) {
    const request = {
      operation,
      keyspace,
      assignments: assignments.map(({ start, owner, standbys }) => ({
        start: buffer(start),
        owner,
        standbys: [...standbys],
      })),
      expected: expected.map(toExpected),
    }
    return mutated(await this.#calls.of(OwnershipServiceDefinition, options).assignRanges(request))
  }

  async open(
    operation: OperationId,
    keyspace: KeyspaceName,
    openings: readonly { start: Key; shardBounds: readonly Key[] }[],
    options?: CallOptions,
  ) {
    const request = {
      operation,
      keyspace,
      openings: openings.map(({ start, shardBounds }) => ({
        start: buffer(start),
        shardBounds: shardBounds.map(buffer),
      })),
    }
    return mutated(await this.#calls.of(OwnershipServiceDefinition, options).openRanges(request))
  }

  /** @param dryRun only checks if the change is allowed; returns the range unchanged */
  async markLost(operation: OperationId, keyspace: KeyspaceName, key: Key, dryRun: boolean, options?: CallOptions) {
    const request = { operation, keyspace, key: buffer(key), dryRun }
    return mutated(await this.#calls.of(OwnershipServiceDefinition, options).markRangeLost(request))
  }

  /** Sets what the ranges at `starts` want of their replicas. Returns those that changed. */
  async setReplication(
    operation: OperationId,
    keyspace: KeyspaceName,
    starts: readonly Key[],
    { replicas = 0, leaderZones, spares: regions, spread: labels, ...load }: ReplicationPolicy,
    options?: CallOptions,
  ) {
    const zones = leaderZones === undefined ? undefined : { zones: [...leaderZones] }
    const spread = labels === undefined ? undefined : { labels: [...labels] }
    const spares = regions === undefined ? undefined : { regions: [...regions] }
    const request = {
      operation,
      keyspace,
      starts: starts.map(buffer),
      replicas,
      leaderZones: zones,
      spares,
      spread,
      load: toWireLoadPolicy(load),
    }
    return mutated(await this.#calls.of(OwnershipServiceDefinition, options).setReplication(request))
  }

  async lookup(keyspace: KeyspaceName, key: Key, local: boolean, options?: CallOptions): Promise<RangeDescriptor> {
    const { range } = await this.#calls
      .of(OwnershipServiceDefinition, options)
      .lookupRange({ keyspace, key: buffer(key), local })
    if (range === undefined) throw new MeridianError('INTERNAL', 'the answer to a lookup has no range')
    return fromWireRange(range)
  }

  /**
   * All ranges, in order of keyspace and start. They are asked for in pages: a range that changes meanwhile may be
   * shown as it was before or after. `revision` is that of the first page.
   */
  async list(keyspace: KeyspaceName | undefined, local: boolean, options?: CallOptions): Promise<Listed> {
    const calls = this.#calls.of(OwnershipServiceDefinition, options)
    const request = { keyspace: keyspace ?? '', local, limit: RANGES_PER_PAGE }
    let page = await calls.listRanges({ ...request, after: undefined })
    const { revision } = page
    const ranges = [...page.ranges]
    let lost = page.lost?.rangeIds
    for (let last = ranges.at(-1); page.more && last !== undefined; last = page.ranges.at(-1)) {
      page = await calls.listRanges({ ...request, after: { keyspace: last.keyspace, start: last.start } })
      ranges.push(...page.ranges)
      lost = page.lost && lost?.concat(page.lost.rangeIds)
    }
    return { ...mutated({ ranges, revision }), ...(lost && { lost: new Set(lost) }) }
  }

  async handOver(
    operation: OperationId,
    shard: ShardId,
    target: NodeId | undefined,
    region: RegionId,
    options?: CallOptions,
  ): Promise<ShardRecord> {
    const { shard: record } = await this.#calls
      .of(LeadershipServiceDefinition, options, region)
      .handOverShard({ operation, shardId: shard, target: target ?? '' })
    if (record === undefined) throw new MeridianError('INTERNAL', 'the answer to a leader change has no shard')
    return record
  }

  /** Status of the first region server that answers. */
  status(region?: RegionId, options?: CallOptions): Promise<GetStatusResponse> {
    return this.#calls.of(StatusServiceDefinition, options, region).getStatus({})
  }

  /** Round trips between all regions, as one region knows them. */
  async rtts(region?: RegionId, options?: CallOptions): Promise<readonly Rtt[]> {
    return (await this.#calls.of(TaxServiceDefinition, options, region).getRtt({})).rtts
  }

  /** The cost of control operations, as one server of a region measured it. */
  async tax(region?: RegionId, options?: CallOptions): Promise<readonly TaxRow[]> {
    return (await this.#calls.of(TaxServiceDefinition, options, region).getTax({})).rows
  }

  /** Why the leader of the global tier is in its current region. */
  explainLeader(options?: CallOptions): Promise<ExplainLeaderResponse> {
    return this.#calls.of(TaxServiceDefinition, options).explainLeader({})
  }

  /** Sets the preferred region of the global tier's leader; undefined removes it. Returns before the leader moves. */
  async preferLeader(region: RegionId | undefined, options?: CallOptions): Promise<void> {
    await this.#calls.of(TaxServiceDefinition, options).preferLeader({ region: region ?? '' })
  }
}

function toExpected({ start, generation }: Expected) {
  return { start: buffer(start), generation }
}

function mutated(response: { ranges: WireRange[]; revision: bigint }): Mutated {
  return { ranges: response.ranges.map(fromWireRange), revision: response.revision as Revision }
}
