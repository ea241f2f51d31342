export type { AccessRecord } from './access/access-record.ts'
export { accessHandlers } from './access/handlers.ts'
export { withSecondPerson } from './access/second-person.ts'
export { authorizeBy, toAccess } from './access/authorize.ts'
export { keepIssuerKeys } from './access/keep-issuer-keys.ts'
export type { FetchIssuerKeys } from './access/keep-issuer-keys.ts'
export { Authority, AUTHORITY_ROLE } from './takeover/authority.ts'
export type { RegionSight, TakeGate } from './takeover/authority.ts'
export { EvacuationDriver } from './evacuation/evacuation-driver.ts'
export { electForEvacuations, EVACUATION_ROLE } from './evacuation/evacuation-election.ts'
export { Evacuations } from './evacuation/evacuations.ts'
export { bootstrapGlobal } from './bootstrap.ts'
export { globalHandlers } from './handlers.ts'
export type { GlobalParts } from './handlers.ts'
export { GLOBAL_MIRROR_PREFIXES, GlobalView } from './global-view.ts'
export {
  decodeJournal,
  encodeJournal,
  hasEnded,
  TAKEOVER_PHASES,
  takeoverOperation,
  TRANSFER_PHASES,
} from './journal/journal.ts'
export type { JournalEntry, TakeoverEntry, TransferEntry } from './journal/journal.ts'
export { LeaderPlacer } from './leader-placement/leader-placer.ts'
export { forgetOpenings } from './ownership/openings.ts'
export type { OperationMeter } from './ownership/operation-meter.ts'
export { OPERATION_KEPT_MS, runJanitor } from './journal/operation-janitor.ts'
export { ownPage } from './ownership/shard-bounds.ts'
export type { BoundsParts } from './ownership/shard-bounds.ts'
export { OwnershipService } from './ownership/ownership-service.ts'
export type { OwnershipOptions } from './ownership/ownership-service.ts'
export { RegionAgent } from './region-lease/region-agent.ts'
export type { RangeGeneration } from './region-lease/region-agent.ts'
export {
  decodeRegionLease,
  encodeRegionLease,
  REGION_LEASE_PREFIX,
  REGION_LEASE_STATUSES,
  RegionLease,
} from './region-lease/region-lease.ts'
export type { Bar, RegionLeaseRecord, Renewal } from './region-lease/region-lease.ts'
export { RegionRemoval } from './membership/region-removal.ts'
export { registerRegion, removedIn, removedText, wasRemoved } from './region-lease/region-registry.ts'
export { raiseGenerations } from './restore/raise.ts'
export { beginRestore, endRestore, restoreRanges } from './restore/restore.ts'
export type { RestoredRange } from './restore/restore.ts'
export { keepSpares } from './spares/spare-keeper.ts'
export { openSettings } from './settings/settings-store.ts'
export { lookAtLeases, NOTHING_WATCHED, verdictOf, watchLeases } from './takeover/lease-watch.ts'
export { TAKEOVER_TIMING } from './takeover/takeover-core.ts'
export type { StandbyFacts } from './takeover/takeover-plan.ts'
export { planWorldOf } from './transfer/plan-request.ts'
export type { CopySights, RangeLoad } from './transfer/plan-request.ts'
export { TransferDriver } from './transfer/transfer-driver.ts'
export type { TransferPorts } from './transfer/transfer-driver.ts'
export { TRANSFER_TIMING } from './transfer/transfer-state.ts'
export type { Barrier, NodePlace, Position, TransferPage } from './transfer/transfer-state.ts'
export { Transfers } from './transfer/transfers.ts'
export { RegionVerbs } from './takeover/region-verbs.ts'
export { TRANSFER_COMMITS } from './transfer/transfer-plan.ts'
export type { PlannedTransfer, PlanWorld } from './transfer/transfer-plan.ts'
export { PROMISE_PREFIX, PromiseKeeper, TAKING_PREFIX } from './moratorium/promise-keeper.ts'
export { processesOf } from './upgrade/upgrade-plan.ts'
export { Moratorium } from './moratorium/moratorium.ts'
export type { TakePromise } from './moratorium/moratorium.ts'
export { splitShard } from './ownership/handlers.ts'
export { planTransfer } from './transfer/transfer-plan.ts'
