export { LOOPBACK_HOSTS } from './wanted.ts'
export { accessNames } from './etcd-access.ts'
export { timeText } from './certificate-facts.ts'
export { certsStatus, initCerts, issueCerts, issueClient, issueForOwnEtcd, rotateCerts } from './certs-folder.ts'
export type { Issued } from './certs-folder.ts'
export { fileStatus } from './certs-status.ts'
export type { CertificateStatus } from './certs-status.ts'
export { listenersStatus } from './listener-status.ts'
export type { ListenerStatus } from './listener-status.ts'
export { addRoot, RETIRED_ROOTS, retireRoot, switchRoot } from './root-rotation.ts'
/** @internal */
export { ownMembers, restartMember, rootsState, unhealthyMembers } from './etcd-roots.ts'
/** @internal */
export { untilRootsFetched } from './fetched-roots.ts'
/** @internal */
export { forgetRoots, planRootStep } from './root-rotation.ts'
/** @internal */
export { trustedRoots } from './authorities.ts'
/** @internal */
export { earlierRoots } from './application-trust.ts'
/** @internal */
export { withProxyTls } from './proxy-settings.ts'
/** @internal */
export { inspectFolder, isUsable } from './certificate-state.ts'
/** @internal */
export { fetchHandover, readMachineBackup, restoreCerts } from './keeper/backup.ts'
/** @internal */
export type { MachineBackup } from './keeper/backup.ts'
/** @internal */
export { enrolledMachines, isEnrolled, unenroll } from './keeper/departures.ts'
/** @internal */
export { enrollMachine } from './keeper/enroll.ts'
/** @internal */
export { foundCluster, revokeMachine } from './keeper/first-machine.ts'
/** @internal */
export { lookAtCluster, redeemToken } from './keeper/joiner.ts'
/** @internal */
export { keepCertificates } from './keeper/keeper.ts'
/** @internal */
export { findMachine, machineClient, machinesIn, placeOf } from './keeper/entitlements.ts'
/** @internal */
export { renewMachine } from './keeper/renewal.ts'
/** @internal */
export { untilRevoked } from './keeper/revocation.ts'
/** @internal */
export { isKept, nameOf } from './keeper/roster.ts'
/** @internal */
export type { MachineId } from './keeper/roster.ts'
/** @internal */
export { createToken } from './keeper/tokens.ts'
/** @internal */
export type { Grant } from './keeper/tokens.ts'
/** @internal */
export { checkMayLeave, planPromotion } from './keeper/promotion.ts'
