export type { ClientEvent, ClientObserver } from './client-event.ts'
export { connect } from './connect.ts'
export type { ConnectOptions } from './connect.ts'
export { ConnectedClient } from './connected-client.ts'
export { Control } from './control.ts'
export type { Expected, Mutated } from './control.ts'
export { MeridianClient } from './meridian-client.ts'
export type { ClientOptions } from './meridian-client.ts'
export { doubtedKeyspace, noRoute } from './no-route.ts'
export { NodeReports } from './node-reports.ts'
export type { ParameterOptions, ParameterWatch } from './parameter-watch.ts'
export { toWireReport } from './position-reports.ts'
export { Operations } from './operations.ts'
export type { EvacuationOrder, PlanQuery, TransferOrder } from './operations.ts'
export { Processes } from './processes.ts'
export { RegionCalls } from './region-calls.ts'
export type { AttemptOptions, CallOptions, CallsOf } from './region-calls.ts'
export { STALENESS_MS_DEFAULT } from './reader.ts'
export type { ReadMode, ReadOptions, Row } from './reader.ts'
export type { SchemaOptions, Schemas } from './schemas.ts'
export type { WriteIdentity } from './session.ts'
export { silentBus } from './silent-bus.ts'
export { RpcSnapshotSource } from './snapshot-source.ts'
export { ITEMS_PER_REQUEST_MAX } from './writer.ts'
export type { Write, WriteOptions, WriteOutcome } from './writer.ts'

// What the methods of a client take and return: an application has no other package.
export type { Logger } from '@meridian/loop'
export type { SchemaTable, SchemaVersionInfo } from '@meridian/protocol'
export type { Route, RouteResult } from '@meridian/router'
export {
  EMPTY_KEY,
  formatKey,
  isMeridianError,
  keyBytes,
  keyOfBytes,
  keyOfText,
  keyspaceName,
  MeridianError,
  operationId,
  regionId,
} from '@meridian/topology'
export type { ErrorCode, Key, KeyRange, KeyspaceName, ParameterValues, RegionId, Token } from '@meridian/topology'
