// Generated messages keep their names from the .proto files. Those with the name of a domain type get the prefix Wire.
export * from './gen/meridian/control/v1/access.ts'
export * from './gen/meridian/control/v1/audit.ts'
export * from './gen/meridian/control/v1/backup.ts'
export * from './gen/meridian/control/v1/cluster.ts'
export * from './gen/meridian/control/v1/control.ts'
export * from './gen/meridian/control/v1/drill.ts'
export * from './gen/meridian/control/v1/events.ts'
export * from './gen/meridian/control/v1/fault.ts'
export * from './gen/meridian/control/v1/jobs.ts'
export * from './gen/meridian/control/v1/ledger.ts'
export * from './gen/meridian/control/v1/operations.ts'
export * from './gen/meridian/control/v1/parameters.ts'
export * from './gen/meridian/control/v1/process.ts'
export * from './gen/meridian/control/v1/refusals.ts'
export * from './gen/meridian/control/v1/residency.ts'
export * from './gen/meridian/control/v1/rollout.ts'
export * from './gen/meridian/control/v1/settings.ts'
export * from './gen/meridian/control/v1/moratorium.ts'
export * from './gen/meridian/control/v1/takeovers.ts'
export * from './gen/meridian/control/v1/upgrade.ts'
export * from './gen/meridian/control/v1/view.ts'
export * from './gen/meridian/control/v1/schema.ts'
export * from './gen/meridian/data/v1/data.ts'
export * from './gen/meridian/feed/v1/feed.ts'
export * from './gen/meridian/region/v1/region.ts'
export * from './gen/meridian/region/v1/relay.ts'
export * from './gen/meridian/region/v1/shard.ts'
export * from './gen/meridian/region/v1/target.ts'
export * from './gen/meridian/router/v1/router.ts'
export * from './gen/meridian/tax/v1/tax.ts'
export {
  LoadPolicy as WireLoadPolicy,
  Position as WirePosition,
  Range as WireRange,
  Record as WireRecord,
  Replica as WireReplica,
  ShardRecord,
  Token as WireToken,
} from './gen/meridian/topology/v1/topology.ts'
