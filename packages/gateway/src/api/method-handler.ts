import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import type { Context } from 'hono'
import { LinkedAbort, unlessAborted } from '@meridian/loop'
import * as protocol from '@meridian/protocol'
import type { ServiceDefinition } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import { loginHeaders } from '../console/login.ts'
import type { NodeEnv } from '../http-app.ts'
import { answerOf } from './answer.ts'
import { ApiCall, targetOf } from './api-call.ts'
import type { ApiHost } from './api-host.ts'
import type { EventStreams } from './event-streams.ts'
import { isFields } from './json.ts'
import type { ApiMethod } from './methods.ts'
import { TIMEOUT_MS } from './parameters.ts'
import { decoded, requestReader, whole } from './read-request.ts'
import { visitorOf } from './visitor.ts'
import { withField } from './wrong-field.ts'

const CALLER_LEFT = new MeridianError('OUTCOME_UNKNOWN', 'the caller closed the connection')

export type Handler = (c: Context<NodeEnv>) => Promise<Response>

export interface ApiServing {
  readonly host: ApiHost
  /** Ends streams and waits when the server stops, and the other calls a little later. */
  readonly stopping: AbortSignal
  readonly stopped: AbortSignal
}

function serviceOf({ desc }: ApiMethod): ServiceDefinition {
  const found = Object.values<unknown>(protocol).find(
    (each) => isFields(each) && each['fullName'] === desc.parent.typeName,
  )
  if (found === undefined) throw new Error(`@meridian/protocol does not export the definition of ${desc.parent.name}`)
  return found as ServiceDefinition
}

/** Answers the requests for one method: admits the caller, reads the request, and calls within its time. */
export function handlerOf(method: ApiMethod, options: ApiServing, streams: EventStreams): Handler {
  const { host, stopping, stopped } = options
  const target = targetOf(serviceOf(method), method.desc.name)
  const read = requestReader(method, host.hasIntegerKeys)
  const places = method.template.split('/').flatMap((part, at) => (part.startsWith('{') ? [at] : []))
  const hasVerb = /\}:\w+$/.test(method.template)
  // Not those of Hono: it passes a wrong escape on.
  const variablesOf = (url: string): string[] => {
    const { pathname } = new URL(url)
    const parts = (hasVerb ? pathname.slice(0, pathname.lastIndexOf(':')) : pathname).split('/')
    return method.variables.map(({ jsonName }, at) => decoded(parts[places[at] ?? 0] ?? '', jsonName))
  }
  return async (c) => {
    const { incoming, outgoing } = c.env
    const call = await ApiCall.admit(host, target, visitorOf(incoming, loginHeaders), incoming.headers)
    const request = await read(incoming, places.length === 0 ? [] : variablesOf(c.req.url))
    const asked = String(incoming.headers['meridian-timeout-ms'] ?? TIMEOUT_MS.default)
    const timeoutMs = whole('Meridian-Timeout-Ms', asked, 1, TIMEOUT_MS.max)
    using ended = new LinkedAbort(method.isStream || request.waitMs > 0 ? stopping : stopped)
    if (outgoing.destroyed) ended.abort(CALLER_LEFT)
    outgoing.once('close', () => ended.abort(CALLER_LEFT))
    if (method.isStream) {
      await streams.send(call, method.desc.output, request.message, outgoing, ended)
      return RESPONSE_ALREADY_SENT
    }
    // The caller needs it most after an error.
    const id = method.operationId && String(request.message[method.operationId.localName])
    if (id !== undefined && /^[\w.:-]{1,64}$/.test(id)) outgoing.setHeader('idempotency-key', id)
    const timer = setTimeout(() => ended.abort(tooLate(method, timeoutMs)), timeoutMs + request.waitMs)
    try {
      const { signal } = ended
      signal.throwIfAborted()
      const answer = answerOf(method, call, request, { signal, timeoutMs })
      const { status, headers, json } = await unlessAborted(answer, signal)
      return c.body(JSON.stringify(json), status, { ...headers, 'content-type': 'application/json' })
    } catch (error) {
      throw withField(error, method.desc.input, request.message)
    } finally {
      clearTimeout(timer)
    }
  }
}

const tooLate = ({ verb }: ApiMethod, timeoutMs: number): MeridianError =>
  verb === 'GET'
    ? new MeridianError('UNAVAILABLE', `no answer within ${timeoutMs} ms; the header Meridian-Timeout-Ms allows more`)
    : new MeridianError(
        'OUTCOME_UNKNOWN',
        `no answer within ${timeoutMs} ms: send the call again with the same Idempotency-Key`,
      )
