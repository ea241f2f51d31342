/** Numbers of nodes above which a region works in the ways of a large one. A simulation lowers them. */
export interface LargeRegionLimits {
  /** Default: `LISTED_NODES_MAX`. */
  readonly listedNodesMax?: number | undefined
  /** See `isLargeRegion`. */
  readonly smallNodesMax?: number | undefined
  /** See `shortlists`, which has the default. */
  readonly shortlistNodes?: number | undefined
}

/** Whether the handshakes and connections of so many nodes are a burden for one server. */
export const isLargeRegion = (nodes: number, { smallNodesMax = 128 }: LargeRegionLimits = {}): boolean =>
  nodes > smallNodesMax

/** Timing of the controller of a region, ms. Servers may have different values. */
export interface RegionTiming extends LargeRegionLimits {
  /** At most one commit of renewals per period. */
  readonly renewalPeriodMs: number
  /** Longest pause between rounds of the controller while a node is late or a range needs work. A round after such a pause is one linearizable read of E. */
  readonly probeEveryMs: number
  /** The silence of nodes counts only while the gaps between linearizable reads of E are not longer than this. */
  readonly storeGapMsMax: number
  /**
   * How long a followed range waits for as many nodes as replicas. Then it starts with fewer, and R19 adds the others.
   */
  readonly followGraceMs: number
  /** How long a range must be seen as not followed before its standby page is deleted. */
  readonly unfollowGraceMs: number
  /** While the brake is on, because too many nodes are silent at once: at most one of them is declared dead per this time. After nodes have returned, none is for this time. */
  readonly slowStartEveryMs: number
  /** A replica move without progress for this long is taken back, if that is still possible. */
  readonly moveDeadlineMs: number
  /** Pause between two checks of the running replica moves. */
  readonly moveEveryMs: number
  /** The replicas of a node that is down for this long move to other nodes. */
  readonly replaceAfterMs: number
  /** Pause between two repairs of the copies of a followed shard. */
  readonly standbyRepairMs: number
  /** Replicas and leaderships are evened out once the region was at rest for this long. `Infinity`: never. */
  readonly balanceAfterMs: number
  /** Pause between two steps that even them out. A step is one hand-over, and up to `balanceMovesMax` replica moves. */
  readonly balanceEveryMs: number
  /** Pause between two measurements of the load. What depends on load waits for a number of them. `Infinity`: never. */
  readonly measureEveryMs: number
  /** Nodes per second whose streams of assignments one server opens. In a storm of reconnects, the others wait in line. */
  readonly admissionsPerS: number
}

export const REGION_TIMING: RegionTiming = {
  renewalPeriodMs: 500,
  probeEveryMs: 500,
  storeGapMsMax: 2000,
  followGraceMs: 10_000,
  unfollowGraceMs: 30_000,
  slowStartEveryMs: 10_000,
  moveDeadlineMs: 30_000,
  moveEveryMs: 500,
  replaceAfterMs: 600_000,
  standbyRepairMs: 120_000,
  balanceAfterMs: 60_000,
  balanceEveryMs: 1000,
  measureEveryMs: 10_000,
  admissionsPerS: 3000,
}

export const RegionLimits = {
  /** Renewals that may wait at once, one per node of the region. */
  renewalsWaitingMax: 16_384,
  /** Pages written in one transaction. */
  pagesPerTxnMax: 32,
  /** Approximate number of shards that change in one plan, or one transaction. To plan or apply them takes about 10 ms. */
  shardsPerPlanMax: 512,
  /**
   * Pages of one adoption (a split or merge is adopted at once). Guards and operations stay below 128, etcd's limit.
   */
  pagesPerAdoptionMax: 120,
  /** Encoded pages of one transaction, bytes. */
  pageBytesPerTxnMax: 1_000_000,
  /** Nodes declared dead in one transaction. */
  nodesPerTxnMax: 32,
  /** Hand-overs from nodes that are being drained, at once. */
  handOversMax: 16,
  /** Shards in one request of a node that wants to delete their data. */
  releasesMax: 256,
  /** Replica moves that run at once. */
  movesMax: 16,
  /** Of these, moves that even out replicas. */
  balanceMovesMax: 4,
  /** No repair begins while one of its nodes sends and gets this many copies, or this many go from the one to the other. */
  copiesPerNodeMax: 8,
  copiesPerLinkMax: 4,
  /** After two failed attempts to fill a node within this time, ms, it is no target for the rest of it. */
  suspectMs: 600_000,
  /** How long the records of ended moves are kept, ms. */
  moveKeptMs: 30 * 24 * 3_600_000,
  /** Records of ended moves that are kept. If there are more, the oldest are deleted sooner. */
  movesKeptMax: 1024,
  /** Standby shards that get a new replica in one round. */
  standbyRepairsMax: 1024,
  /** Requests (openings, hand-overs) that may wait for their turn at the controller. */
  commandsWaitingMax: 1024,
  /** Registrations that one server works on at once: four transactions. The other nodes try again. */
  registrationsMax: 128,
  /** Attempts of one registration, if other registrations of the same node interfere. */
  registerAttemptsMax: 4,
  /** Shards in one message of an assignment stream. */
  assignmentShardsMax: 2048,
} as const
