// Generated messages keep their names from the .proto files. Those with the name of a domain type get the prefix Wire.
export * from './messages.gen.ts'
export {
  LoadPolicy as WireLoadPolicy,
  Position as WirePosition,
  Range as WireRange,
  Record as WireRecord,
  Replica as WireReplica,
  ShardRecord,
  Token as WireToken,
} from './gen/meridian/topology/v1/topology.ts'
