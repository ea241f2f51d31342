import { STATUS_CODES } from 'node:http'
import { ERROR_TABLE } from '@meridian/protocol'
import { cutText, isMeridianError, MeridianError } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'

export const PROBLEM_TYPE = 'application/problem+json'
const DETAIL_CHARS_MAX = 1024

/** By the gRPC status. Whatever the state of the cluster refuses is a conflict. */
const STATUS: Partial<Record<number, number>> = { 3: 400, 4: 504, 5: 404, 7: 403, 8: 429, 13: 500, 14: 503, 1: 503 }
const OTHER_STATUS: Partial<Record<ErrorCode, number>> = {
  REQUEST_TOO_LARGE: 413,
  STORE_FULL: 507,
  COMPACTED: 410,
  NOT_CONTROLLER: 503,
}

/** An error that only HTTP has a status for. */
export class HttpError extends MeridianError {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>

  constructor(status: number, { code, message, details }: MeridianError, headers: HttpError['headers'] = {}) {
    super(code, message, { details })
    this.status = status
    this.headers = headers
  }
}

/** An RFC 9457 problem. The text of an unexpected error stays in the log, because it may contain secrets. */
export function problemOf(thrown: unknown) {
  const error = isMeridianError(thrown)
    ? thrown
    : new MeridianError('INTERNAL', 'internal error; see the log of the server')
  const { code, message } = error
  const { field, identity, ...details } = error.details
  const { grpc, retry } = ERROR_TABLE[code]
  const usual = identity === 'unknown' ? 401 : (OTHER_STATUS[code] ?? STATUS[grpc] ?? 409)
  const status = error instanceof HttpError ? error.status : usual
  return {
    type: 'about:blank',
    title: STATUS_CODES[status] ?? '',
    status,
    detail: cutText(message, DETAIL_CHARS_MAX),
    code,
    retry: error.isOutcomeUnknown ? 'unknown' : retry,
    ...(field === undefined ? {} : { field }),
    details,
  }
}

export function problemHeaders(
  error: unknown,
  { status, retry }: ReturnType<typeof problemOf>,
): Record<string, string> {
  return {
    'content-type': PROBLEM_TYPE,
    ...(status === 401 ? { 'www-authenticate': 'Bearer realm="meridian"' } : {}),
    ...(retry === 'retry' ? { 'retry-after': '1' } : {}),
    ...(error instanceof HttpError ? error.headers : {}),
  }
}
