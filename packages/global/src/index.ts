export type { AccessRecord } from './access/access-record.ts'
/** @internal */
export { changeAccess } from './access/access-store.ts'
export { accessHandlers } from './access/handlers.ts'
export { askIssuer } from './access/issuer-calls.ts'
export { ACCESS_KEY, decodeAccess, parsePattern, parseRoleName, parseSubject } from './access/access-record.ts'
export { hasNoRoles, restoreAccess } from './access/restore-access.ts'
export { endApprovals, withSecondPerson } from './access/second-person.ts'
export type { SecondPersonParts } from './access/second-person.ts'
export { authorizeBy, toAccess } from './access/authorize.ts'
export { keepIssuerKeys } from './access/keep-issuer-keys.ts'
export type { FetchIssuerKeys } from './access/keep-issuer-keys.ts'
export { Authority, AUTHORITY_ROLE } from './takeover/authority.ts'
export type { RegionSight, TakeGate } from './takeover/authority.ts'
export { EvacuationDriver } from './evacuation/evacuation-driver.ts'
export { electForEvacuations, EVACUATION_ROLE } from './evacuation/evacuation-election.ts'
export { Evacuations } from './evacuation/evacuations.ts'
export { drillKind } from './drill/drill-job.ts'
export { approvalText, checkedOrder, runningDrill } from './drill/drill-order.ts'
export { DRILLS_KEY, drillsCodec, drillsOf, lastDrillOf, toWireResult } from './drill/drill-records.ts'
export type { DrillResult } from './drill/drill-records.ts'
export { JobDriver } from './job/job-driver.ts'
export { Jobs } from './job/jobs.ts'
export { keyspaceDeletion } from './keyspace-deletion/delete-keyspace.ts'
/** @internal */
export { isHeld } from './region-lease/budget-hold.ts'
/** @internal */
export { rangesForPerson } from './journal/journal.ts'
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
/** @internal */
export { unlessRepeated } from './ownership/operation-record.ts'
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
/** @internal */
export { usualLeaseMsOf } from './region-lease/region-lease.ts'
/** @internal */
export { STOP_LEASE_MS } from './region-lease/planned-stops.ts'
export { RegionRemoval } from './membership/region-removal.ts'
export { registerRegion, removedIn, removedText, wasRemoved } from './region-lease/region-registry.ts'
export { raiseGenerations } from './restore/raise.ts'
export { beginRestore, endRestore, KEPT_RULE_PREFIX, restoreRanges } from './restore/restore.ts'
/** @internal */
export { ERASED_PREFIX, erasureCodec, ERASURES_PER_CALL } from './restore/erasures.ts'
export type { RestoredRange } from './restore/restore.ts'
export { checkRangeCan } from './ownership/pool-checks.ts'
/** @internal */
export { copyText } from './transfer/transfer-lag.ts'
/** @internal */
export { MovePace, UNPACED_MAX } from './transfer/move-pace.ts'
export { keepSpares } from './spares/spare-keeper.ts'
export { openSettings } from './settings/settings-store.ts'
export { regionLoss } from './takeover/region-loss.ts'
export { toWireOperation } from './journal/wire-operation.ts'
export type { RegionProbes } from './takeover/confirm-silence.ts'
export { lookAtLeases, NOTHING_WATCHED, verdictOf, watchLeases } from './takeover/lease-watch.ts'
export { endPauses } from './takeover-pause/end-pauses.ts'
export { presentPause } from './takeover-pause/handlers.ts'
export { pauseOf, pauseText, toWirePause } from './takeover-pause/pause-record.ts'
export { TAKEOVER_TIMING } from './takeover/takeover-core.ts'
/** @internal */
export { shownLagMs } from './takeover/takeover-plan.ts'
export type { StandbyFacts } from './takeover/takeover-plan.ts'
export { planWorldOf } from './transfer/plan-request.ts'
export type { CopySights, RangeLoad } from './transfer/plan-request.ts'
export { TransferDriver } from './transfer/transfer-driver.ts'
export type { TransferPorts } from './transfer/transfer-driver.ts'
export { TRANSFER_TIMING } from './transfer/transfer-state.ts'
export type { Barrier, NodePlace, Position, TransferPage } from './transfer/transfer-state.ts'
export { Transfers } from './transfer/transfer-requests.ts'
export { RegionVerbs } from './takeover/region-verbs.ts'
export { TRANSFER_COMMITS } from './transfer/transfer-plan.ts'
export type { PlannedTransfer, PlanWorld } from './transfer/transfer-plan.ts'
export { PROMISE_PREFIX, PromiseKeeper, TAKING_PREFIX } from './moratorium/promise-keeper.ts'
export { processesOf } from './upgrade/upgrade-plan.ts'
export { Moratorium } from './moratorium/moratorium.ts'
export type { TakePromise } from './moratorium/moratorium.ts'
export { splitShard } from './ownership/handlers.ts'
export { planTransfer } from './transfer/transfer-plan.ts'
export { BUILT_IN_ROLES, isOpen, splitRole } from './access/roles.ts'
export { grantOf, grantRoles, revokeRoles, setRole } from './access/access-changes.ts'
export type { AskAboutSilence } from './takeover/second-region.ts'
export { Confinement } from './access/confinement.ts'
export * from './deprecated.ts'
export { PREFERENCE_KEY } from './leader-placement/leader-preference.ts'
export { BACKUP_PLACE_PREFIX, backupPlaceCodec, backupPlaceKey, backupPlacesOf } from './backup/backup-places.ts'
export type { BackupPlaceRecord, BackupScheduleRecord, GoodBackupRecord } from './backup/backup-places.ts'
export type { JobKind, JobRun, JobStep } from './job/job-kind.ts'
export { isRunning, RESTART_REGION, toWireJob } from './job/job-record.ts'
export type { JobRecord } from './job/job-record.ts'
export { untilView } from './elect-while.ts'
export { asApplied } from './ownership/ownership-service.ts'
export { checkedReason } from './request-checks.ts'
export { knownRegion } from './request-checks.ts'
/** @internal */
export { checkPermission } from './access/roles.ts'
/** @internal */
export { checkPeers, checkPoolIn } from './ownership/pool-checks.ts'
/** @internal */
export type { SynchronousRecord } from './synchronous/synchronous-record.ts'
/** @internal */
export { stepsWith, works } from './membership/member-steps.ts'
/** @internal */
export type { MemberStep } from './membership/member-steps.ts'
/** @internal */
export { doMemberStep } from './membership/members.ts'
/** @internal */
export { untilPayloads } from './elect-while.ts'
/** @internal */
export { isPayloadRecord } from './payload-view.ts'
/** @internal */
export { ERASURE_SECRET_KEY } from './restore/erasures.ts'
/** @internal */
export type { ReaderRecord } from './readers/reader-record.ts'
