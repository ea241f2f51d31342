/** @internal */
export { Connections, connectUntil } from '../db/connections.ts'
/** @internal */
export { executeSecretly } from '../db/password-logs.ts'
/** @internal */
export { PROXY_DATABASE, readAddressRules } from './address-rules.ts'
/** @internal */
export type { AddressRule } from './address-rules.ts'
/** @internal */
export { changeRoles, storeSecrets } from './changes.ts'
/** @internal */
export { roleDifferences } from './differences.ts'
/** @internal */
export type { RoleDifference } from './differences.ts'
/** @internal */
export { ROLE_FUNCTIONS_SQL } from './functions.ts'
/** @internal */
export { LOGINS_AGE_MS, loginsOf } from './logins.ts'
/** @internal */
export type { HomeLogin } from './logins.ts'
/** @internal */
export { preparePassword } from './prepare-password.ts'
/** @internal */
export { livingRoles, mergeRoles, nextRecord } from './record.ts'
/** @internal */
export type { WantedRoles } from './record.ts'
/** @internal */
export { findSecret } from './secrets.ts'
/** @internal */
export type { RoleSecret } from './secrets.ts'
/** @internal */
export { readRoleDigest, readRoleState, secretsOf, withSalts } from './state.ts'
/** @internal */
export type { RoleState } from './state.ts'
