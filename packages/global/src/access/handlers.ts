import { toStoredSubject } from '@meridian/protocol'
import type { AccessServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { invalidField, MeridianError, regionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { bounded, knownRegion } from '../request-checks.ts'
import { grantOf, grantRoles, revokeRoles, setIssuer, setRole } from './access-changes.ts'
import { parsePattern, parseRoleName, parseSubject, PERMISSIONS_MAX } from './access-record.ts'
import type { AccessRecord, Grant, Issuer, Proposal } from './access-record.ts'
import { changeAccess } from './access-store.ts'
import type { Confinement } from './confinement.ts'
import type { FetchIssuerKeys } from './keep-issuer-keys.ts'
import { BUILT_IN_ROLES, isOpen, rightsOf, rolesIn, splitRole, subjectsOf } from './roles.ts'
import { approve, waiting } from './second-person.ts'

export interface AccessParts {
  readonly globalStore: Store
  readonly globalView: Pick<GlobalView, 'access' | 'mirror' | 'regions'>
  readonly fetchIssuerKeys: FetchIssuerKeys
  readonly confinement: Pick<Confinement, 'set'>
  readonly wallMs: () => number
}

export function accessHandlers(parts: () => AccessParts): HandlersOf<typeof AccessServiceDefinition> {
  const wire = ({ subject, roles }: Grant) => ({ subject, roles: [...roles] })
  const wireProposal = ({ id, by, what, permission, approvedBy = '' }: Proposal) => {
    return { id, by, what, permission, approvedBy }
  }
  const wireIssuer = (issuer: Issuer) => ({ groupsClaim: '', trustsAddresses: false, ...issuer })
  /** Returns when this server goes by the change. */
  const commit = async (change: (record: AccessRecord) => AccessRecord, signal: AbortSignal) => {
    const { globalStore, globalView } = parts()
    const { record, revision } = await changeAccess(globalStore, change, signal)
    await globalView.mirror.waitFor(revision, signal)
    return record
  }
  return {
    getIdentity: (_, { caller }) => {
      const { access } = parts().globalView
      const subjects = caller === undefined ? [] : subjectsOf(caller)
      const { roles, permissions } = rightsOf(access, subjects)
      const issuer =
        access === 'unreadable' || access.issuer === undefined ? undefined : { ...wireIssuer(access.issuer), keys: '' }
      return Promise.resolve({
        subjects: [...subjects],
        roles: [...roles],
        // Without TLS, nothing is checked.
        permissions: caller === undefined ? ['*:*'] : [...permissions],
        issuer,
        proposals: access === 'unreadable' ? [] : waiting(access, parts().wallMs()).map(wireProposal),
      })
    },

    getAccess: () => {
      const { access } = parts().globalView
      if (access === 'unreadable') {
        throw new MeridianError('VERSION_MISMATCH', 'a newer version wrote the roles: ask a server of that version')
      }
      return Promise.resolve({
        isOpen: isOpen(access),
        issuer: access.issuer && wireIssuer(access.issuer),
        confined: [...(access.confined ?? [])],
        grants: access.grants.map((grant) => ({ ...wire(grant), subject: toStoredSubject(grant.subject) })),
        roles: rolesIn(access).map((role) => ({
          name: role.name,
          permissions: [...role.permissions],
          isBuiltIn: BUILT_IN_ROLES.includes(role),
        })),
      })
    },

    grantRoles: async (request, { signal }) => {
      const subject = parseSubject(request.subject)
      const roles = bounded('roles', request.roles, PERMISSIONS_MAX)
      if (roles.length === 0) throw invalidField('roles', 'no role is given')
      for (const { region } of roles.map(splitRole)) if (region !== undefined) knownRegion(parts(), region)
      const record = await commit((each) => grantRoles(each, subject, roles), signal)
      return { grant: wire(grantOf(record, subject)), isOpen: isOpen(record) }
    },

    revokeRoles: async (request, { signal }) => {
      const subject = parseSubject(request.subject)
      const record = await commit((each) => revokeRoles(each, subject, request.roles), signal)
      return { grant: wire(grantOf(record, subject)), isOpen: isOpen(record) }
    },

    setRole: async (request, { signal }) => {
      const name = parseRoleName(request.name)
      const permissions = bounded('permissions', request.permissions, PERMISSIONS_MAX).map(parsePattern)
      await commit((each) => setRole(each, name, permissions), signal)
      return {}
    },

    setSecondPerson: async ({ needed }, { signal }) => {
      await commit((each) => ({ ...each, secondPerson: needed }), signal)
      return {}
    },

    confineRegion: async ({ region, lift }, { signal }) => {
      const named = lift ? regionId(region) : knownRegion(parts(), region)
      return { confined: [...(await parts().confinement.set(named, !lift, signal))] }
    },

    approveOperation: async ({ id }, { caller, signal }) => {
      if (caller === undefined)
        throw new MeridianError('INVALID_ARGUMENT', 'without TLS, nothing needs a second person')
      const { proposals = [] } = await commit((each) => approve(each, id, caller, parts().wallMs()), signal)
      const approved = proposals.find((each) => each.id === id)
      return { approved: approved && wireProposal(approved) }
    },

    setIssuer: async ({ url, clientId, nameClaim, groupsClaim, trustsAddresses }, { signal }) => {
      if (url !== '' && nameClaim === '')
        throw invalidField('nameClaim', 'nameClaim is empty: name the claim that names a person, such as email')
      const issuer =
        url === ''
          ? undefined
          : { url, clientId, nameClaim, groupsClaim, trustsAddresses, keys: await parts().fetchIssuerKeys(url, signal) }
      await commit((each) => setIssuer(each, issuer), signal)
      return {}
    },
  }
}
