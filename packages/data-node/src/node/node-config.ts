import { MEMBERSHIP_LIMITS } from '@meridian/agent'
import type { SubjectHandler } from '@meridian/agent'
import type { BootClock, PhysicalClock } from '@meridian/hlc'
import type { Clock, Logger } from '@meridian/loop'
import type { Authorize, Dialling, Service, Transport } from '@meridian/rpc'
import { MERGE_BYTES_MAX } from '@meridian/topology'
import type { NodeId, NodeLabels, RegionId, Release, ZoneId } from '@meridian/topology'
import type { ReplicaBounds } from '../replica/bounds.ts'
import type { Rules } from '../replica/rules.ts'
import type { OpenNodeStorage } from '../storage/node-storage.ts'
import type { CopyRates } from './copy-budget.ts'

export interface DataNodeConfig {
  readonly nodeId: NodeId
  readonly region: RegionId
  readonly zone: ZoneId
  readonly labels?: NodeLabels | undefined
  /** `host:port` to listen on; port 0 selects a free port. */
  readonly listen: string
  /** `host:port` that clients and replicas connect to. Default: the address that the node listens on. */
  readonly advertise?: string
  /** Relative share of leaders and replicas, 1 to 1000. */
  readonly capacity: number
  /** Folder of this node only. Created if it is missing. */
  readonly dataDir: string
  /** `host:port` of each region server, tried in order. At least one. */
  readonly regionServers: readonly string[]
  readonly clock: Clock
  /** The wall clock; the node checks that it agrees with `clock`. Default: the system's. */
  readonly physical?: PhysicalClock
  /**
   * Stamps further ahead of `physical` than this are not merged, ms. Use the same value as the region servers; default
   * 500.
   */
  readonly maxClockOffsetMs?: number
  /** A clock that counts suspended time. Default: the system's. Undefined: none. */
  readonly boot?: BootClock | undefined
  /** CPU time of the process so far, ms. Default: not measured. */
  readonly cpuMs?: () => number
  /** Default: that of this source. */
  readonly release?: Release
  readonly log: Logger
  /** How names are resolved. Default: by the system. */
  readonly dial?: Dialling
  /** Uniform in [0, 1), for renewals and retries with jitter. Default Math.random. */
  readonly random?: () => number
  /** Returns a unique name for one registration. Default: a random UUID. */
  readonly newAttempt?: () => string
  /** Default: SQLite in `dataDir`. */
  readonly openStorage?: OpenNodeStorage
  /** Carries calls to and from this node. Default: gRPC. */
  readonly transport?: Transport
  /** Called when an invariant is broken or a commit failed. It must end the process. Default: an uncaught exception. */
  readonly onBroken?: (error: unknown) => void
  /** Ends the process as SIGKILL does, for a drill. Absent: the node refuses that fault. */
  readonly crash?: () => void
  readonly bounds?: ReplicaBounds
  /** Default: `COPY_RATES`. */
  readonly copyBudget?: CopyRates | undefined
  /** What is left of shards that moved to other nodes is deleted after this time, ms. Default 10 minutes. */
  readonly deleteAfterMs?: number
  /** For simulations that break a rule to test the checker. All other uses need the default, `RULES`. */
  readonly rules?: Rules
  /** It takes part in rollouts of schemas. Default: it does not, so it leads no shard of a keyspace that has one. */
  readonly isTarget?: boolean
  /** For simulations that let a target fail. */
  readonly bendTarget?: (handler: SubjectHandler) => SubjectHandler
  /** Folder of the proto module. If given, the node serves gRPC reflection. */
  readonly protoDir?: string
  /** As for `ServeOptions`. */
  readonly authorize?: Authorize
  /** Answered in addition to those of a node. */
  readonly services?: readonly Service[]
}

/** Time-outs and limits of a node. */
export const NODE_LIMITS = {
  ...MEMBERSHIP_LIMITS,
  lagSampleMs: 100,
  tickMs: 50,
  /** Limit for leaderships that start at the same time, and how long one counts if it does not become ready. */
  startingMax: 64,
  startingMsMax: 2_000,
  whenBusy: { lagMs: 200, forMs: 3_000, startingMax: 16, startingMsMax: 10_000 },
  /** For this long after a leadership began, writes wait until it serves. Later they are refused: it may have no quorum. */
  holdWritesMs: 300,
  /** Limits for requests that wait for a change of one shard: see `HeldRequests`. */
  heldMsMax: 1_000,
  heldRequestsMax: 4_096,
  appendMs: 2_000,
  replicaCallMs: 1_000,
  /**
   * Time limit for one part of an installed state. For a large state, the first part is collected while the caller
   * waits.
   */
  stateMs: 5_000,
  /** How long a stale read waits for the leader's answer and for the state to catch up. */
  staleReadMs: 2_000,
  /** How long a request of a new leader waits for the leader's record, and how many such requests wait per shard. */
  earlyMsMax: 500,
  earlyRequestsMax: 16,
  shardsPerQuestionMax: 4_096,
  quarantineRowsMax: 1_000,
  drainMs: 2_000,
  itemsPerWriteMax: 512,
  valueBytesMax: 64 * 1024,
  writeBytesMax: 1024 * 1024,
  keysPerReadMax: 512,
  readBytesMax: 3 * 1024 * 1024,
  scanRowsMax: 4_096,
  scanRowsDefault: 1_000,
  /** Limit for keys, values and sessions of a shard that is merged. Its writes wait while they are copied. */
  mergeBytesMax: MERGE_BYTES_MAX,
  deleteAfterMs: 600_000,
  /** Shards in one question whether their data may be deleted, and its time limit. */
  releasesMax: 256,
  releaseMs: 5_000,
  /** Data whose lost writes are in quarantine is deleted after this time. Otherwise they could be listed again after a drop. */
  deleteListedAfterMs: 5_000,
  /** How often a node looks for lists of lost writes that it owes, and how long it waits after an attempt that made none. */
  lossesEveryMs: 1_000,
  lossesRetryMs: 3_000,
  /** Shards whose lists are made at the same time. */
  lossListsMax: 16,
  /** Writes in one question to the leader of a successor, and its time limit. */
  comparedWritesMax: 4_096,
  compareMs: 5_000,
  /** Limit for shards with a log on one node. */
  shardsMax: 16_384,
} as const
