import { fromStoredSubject } from '@meridian/protocol'
import type { GetAccessResponse } from '@meridian/protocol'
import { ACCESS_TOKEN_HEADER, unknownCaller } from '@meridian/rpc'
import type { Authorize } from '@meridian/rpc'
import { regionId } from '@meridian/topology'
import { parsePattern, parseSubject } from './access-record.ts'
import type { AccessRecord } from './access-record.ts'
import { allowing, lacks, subjectsOf } from './roles.ts'
import { personOf } from './tokens.ts'

const BEARER = 'Bearer '

/**
 * Decides by the roles that people and applications have. Somebody who has logged in has the roles of his name and groups, and
 * not those of the certificate.
 *
 * @param access what this process knows of them; may throw
 */
export const authorizeBy =
  (access: () => AccessRecord | 'unreadable'): Authorize =>
  async (client, permission, metadata) => {
    const known = access()
    const isConfined = (region: string): boolean =>
      known === 'unreadable' || (known.confined ?? []).some((each) => each === region)
    const { role, region, forwardedFrom } = client
    if (role === 'server')
      return isConfined(region) ? `${region} is confined, so its servers read no backup of other regions` : client
    if (forwardedFrom !== undefined && isConfined(forwardedFrom))
      return `${forwardedFrom} is confined, so its servers speak for nobody in other regions: ask a server of this region`
    const issuer = known === 'unreadable' ? undefined : known.issuer
    const [header = ''] = metadata.get('authorization')
    const accessToken = metadata.get(ACCESS_TOKEN_HEADER)[0]?.toString()
    const caller =
      issuer !== undefined && typeof header === 'string' && header.startsWith(BEARER)
        ? { ...client, ...(await personOf(issuer, header.slice(BEARER.length), accessToken)) }
        : client
    if (caller.name === '') throw unknownCaller()
    const subjects = subjectsOf(caller)
    const allowed = allowing(known, subjects, permission)
    return allowed === undefined ? lacks(subjects, permission) : { ...caller, ...allowed }
  }

/** What a process knows that asked a region server. */
export const toAccess = ({ grants, roles, issuer, confined }: GetAccessResponse): AccessRecord => ({
  grants: grants.map((grant) => ({ ...grant, subject: parseSubject(fromStoredSubject(grant.subject)) })),
  roles: roles
    .filter(({ isBuiltIn }) => !isBuiltIn)
    .map(({ name, permissions }) => ({ name, permissions: permissions.map(parsePattern) })),
  ...(issuer === undefined ? {} : { issuer }),
  ...(confined.length === 0 ? {} : { confined: confined.map(regionId) }),
  secondPerson: true,
})
