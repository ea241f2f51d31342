import type { Store } from '@meridian/store'
import { MeridianError } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import type { AccessRecord } from './access-record.ts'
import { changeAccess } from './access-store.ts'

export const hasNoRoles = ({ grants, roles, issuer }: AccessRecord): boolean =>
  grants.length === 0 && roles.length === 0 && issuer === undefined

/**
 * Stores the roles, grants, issuer and two-person rule of a backup. It is one commit, because the first security officer ends
 * the rights of the first operator. Approvals are for the old cluster, and a confinement needs more than this record.
 *
 * @returns the revision of the commit
 * @throws MeridianError INVALID_ARGUMENT if the cluster has roles: those of the backup may have been revoked since
 */
export async function restoreAccess(store: Store, backup: AccessRecord, signal: AbortSignal): Promise<Revision> {
  const { proposals: _proposals, confined: _confined, ...restored } = backup
  const change = (present: AccessRecord): AccessRecord => {
    if (hasNoRoles(present)) return { ...present, ...restored }
    throw new MeridianError('INVALID_ARGUMENT', 'this cluster has roles of its own; change them with: meridian access')
  }
  return (await changeAccess(store, change, signal)).revision
}
