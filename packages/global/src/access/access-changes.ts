import { isRegional, PERMISSIONS } from '@meridian/protocol'
import { clientName, invalidField, isClientName, MeridianError } from '@meridian/topology'
import { GRANTS_MAX, ROLES_MAX, PERMISSIONS_MAX } from './access-record.ts'
import type { AccessRecord, Grant, Issuer, Pattern, Subject } from './access-record.ts'
import { BUILT_IN_ROLES, covers, isOpen, rolesIn, splitRole } from './roles.ts'

/** The record of a world in which nobody has a role yet. */
export const NO_ACCESS: AccessRecord = { grants: [], roles: [], secondPerson: true }

/** @throws MeridianError INVALID_ARGUMENT when a role does not exist, or no certificate can be issued for a new client */
export function grantRoles(record: AccessRecord, subject: Subject, roles: readonly string[]): AccessRecord {
  const client = clientOf(subject)
  // Earlier releases took any name, and another CA may have issued it.
  if (client !== undefined && grantOf(record, subject).roles.length === 0) clientName(client)
  const known = rolesIn(record)
  for (const { name, region } of roles.map(splitRole)) {
    const role = known.find((each) => each.name === name)
    if (role === undefined) {
      const names = known.map((each) => each.name).join(', ')
      throw new MeridianError('INVALID_ARGUMENT', `there is no role ${name}; there are: ${names}`)
    }
    if (region === undefined || PERMISSIONS.some((each) => isRegional(each) && covers(role.permissions, each))) continue
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${name} cannot be for one region: it allows nothing that concerns only one`,
    )
  }
  return withRoles(record, subject, [...grantOf(record, subject).roles, ...roles])
}

/**
 * @param roles empty: all
 * @throws MeridianError INVALID_ARGUMENT if then nobody could give roles
 */
export function revokeRoles(record: AccessRecord, subject: Subject, roles: readonly string[]): AccessRecord {
  const left = grantOf(record, subject).roles.filter((role) => roles.length > 0 && !roles.includes(role))
  return withRoles(record, subject, left)
}

/** Creates or replaces a role. @param permissions empty: delete it */
export function setRole(record: AccessRecord, name: string, permissions: readonly Pattern[]): AccessRecord {
  const refuse = (why: string, field = 'permissions'): never => {
    throw invalidField(field, why)
  }
  if (BUILT_IN_ROLES.some((role) => role.name === name)) refuse(`${name} is built in and cannot be changed`, 'name')
  if (permissions.length > PERMISSIONS_MAX) refuse(`a role has at most ${PERMISSIONS_MAX} permissions`)
  const empty = permissions.find((pattern) => !PERMISSIONS.some((permission) => covers([pattern], permission)))
  if (empty !== undefined) refuse(`nothing needs the permission ${empty}; there are: ${PERMISSIONS.join(', ')}`)
  const before = record.roles.find((role) => role.name === name)
  const others = record.roles.filter((role) => role !== before)
  if (permissions.length === 0) {
    const holder = record.grants.find(({ roles }) => roles.some((role) => splitRole(role).name === name))
    if (holder !== undefined) refuse(`${holder.subject} has the role ${name}: revoke it first`)
    return { ...record, roles: others }
  }
  if (others.length >= ROLES_MAX) refuse(`a cluster has at most ${ROLES_MAX} roles of its own`)
  const role = { ...before, name, permissions: [...new Set(permissions)] }
  return checked(record, { ...record, roles: [...others, role].toSorted((a, b) => (a.name < b.name ? -1 : 1)) })
}

export function setIssuer({ issuer: before, ...others }: AccessRecord, issuer: Issuer | undefined): AccessRecord {
  return { ...others, ...(issuer === undefined ? {} : { issuer: { ...before, ...issuer } }) }
}

/** The roles of a subject, perhaps none. */
export const grantOf = ({ grants }: AccessRecord, subject: Subject): Grant =>
  grants.find((grant) => grant.subject === subject) ?? { subject, roles: [] }

function withRoles(record: AccessRecord, subject: Subject, roles: readonly string[]): AccessRecord {
  const grant = { ...grantOf(record, subject), roles: [...new Set(roles)] }
  const others = record.grants.filter((each) => each.subject !== subject)
  const grants = [...others, ...(roles.length === 0 ? [] : [grant])]
  if (grants.length > GRANTS_MAX) {
    throw new MeridianError(
      'REQUEST_TOO_LARGE',
      `at most ${GRANTS_MAX} persons and groups have roles: use groups of the issuer`,
    )
  }
  return checked(record, { ...record, grants: grants.toSorted((a, b) => (a.subject < b.subject ? -1 : 1)) })
}

const clientOf = (subject: Subject): string | undefined => /^client:(.*)/.exec(subject)?.[1]

/** Whether roles can be given with a certificate of `meridian certs issue`. */
const hasIssuableOfficer = (record: AccessRecord): boolean =>
  isOpen(record) ||
  !isOpen({ ...record, grants: record.grants.filter(({ subject }) => isClientName(clientOf(subject) ?? '')) })

function checked(before: AccessRecord, after: AccessRecord): AccessRecord {
  const locksOut = hasIssuableOfficer(before) && !hasIssuableOfficer(after)
  if (!locksOut && (isOpen(before) || !isOpen(after))) return after
  throw new MeridianError(
    'INVALID_ARGUMENT',
    'then no client certificate could give roles: make another one security-officer first',
  )
}
