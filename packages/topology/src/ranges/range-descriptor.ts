// The record of a range, and its validation. A range is an interval of keys (tenants) with one owner region, which alone may
// write them, and standby regions with copies. It consists of shards, each with replicas on nodes, of which one leads. Each
// region keeps a page, its own record of the range's shards and replicas. A transfer is a planned change of the owner, and a
// takeover is a failover. A keyspace is a named set of ranges that do not overlap, such as the tenants of one database.
import type { Timestamp } from '@meridian/hlc'
import { spreadComplaint, spreadOf } from '../nodes/failure-domains.ts'
import type { Spread } from '../nodes/failure-domains.ts'
import type { InPool } from '../nodes/pools.ts'
import { formatKeyRange, rangeIsEmpty } from '../keys/key.ts'
import type { Key, KeyRange } from '../keys/key.ts'
import type { KeyspaceName, NodeId, OperationId, RangeId, RegionId, ShardId, ZoneId } from '../ids.ts'
import { loadPolicyComplaint, sameLoadPolicy } from './load-policy.ts'
import type { LoadPolicy } from './load-policy.ts'
import type { SchemaDemand } from './min-schema.ts'
import { REPLICAS_MAX } from '../pages/page.ts'
import type { FormerRegion, Residency } from './residency.ts'
import type { Generation } from '../token.ts'

/**
 * - `vacant`: no region has opened it, so no replica has data of it. Its owner and bounds may change freely.
 * - `active`: its owner region has opened it and may order its writes.
 * - `moving`: as `active`, and the planned transfer `operation` copies it to a standby region.
 * - `frozen`: as `moving`, and its leaders refuse writes. A range is also frozen while its two shards are merged.
 *
 * An active range never becomes vacant again, because its data would have no owner. The operator's command `mark-lost`
 * gives the data up on purpose, and replaces the range by one with another id.
 */
export const RANGE_STATUSES = ['vacant', 'active', 'moving', 'frozen'] as const
export type RangeStatus = (typeof RANGE_STATUSES)[number]

/**
 * Who may give the range of a silent owner to another region.
 * - `auto`: the failover controller, once the owner has been silent for so long that its region lease has surely ended,
 *   and only if the standby is in step or within the stated loss.
 * - `manual`, the default: only a person. So the owner may go on writing for `budgetMs` after its last renewal of that lease.
 */
export const FAILOVER_POLICIES = ['auto', 'manual'] as const
export type FailoverPolicy = (typeof FAILOVER_POLICIES)[number]

/**
 * How many replicas a range's shards should have, and where. A region that cannot meet the policy comes as close as it can.
 * `LoadPolicy` adds the sizes and loads at which shards are split and merged.
 */
export interface ReplicationPolicy extends LoadPolicy {
  /** Replicas of each shard, in the owner region and in each standby region. Absent: 3. */
  readonly replicas?: number
  /** The labels of nodes over whose values a shard's replicas are spread. Empty or absent: zone, then host. */
  readonly spread?: Spread
  /**
   * Zones in which the leaders are wanted, the best first. Each region uses those that it has. Empty or absent: all zones are equal.
   */
  readonly leaderZones?: readonly ZoneId[]
  /**
   * Regions that replace a standby region that is lost, the first choice first. One that has the range already is passed
   * over. Empty or absent: lost standbys stay.
   */
  readonly spares?: readonly RegionId[]
}

/** The two shards of a range have become one. Each region replaces them in its page by the shard that this names. */
export interface MergedShards {
  readonly shard: ShardId
  /** The shard whose log the new one continues. That log has the data of both. */
  readonly origin: ShardId
  /** The other shard. */
  readonly ended: ShardId
  /** The nodes of all regions that have data of `ended`. */
  readonly nodes: readonly NodeId[]
}

/** A shard as the record of its range names it. */
export interface NamedShard {
  readonly shardId: ShardId
  readonly start: Key
}

/** When the shards were created whose ids begin with `rangeId`. */
export interface ShardBirth {
  readonly rangeId: RangeId
  /** From the stamp of the commit that created them, ms since 1970. */
  readonly wallMs: number
}

/**
 * The record of a range in the global tier. It says which region orders the writes of these keys. It inherits the regions that
 * may store the data (`Residency`), the pool of nodes that may serve it (`InPool`), and the schema version that a leader must
 * have (`SchemaDemand`).
 */
export interface RangeDescriptor extends KeyRange, ReplicationPolicy, Residency, InPool, SchemaDemand {
  readonly rangeId: RangeId
  readonly keyspace: KeyspaceName
  readonly owner: RegionId
  /** Regions that may take over, in order of preference. */
  readonly standbys: readonly RegionId[]
  /** Rises on every change of owner or bounds. For any one key, it never falls. */
  readonly generation: Generation
  readonly status: RangeStatus
  readonly failover: FailoverPolicy
  /** How long the owner may write after its last renewal, ms, if this is longer than the region lease. 0 for `auto`. */
  readonly budgetMs: number
  /** Its keys are integers, as its nodes declared when the keyspace was created. Commands then add the leading zeros. */
  readonly integerKeys?: boolean
  /** An automatic takeover may lose the acknowledged writes of so many ms. Read it with `maxLagOf`. */
  readonly maxLagMs?: number
  /** An automatic takeover may lose any amount. Without this and `maxLagMs`, only a standby that is in step takes over. */
  readonly anyLag?: boolean
  /** The operation that wrote this record. While the range is moving or frozen, the transfer. */
  readonly operation: OperationId
  /**
   * The region that owned the range when that region was evacuated or lost. `meridian region return` gives the range back to
   * it. The same as `owner` once the range is back. Absent: nobody gets it back; release 0.2.0 never set the field.
   */
  readonly returnTo?: RegionId | undefined
  /**
   * Identifies one freeze (pause of writes) of a transfer. The range's page and its barriers (the last log positions, which the
   * new owner must reach) carry this in place of `operation`. Ranges that freeze together share it. No range gets one twice, so
   * a barrier from an earlier freeze, after which writes have resumed, never counts.
   */
  readonly freezeId?: OperationId
  /** Equals `operation` while the range is frozen for a merge of its shards. Any other value is to be ignored. */
  readonly merging?: OperationId
  /**
   * Present from the commit of a merge until all regions of the range have the new shard. The range's bounds do not change
   * meanwhile.
   */
  readonly merged?: MergedShards
  /**
   * The range's shards in key order, once the open range has been cut in two or joined with a neighbour. From this list, a
   * region that has missed such steps still builds the same page as the others. Absent: only the regions' pages know the
   * shards.
   */
  readonly shards?: readonly NamedShard[]
  /** For people: see `shardCreatedMs`. Servers before 0.8.0 add nothing to this list. */
  readonly births?: readonly ShardBirth[]
  /**
   * The jobs, such as moves of tenants, for which the range was cut off at its start. Once they have all ended, it may be
   * joined with its neighbour again. Absent: a person made that bound.
   */
  readonly cutFor?: readonly OperationId[]
  /**
   * No write was lost between these two generations: only splits, merges and planned transfers led from one to the other. They
   * mean nothing once the range has another generation than `losslessTo`, so a takeover need not reset them.
   */
  readonly losslessFrom?: Generation
  readonly losslessTo?: Generation
  /** The regions that have stored the range's data before. It lacks those that only stored it before 0.4.0. */
  readonly formerRegions?: readonly FormerRegion[]
  /** When this record was decided, by the hybrid logical clock. It rises with the revision of the global tier. */
  readonly stamp: Timestamp
}

/** True if the range may have data. Its owner region then has a page for it, and its standbys have copies. */
export function rangeIsOpen({ status }: RangeDescriptor): boolean {
  return status !== 'vacant'
}

/** Replicas that each shard of the range is to have in a region. */
export function replicasOf({ replicas = 3 }: ReplicationPolicy): number {
  return replicas
}

/** Zones that a range may name for its leaders: several in each of its regions. */
const LEADER_ZONES_MAX = 32
/** Standby regions of one range. */
export const STANDBYS_MAX = 8
/** Longest `budgetMs`: a day. */
export const BUDGET_MS_MAX = 86_400_000

/** A shorter `maxLagMs` would be within the error of the clocks. */
const MAX_LAG_MS_MIN = 1000

/** Says what is wrong with `range`; undefined if it is valid. */
export function rangeComplaint(range: RangeDescriptor): string | undefined {
  if (rangeIsEmpty(range)) return `its interval ${formatKeyRange(range)} holds no key`
  if (range.generation < 1n) return `its generation is ${range.generation}, and the first one is 1`
  if (range.shards !== undefined && range.shards[0]?.start !== range.start) return 'no shard starts where it starts'
  if (range.standbys.length > STANDBYS_MAX) return `it has ${range.standbys.length} standbys of at most ${STANDBYS_MAX}`
  if (range.standbys.includes(range.owner) || hasRepeats(range.standbys)) {
    return `owner ${range.owner} and standbys ${range.standbys.join(', ')} are not distinct regions`
  }
  return replicationComplaint(range) ?? policyComplaint(range)
}

export function sameReplication(a: ReplicationPolicy, b: ReplicationPolicy): boolean {
  const same = (one: readonly string[] = [], other: readonly string[] = []): boolean => one.join() === other.join()
  return (
    replicasOf(a) === replicasOf(b) &&
    same(spreadOf(a), spreadOf(b)) &&
    same(a.leaderZones, b.leaderZones) &&
    same(a.spares, b.spares) &&
    sameLoadPolicy(a, b)
  )
}

/** Says what is wrong with a replication policy; undefined if it is valid. */
export function replicationComplaint(policy: ReplicationPolicy): string | undefined {
  const { leaderZones = [], spares = [] } = policy
  const replicas = replicasOf(policy)
  if (!Number.isInteger(replicas) || replicas < 1 || replicas > REPLICAS_MAX)
    return `${replicas} replicas are wanted, not 1 to ${REPLICAS_MAX}`
  if (leaderZones.length > LEADER_ZONES_MAX)
    return `leaders are wanted in ${leaderZones.length} zones of at most ${LEADER_ZONES_MAX}`
  if (hasRepeats(leaderZones)) return 'it names a zone twice'
  if (spares.length > STANDBYS_MAX) return `it names ${spares.length} replacement regions of at most ${STANDBYS_MAX}`
  if (hasRepeats(spares)) return 'it names a replacement region twice'
  return (policy.spread && spreadComplaint(policy.spread)) ?? loadPolicyComplaint(policy)
}

const hasRepeats = (names: readonly string[]): boolean => names.length > 1 && new Set(names).size < names.length

/** Says what is wrong with a failover policy; undefined if it is valid. */
export function policyComplaint({
  failover,
  budgetMs,
  maxLagMs = MAX_LAG_MS_MIN,
}: Pick<RangeDescriptor, 'failover' | 'budgetMs' | 'maxLagMs'>): string | undefined {
  if (!Number.isInteger(maxLagMs) || maxLagMs < MAX_LAG_MS_MIN || maxLagMs > BUDGET_MS_MAX)
    return `its lag limit ${maxLagMs} is no integer from ${MAX_LAG_MS_MIN} to ${BUDGET_MS_MAX} ms`
  if (!Number.isInteger(budgetMs) || budgetMs < 0 || budgetMs > BUDGET_MS_MAX) {
    return `its budget ${budgetMs} is no integer from 0 to ${BUDGET_MS_MAX} ms`
  }
  // The owner would still write when the failover controller takes the range: two owners.
  if (failover === 'auto' && budgetMs !== 0) return `it has a budget of ${budgetMs} ms under automatic failover`
  return undefined
}
