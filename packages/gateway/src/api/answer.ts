import { systemClock } from '@meridian/loop'
import type { LookupRangeResponse } from '@meridian/protocol'
import type { ApiCall, CallLimits } from './api-call.ts'
import { callIfMatching } from './conditional-calls.ts'
import { toJson } from './json.ts'
import type { Fields } from './json.ts'
import { beginsWork, progressReader } from './long-operations.ts'
import type { ApiMethod } from './methods.ts'
import { pageAnswer } from './paging.ts'
import type { ApiRequest } from './read-request.ts'

/** How often an operation is read while somebody waits for it, ms. */
const LOOK_MS = 200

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
  limits: CallLimits,
): Promise<Answer> {
  const { message, validateOnly, page, waitMs } = request
  const untilMs = systemClock.nowMs() + waitMs
  const progressOf = progressReader(method)
  let response = await callIfMatching(method, call, request, limits)
  while (systemClock.nowMs() < untilMs && progressOf?.(response)?.hasEnded === false) {
    await systemClock.sleep(Math.max(0, Math.min(LOOK_MS, untilMs - systemClock.nowMs())), limits.signal)
    response = await (await call.another()).unary(message, limits)
  }
  const json = toJson(method.desc.output, response)
  const begun = beginsWork(method) && !validateOnly ? progressOf?.(response) : undefined
  const version = versionOf(method, response)
  return {
    status: begun?.hasEnded === false ? 202 : 200,
    headers: {
      ...(begun === undefined ? {} : { location: begun.location }),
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
