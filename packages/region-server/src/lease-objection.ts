import type { Authority, TransferEntry } from '@meridian/global'
import type { RegionId } from '@meridian/topology'

const withLease = (verdict: string): string => `has a lease that is ${verdict}`

/** The one objection that usually passes within seconds: a server has restarted, or was busy. */
export const LATE_LEASE: string = withLease('late')

/** Why a region's lease lets no range move there. Undefined: it does. */
export function leaseObjection(authority: Pick<Authority, 'regions'>, target: RegionId): string | undefined {
  const verdict = authority.regions().find((each) => each.region === target)?.provenVerdict
  return verdict === undefined || verdict === 'renewing' ? undefined : withLease(verdict)
}

/** The journal has one cause for all refusals, so only the note tells them apart. */
export const wasAbortedByLateLease = ({ abortCause, target, note }: TransferEntry): boolean =>
  abortCause === 'refused' && note.startsWith(`${target} ${LATE_LEASE}`)
