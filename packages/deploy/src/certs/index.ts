export { LOOPBACK_HOSTS } from './wanted.ts'
export { accessNames } from './etcd-access.ts'
export { certsStatus, initCerts, issueCerts, issueClient, issueForOwnEtcd, rotateCerts } from './certs-folder.ts'
export type { CertificateStatus, Issued } from './certs-folder.ts'
