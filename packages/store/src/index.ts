export { AnswerNotNeeded } from './answer-not-needed.ts'
export { campaign } from './campaign.ts'
export type { CampaignOptions } from './campaign.ts'
export { coordinate } from './coordinate.ts'
export type { Duty } from './coordinate.ts'
export { electionPrefix } from './election-key.ts'
export type { Leader, Leadership } from './election.ts'
export { guardedTxn } from './guarded-txn.ts'
export { checkTxn } from './limits.ts'
export { observeLeader, watchLeader } from './observe-leader.ts'
export { cutStore } from './stamp-cut.ts'
export { resetStamp } from './stamp-reset.ts'
export { StampedStore } from './stamped-store.ts'
export type { Auditor } from './stamped-store.ts'
export { StampedWriter, StoreLostError } from './stamped-writer.ts'
export { TXN_OPERATIONS_MAX, VALUE_BYTES_MAX } from './store.ts'
export { causeOf } from './trace-causes.ts'
export { unchanged } from './unchanged.ts'
export type {
  Consistency,
  Guard,
  LeaseId,
  Listing,
  ListOptions,
  Operation,
  ReadOptions,
  RecordChange,
  Store,
  StoreLease,
  StoreMember,
  StoreRecord,
  StoreSpace,
  StoreStatus,
  Txn,
  TxnOutcome,
  WatchEvent,
  WatchOptions,
} from './store.ts'
export type { KeySpan, StoreUsers, UserRights } from './users.ts'
