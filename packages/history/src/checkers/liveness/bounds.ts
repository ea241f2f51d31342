/** Liveness bounds, milliseconds unless stated otherwise; docs/internals/invariants.md lists them. */
export interface Bounds {
  /** J1: the next controller, or the store, acts again: in a region, and in G. */
  readonly actingRegionMs: number
  readonly actingGlobalMs: number
  /** J2: shards of a dead node accept writes. */
  readonly shardsMs: number
  /** J3: the first and the last shard of a dead region accept writes in other regions. */
  readonly firstOfRegionMs: number
  readonly allOfRegionMs: number
  /** J4: pause of the writes of a shard while its range is transferred. */
  readonly transferGapMs: number
  /** J5: a commit is in all maps: for 99 of 100 commits without faults, for all of them after a fault. */
  readonly seenMs: number
  readonly seenHealedMs: number
  /** J6: a request with a stale route, counted from its refusal. */
  readonly redirectMs: number
  readonly redirectAttempts: number
  /** J7: a planned move is committed or aborted. */
  readonly limboMs: number
  /** J8: a shard that was frozen for an aborted move accepts writes. */
  readonly thawMs: number
  /** A region that has not changed for this long is balanced. */
  readonly balancedMs: number
  /** J17: a shard has as many replicas as its range wants. The time to copy large shards comes on top. */
  readonly replicatedMs: number
  /** J18: the replicas of a lost node are replaced. The time to copy large shards comes on top. */
  readonly repairedMs: number
  /** J19, J20: after that, replicas are even, and what they left is deleted. */
  readonly settledMs: number
}

export const BOUNDS: Bounds = {
  actingRegionMs: 5_000,
  actingGlobalMs: 5_000,
  shardsMs: 10_000,
  firstOfRegionMs: 15_000,
  allOfRegionMs: 60_000,
  transferGapMs: 2_000,
  seenMs: 1_000,
  seenHealedMs: 3_000,
  redirectMs: 200,
  redirectAttempts: 2,
  limboMs: 60_000,
  thawMs: 10_000,
  balancedMs: 90_000,
  replicatedMs: 30_000,
  repairedMs: 660_000,
  settledMs: 1_500_000,
}
