import { systemClock } from '@meridian/loop'
import { OperationServiceDefinition } from '@meridian/protocol'
import type {
  GetOperationResponse,
  LookupRangeResponse,
  Operation,
  PlanTransfersResponse,
  TransferRangeRequest,
} from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { targetOf } from './api-call.ts'
import type { ApiCall } from './api-call.ts'
import { toJson } from './json.ts'
import type { Fields } from './json.ts'
import type { ApiMethod } from './methods.ts'
import { pageAnswer } from './paging.ts'
import type { ApiRequest } from './read-request.ts'

/** How often an operation is read while somebody waits for it, ms. */
const LOOK_MS = 200
const PLAN = targetOf(OperationServiceDefinition, 'PlanTransfers')

export interface Answer {
  readonly status: 200 | 202
  readonly headers: Record<string, string>
  readonly json: Fields
}

/** Calls a method that has one answer. */
export async function answerOf(
  method: ApiMethod,
  call: ApiCall,
  request: ApiRequest,
  signal: AbortSignal,
  timeoutMs: number,
): Promise<Answer> {
  const { message, validateOnly, page, waitMs } = request
  const untilMs = systemClock.nowMs() + waitMs
  let response =
    validateOnly && method.dryRun === undefined
      ? await plannedTransfer(call, message, signal, timeoutMs)
      : await call.unary(message, signal, timeoutMs)
  while (systemClock.nowMs() < untilMs && (response as Partial<GetOperationResponse>).operation?.ended === false) {
    await systemClock.sleep(Math.min(LOOK_MS, untilMs - systemClock.nowMs()), signal)
    response = await (await call.another()).unary(message, signal, timeoutMs)
  }
  const json = toJson(method.desc.output, response)
  const begun =
    method.begins && !validateOnly ? (response[method.begins.localName] as Operation | undefined) : undefined
  const version = versionOf(method, response)
  return {
    status: begun?.ended === false ? 202 : 200,
    headers: {
      ...(begun === undefined ? {} : { location: `/v1/operations/${encodeURIComponent(begun.operation)}` }),
      ...(version === undefined ? {} : { etag: `"${version}"` }),
    },
    json: page === undefined ? json : pageAnswer(method, page, json),
  }
}

/** What `If-Match` is compared with: the generation of a range, or the revision of the settings. */
function versionOf({ desc }: ApiMethod, { range, revision }: Fields): bigint | undefined {
  return desc.parent.name === 'SettingsService'
    ? (revision as bigint)
    : (range as LookupRangeResponse['range'])?.generation
}

async function plannedTransfer(
  call: ApiCall,
  message: Fields,
  signal: AbortSignal,
  timeoutMs: number,
): Promise<Fields> {
  const { keyspace, key, target, expectedGeneration } = message as unknown as TransferRangeRequest
  const asked = { keyspace, key, target, evacuate: '', returnTo: '' }
  const planned: Partial<PlanTransfersResponse> = await (await call.another(PLAN)).unary(asked, signal, timeoutMs)
  const [plan] = planned.transfers ?? []
  const generation = plan?.range?.generation
  if (expectedGeneration !== 0n && generation !== expectedGeneration)
    throw new MeridianError('GENERATION_MISMATCH', `the range has generation ${generation}, not ${expectedGeneration}`)
  return { plan }
}
