import { checkedReason } from '@meridian/global'
import type { JobRecord } from '@meridian/global'
import { identityText, MeridianError, operationId } from '@meridian/topology'
import type { Identity } from '@meridian/topology'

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

export function busyWith({ operation, subject }: JobRecord): MeridianError {
  const message = `"${subject}" is running. Wait for it: meridian ops wait ${operation}; or end it: meridian ops abort ${operation}`
  return new MeridianError('REGION_BUSY', message, { details: { operation } })
}
