export { UNLISTED } from './authority-event.ts'
export type { Holding } from './authority-event.ts'
export type {
  DrillBegunEvent,
  DrillEndedEvent,
  AcceptedLoss,
  DrillFaultEvent,
  PredictedEvent,
  SeenEvent,
  WorkloadEvent,
} from './drill-event.ts'
export { eventsOf } from './event.ts'
export type { EventKind, EventOf, HistoryEntry, HistoryEvent, ProbeEvent, RowEvent } from './event.ts'
export type { SampledRoute } from './feed-event.ts'
export { formatEvent, mergeHistories, parseEvent, parseHistory } from './history-text.ts'
export type { QuarantinedEntry } from './move-event.ts'
export { hostClock, Recorder } from './recorder.ts'
export type { RequestInvokedEvent } from './request-event.ts'
export type { FaultName, FaultOnEvent } from './run-event.ts'
export type { SchemaGateEvent } from './schema-event.ts'
export type { ServeMode } from './shard-event.ts'
export { rangeOfShard } from './shard-text.ts'
export type { SqlLane, SqlOperationEvent, SqlTable, SqlWrite } from './sql-event.ts'
export { GLOBAL_TIER } from './store-event.ts'
export { parseToken } from './token-text.ts'
export type { TxnEvent } from './transaction-event.ts'
export { valueMark } from './value-mark.ts'
export type { MovedTenants } from './drill-event.ts'
