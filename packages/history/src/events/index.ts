/** @internal */
export { UNLISTED } from './authority-event.ts'
/** @internal */
export type { Holding } from './authority-event.ts'
/** @internal */
export type {
  DrillBegunEvent,
  DrillEndedEvent,
  AcceptedLoss,
  DrillFaultEvent,
  PredictedEvent,
  SeenEvent,
  WorkloadEvent,
} from './drill-event.ts'
/** @internal */
export { eventsOf } from './event.ts'
/** @internal */
export type { EventKind, EventOf, HistoryEntry, HistoryEvent, ProbeEvent, RowEvent } from './event.ts'
/** @internal */
export type { SampledRoute } from './feed-event.ts'
/** @internal */
export { formatEvent, mergeHistories, parseEvent, parseHistory } from './history-text.ts'
/** @internal */
export type { QuarantinedEntry } from './move-event.ts'
/** @internal */
export { hostClock, Recorder } from './recorder.ts'
/** @internal */
export type { RequestInvokedEvent } from './request-event.ts'
/** @internal */
export type { FaultName, FaultOnEvent } from './run-event.ts'
/** @internal */
export type { SchemaGateEvent } from './schema-event.ts'
/** @internal */
export type { ServeMode } from './shard-event.ts'
/** @internal */
export { rangeOfShard } from './shard-text.ts'
/** @internal */
export type { SqlLane, SqlOperationEvent, SqlTable, SqlWrite } from './sql-event.ts'
/** @internal */
export { GLOBAL_TIER } from './store-event.ts'
/** @internal */
export { parseToken } from './token-text.ts'
/** @internal */
export type { TxnEvent } from './transaction-event.ts'
/** @internal */
export { valueMark } from './value-mark.ts'
/** @internal */
export type { MovedTenants } from './drill-event.ts'
