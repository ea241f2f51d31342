export { LagMeter } from './lag-meter.ts'
export { MEMBERSHIP_LIMITS } from './membership-limits.ts'
/** @internal */
export { serversFor } from './region-api.ts'
export { Membership } from './membership.ts'
export type { Assignments } from './membership.ts'
export type { NodeIdentity } from './node-identity.ts'
export { RegionApi, awaitedBy } from './region-api.ts'
export { fromWireRecord } from './wire-record.ts'
export { RolloutTarget } from './rollout-target.ts'
export { ShardsFailed } from './subject-worker.ts'
export type { Observation, Order, SubjectHandler } from './subject-worker.ts'
/** @internal */
export { EndlessKeys, recordEndlessKeys } from './endless-keys.ts'
/** @internal */
export { StopLeases } from './stop-leases.ts'
/** @internal */
export type { StopLeaseOptions } from './stop-leases.ts'
