import { OperationServiceDefinition } from '@meridian/protocol'
import type { PlanTransfersResponse, TransferRangeRequest } from '@meridian/protocol'
import { isMeridianError, MeridianError } from '@meridian/topology'
import { targetOf } from './api-call.ts'
import type { ApiCall, CallLimits } from './api-call.ts'
import type { Fields } from './json.ts'
import type { ApiMethod } from './methods.ts'
import { HttpError } from './problem.ts'
import type { ApiRequest } from './read-request.ts'

// Over HTTP, a condition is optional and holds in a dry run too. Two methods differ from that over gRPC.

const PLAN = targetOf(OperationServiceDefinition, 'PlanTransfers')

/** Makes the call, or its dry run. @throws HttpError 412 if `If-Match` does not hold */
export async function callIfMatching(
  method: ApiMethod,
  call: ApiCall,
  request: ApiRequest,
  limits: CallLimits,
): Promise<Fields> {
  const { name } = method.desc
  try {
    if (name === 'ChangeSettings') return await changeSettings(call, request.message, limits)
    if (name === 'TransferRange' && request.validateOnly) return await planTransfer(call, request.message, limits)
    return await call.unary(request.message, limits)
  } catch (error) {
    const staleCode = ['ChangeSettings', 'ChangeTopology'].includes(name) ? 'RANGE_BUSY' : 'GENERATION_MISMATCH'
    throw request.hasIfMatch && isMeridianError(error, staleCode) ? new HttpError(412, error) : error
  }
}

/** The method always compares a revision, except in its dry run, which tells the current one. */
async function changeSettings(call: ApiCall, message: Fields, limits: CallLimits): Promise<Fields> {
  const { expectedRevision, dryRun } = message
  const checked = await call.unary({ ...message, dryRun: true }, limits)
  if (expectedRevision !== 0n && expectedRevision !== checked['revision'])
    throw new MeridianError('RANGE_BUSY', 'somebody else changed the settings; look at them and try again')
  return dryRun === true ? checked : call.unary({ ...message, expectedRevision: checked['revision'] }, limits)
}

async function planTransfer(call: ApiCall, message: Fields, limits: CallLimits): Promise<Fields> {
  const { keyspace, key, target, expectedGeneration } = message as unknown as TransferRangeRequest
  const asked = { keyspace, key, target, evacuate: '', returnTo: '' }
  const planned: Partial<PlanTransfersResponse> = await (await call.another(PLAN)).unary(asked, limits)
  const [plan] = planned.transfers ?? []
  const generation = plan?.range?.generation
  if (expectedGeneration !== 0n && generation !== expectedGeneration)
    throw new MeridianError('GENERATION_MISMATCH', `the range has generation ${generation}, not ${expectedGeneration}`)
  return { plan }
}
