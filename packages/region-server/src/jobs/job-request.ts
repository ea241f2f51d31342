import { checkedReason } from '@meridian/global'
import type { GlobalView, JobRecord } from '@meridian/global'
import { checkClusterVersion, identityText, MeridianError, operationId } from '@meridian/topology'
import type { Identity } from '@meridian/topology'

const SERVER_JOBS_VERSION = 4

/** Who asks for a job, and why. @throws MeridianError INVALID_ARGUMENT, REQUEST_TOO_LARGE */
export function askedBy(
  request: Readonly<Record<'operation' | 'reason' | 'requester', string>>,
  caller: Identity | undefined,
): Pick<JobRecord, 'operation' | 'reason' | 'requester'> {
  return {
    operation: operationId(request.operation),
    reason: checkedReason(request.reason),
    requester: caller === undefined ? checkedReason(request.requester) : identityText(caller),
  }
}

/** Older nodes and servers refuse the calls that a job makes. @throws MeridianError VERSION_MISMATCH */
export function checkJobsVersion({ clusterVersion }: Pick<GlobalView, 'clusterVersion'>, what: string): void {
  checkClusterVersion(clusterVersion, SERVER_JOBS_VERSION, `for ${what}`)
}

export function busyWith({ operation, subject }: JobRecord): MeridianError {
  const message = `"${subject}" is running. Wait for it: meridian ops wait ${operation}; or end it: meridian ops abort ${operation}`
  return new MeridianError('REGION_BUSY', message, { details: { operation } })
}
