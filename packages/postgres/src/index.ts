export { formatAddress, parseAddress } from './address.ts'
export type { DatabaseAddress } from './address.ts'
export { connect, passwordOf, rows, tlsOf, transaction, value, withDatabase } from './connection.ts'
export type { ConnectOptions, Database } from './connection.ts'
export {
  closeShard,
  fencedShards,
  freezeShard,
  openShard,
  removeShard,
  renewLease,
  unclaimedRanges,
} from './fence/fence.ts'
export type { DrainOptions, FencedShard, LeaseLeft } from './fence/fence.ts'
/** @internal */
export { DRAINED_LOCKS, PROXY_LOCKS } from './fence/locks.ts'
/** @internal */
export { READ_LEASE } from './fence/read-lease.ts'
/** @internal */
export { openShards, renewLeases } from './fence/fence.ts'
/** @internal */
export { mirrorFence } from './fence/mirror.ts'
/** @internal */
export { overlapping } from './key-sets.ts'
/** @internal */
export type { FenceMirror, ShardRow } from './fence/mirror.ts'
export { agentGrants } from './install/agent-role.ts'
export { install, installSteps } from './install/install.ts'
/** @internal */
export { ddlGuardStep, hasDdlGuard } from './install/ddl-guard.ts'
/** @internal */
export { END_BLOCKER_SQL } from './agent/stall/blocker-sql.ts'
export { findInstallation, readInstallation } from './install/installation.ts'
export type { Installation } from './install/installation.ts'
export { keyOfTenant, rangeCondition, tenantsIn } from './keys.ts'
export type { KeyType } from './keys.ts'
/** @internal */
export { homeTenant } from './keys.ts'
/** @internal */
export { GLOBAL_WRITES } from './fence/global-sql.ts'
export { createServerData, serverCommand, serverFile, serverFolder, serverSettings } from './local/data-folder.ts'
export { findPostgres, serverAccount } from './local/programs.ts'
export type { PostgresPrograms } from './local/programs.ts'
export { parameterGrants } from './parameters/manager.ts'
export { formatTable, quoteName, quoteTable, quoteText } from './quoting.ts'
export type { QualifiedName } from './quoting.ts'
export { tablesFile } from './tables-file.ts'
export type { ShardedTable, Tables } from './tables-file.ts'
export * from './agent/index.ts'
export { PAUSE_CHANNEL } from './agent/schema/pause.ts'
export { check } from './check/check.ts'
export type { Checked } from './check/check.ts'
export type { Finding } from './check/finding.ts'
/** @internal */
export { generalOf } from './check/finding.ts'
export { runSteps } from './install/steps.ts'
export type { Step } from './install/steps.ts'
export { uninstall, uninstallObjections, uninstallSteps } from './install/uninstall.ts'
/** @internal */
export { shardsText } from './verify/coverage.ts'
export { verify } from './verify/verify.ts'
export type { Verified } from './verify/verify.ts'
