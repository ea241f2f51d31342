export const ROLES = ['etcd-global', 'etcd', 'nats', 'server', 'node', 'client'] as const

/** What a process is. `client` is whatever connects without being part of a region: a person, an application. */
export type Role = (typeof ROLES)[number]

/** Who the holder of a certificate is. */
export interface Identity {
  /** The name of the topology. */
  readonly world: string
  readonly region: string
  readonly role: Role
  readonly name: string
  /** Only of a person who has logged in: groups that the issuer names. The certificate is then that of the machine. */
  readonly groups?: readonly string[]
}

/** The form that SPIFFE defines. */
export const identityUri = ({ world, region, role, name }: Identity): string =>
  `spiffe://${world}/${region}/${role}/${name}`

/** The parts of an identity. Undefined for those of other programs. */
export function parseIdentity(uri: string): Identity | undefined {
  const [, world, region, word, name] = /^spiffe:\/\/([^/]+)\/([^/]+)\/([^/]+)\/([^/]+)$/.exec(uri) ?? []
  const role = ROLES.find((each) => each === word)
  if (world === undefined || region === undefined || role === undefined || name === undefined) return undefined
  return { world, region, role, name }
}

/**
 * The identity in the alternative names of a certificate, as Node prints them. Undefined if there is none, or more than one.
 * Node puts quotes around a name that could be taken for several, so one with quotes is not trusted.
 *
 * @param issuer of a peer's certificate that TLS has verified. An identity counts only if `mayVouch`
 */
export function identityIn(subjectAltName: string | undefined, issuer?: Issuer): Identity | undefined {
  if (subjectAltName === undefined || subjectAltName.includes('"')) return undefined
  const uris = subjectAltName.split(', ').filter((name) => name.startsWith('URI:'))
  const identity = uris.length === 1 ? parseIdentity(uris[0]?.slice('URI:'.length) ?? '') : undefined
  return identity !== undefined && mayVouch(issuer, identity) ? identity : undefined
}

/** The name of a CA, as Node has it in a peer's certificate. */
interface Issuer {
  readonly CN?: string | readonly string[] | undefined
}

/**
 * Every release has named its CAs `WORLD REGION-global` and `WORLD REGION-regional`. The first kind vouches only for the voter of
 * that region, and the second for its other processes and its clients. CAs with other names are not bound.
 *
 * The name is enough, also for a resumed session, which has no chain: the root gave it, and such a CA can have none below it.
 * OpenSSL ignores case and spaces when it looks for the issuer, so this does too.
 */
function mayVouch(issuer: Issuer | undefined, { world, region, role, name }: Identity): boolean {
  const words = typeof issuer?.CN === 'string' ? issuer.CN.trim().toLowerCase() : ''
  const [, ofWorld, ofRegion, tier] = /^(\S+)\s+(\S+)-(global|regional)$/.exec(words) ?? []
  if (ofWorld !== world) return true
  // Nodes and servers are known by their names alone, which begin with their region.
  const isOwnName = role === 'client' || name.startsWith(`${region}-`)
  return ofRegion === region && isOwnName && (tier === 'global') === (role === 'etcd-global')
}

/** How messages name it: `node us-east-n1`, `alice`. */
export const identityText = ({ role, name }: Identity): string => (role === 'client' ? name : `${role} ${name}`)

/**
 * Checks the names in the certificate of a server: an error unless it has one of these roles. All processes of a machine have
 * its host name, so that alone does not tell them apart.
 */
export const hasRole =
  (roles: readonly Role[]) =>
  (subjectAltName: string | undefined, issuer?: Issuer): Error | undefined => {
    const found = identityIn(subjectAltName, issuer)
    if (found !== undefined && roles.includes(found.role)) return undefined
    const who = found === undefined ? 'a certificate without an identity that its CA may give' : identityText(found)
    return new Error(`${who} answered in place of a process of the kind ${roles.join(' or ')}`)
  }

/** The name of the client certificate that may do everything in a new world, until somebody can give roles. */
export const FIRST_OPERATOR = 'admin'

/** The common name in the certificates of the servers of a region. etcd takes it as the name of their user. */
export const serversUser = (region: string): string => `servers.${region}`

/** The user and the role that may do everything at etcd. */
export const ETCD_ROOT = 'root'
