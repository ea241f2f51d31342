// The entry point of `@meridian/postgres`: connections and quoting, the commands that check and prepare a database, the
// fence (triggers that refuse writes to tenants that a database does not own), and the agent that manages a database.
// Exports that are tagged as internal serve only Meridian's other packages.

export { formatAddress, parseAddress } from './db/address.ts'
export type { DatabaseAddress } from './db/address.ts'
export { connect, passwordOf, rows, tlsOf, transaction, value, withDatabase } from './db/connection.ts'
/** @internal */
export { IS_FULL_FOR_OTHERS_SQL } from './db/connection-slots.ts'
export type { ConnectOptions, Database } from './db/connection.ts'
export {
  closeShard,
  fencedShards,
  freezeShard,
  openShard,
  removeShard,
  renewLease,
  unclaimedRanges,
} from './stored/fence/fence.ts'
export type { DrainOptions, FencedShard, LeaseLeft } from './stored/fence/fence.ts'
/** @internal */
export { DRAINED_LOCKS, IS_APPLICATION_LOCK, PROXY_LOCKS, WAITER_LOCKS } from './stored/fence/locks.ts'
/** @internal */
export { MIXED } from './stored/mixed/protocol.ts'
/** @internal */
export { MIXED_HOLD } from './stored/mixed/hold-sql.ts'
/** @internal */
export { READERS_WAIT_MS } from './stored/sql/readers-sql.ts'
/** @internal */
export type { MixedRefusal } from './stored/mixed/protocol.ts'
/** @internal */
export { PROXY_SESSIONS } from './stored/fence/proxy-sessions.ts'
/** @internal */
export { READ_LEASE } from './stored/fence/read-lease.ts'
/** @internal */
export { COPY_LEASE } from './stored/sql/copy-lease-sql.ts'
/** @internal */
export type { CommitProgress, CopyStatus } from './stored/sql/copy-lease-sql.ts'
/** @internal */
export { readChecks, switchChecks } from './stored/read-checks.ts'
/** @internal */
export { openShards, renewLeases } from './stored/fence/fence.ts'
/** @internal */
export { mirrorFence } from './stored/fence/mirror.ts'
/** @internal */
export { holds, overlapping, union } from './db/key-sets.ts'
/** @internal */
export type { FenceMirror, ShardRow } from './stored/fence/mirror.ts'
/** @internal */
export { rowConstraintWarnings } from './setup/row-constraints.ts'
/** @internal */
export { CLAIMS_ON, readClaimSettings, withChoices } from './stored/claims/settings.ts'
/** @internal */
export { readClaimStates, readSkippedIndexes } from './claims/states.ts'
/** @internal */
export type { ClaimState } from './claims/states.ts'
/** @internal */
export type { SkippedIndex } from './stored/claims/unique-index-sql.ts'
/** @internal */
export { switchClaims } from './setup/install/claims.ts'
export { agentGrants } from './setup/install/agent-role.ts'
export { install, installSteps } from './setup/install/install.ts'
/** @internal */
export { ddlGuardStep, hasDdlGuard } from './setup/install/ddl-guard.ts'
/** @internal */
export { UPDATE_OF_STEP } from './setup/install/update-of.ts'
/** @internal */
export { END_BLOCKER_SQL } from './stored/sql/blocker-sql.ts'
export { findInstallation, readInstallation } from './stored/installation.ts'
export type { Installation } from './stored/installation.ts'
export { keyOfTenant, rangeCondition, tenantsIn } from './db/keys.ts'
export type { KeyType } from './db/keys.ts'
/** @internal */
export { observe } from './stored/observe.ts'
/** @internal */
export { countStreams } from './stored/installation.ts'
/** @internal */
export { homeTenant } from './db/keys.ts'
/** @internal */
export { GLOBAL_WRITES } from './stored/fence/global-sql.ts'
/** @internal */
export { undisguised } from './stored/uncatchable.ts'
/** @internal */
export { runServerCommand } from './db/local/data-folder.ts'
export { createServerData, serverCommand, serverFile, serverFolder, serverSettings } from './db/local/data-folder.ts'
export { findPostgres, serverAccount } from './db/local/programs.ts'
export type { PostgresPrograms } from './db/local/programs.ts'
export { parameterGrants } from './db/providers.ts'
export { formatTable, quoteName, quoteTable, quoteText } from './db/quoting.ts'
export type { QualifiedName } from './db/quoting.ts'
export { tablesFile } from './db/tables-file.ts'
/** @internal */
export { viaColumns, viaOf } from './db/tables-file.ts'
export type { ShardedTable, Tables } from './db/tables-file.ts'
/** @internal */
export type { DirectoryTable } from './db/tables-file.ts'
export * from './agent/index.ts'
export { PAUSE_CHANNEL } from './stored/pause.ts'
export { check } from './setup/check/check.ts'
/** @internal */
export { checkConnectivity } from './setup/check/reach.ts'
/** @internal */
export { distrustText } from './db/distrust.ts'
export type { Checked } from './setup/check/check.ts'
export type { Finding } from './setup/check/finding.ts'
/** @internal */
export { generalOf } from './setup/check/finding.ts'
export { runSteps } from './setup/install/steps.ts'
export type { Step } from './setup/install/steps.ts'
/** @internal */
export { findLeftovers, readTraces } from './setup/leave/leftovers.ts'
/** @internal */
export type { Leftover } from './setup/leave/leftovers.ts'
export { uninstall, uninstallObjections, uninstallSteps } from './setup/install/uninstall.ts'
/** @internal */
export { shardsText } from './streams/verify/coverage.ts'
export { verify } from './streams/verify/verify.ts'
export type { Verified } from './streams/verify/verify.ts'
