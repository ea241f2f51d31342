import { calledBy, isTracing, systemClock, tracedFrom } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { ruleOf } from '@meridian/protocol'
import type { Rule } from '@meridian/protocol'
import { identityText, isMeridianError, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import { AccessControl } from './access-control.ts'
import { methodPath } from './definition.ts'
import { INSIDE_HEADER, REASON_HEADER, TRACE_HEADER } from './headers.ts'
import type { CallHeaders } from './headers.ts'
import { RefusalLog } from './refusal-log.ts'
import { refusalService } from './refusal-service.ts'
import type { AnyHandler, Caller, Service } from './service.ts'
import type { ServeOptions } from './transport.ts'

/** Where a call comes from, whatever has carried it. */
export interface Visit {
  /** `host:port` */
  readonly peer: string
  readonly headers: CallHeaders
  /** Absent: gRPC. */
  readonly via?: 'http'
}

/** A call that `admit` has let in. */
export interface Admitted extends Visit {
  readonly caller: Caller | undefined
  readonly signal: AbortSignal
}

interface Served {
  readonly name: string
  readonly rule: Rule | undefined
  readonly handler: AnyHandler
}

/** The only way to the handlers of a process: roles, limits, the origin for the audit log, traces. Methods go by `methodPath`. */
export class CallGate {
  readonly refusals: RefusalLog
  /** Those of the process, and the one that lists its refusals. */
  readonly services: readonly Service[]
  readonly #methods = new Map<string, Served>()
  readonly #access: AccessControl | undefined
  readonly #log: Logger

  constructor({ services, tls, log, authorize }: ServeOptions) {
    this.refusals = new RefusalLog(log, () => systemClock.nowMs())
    this.services = [...services, refusalService(this.refusals)]
    for (const { definition, handlers } of this.services) {
      for (const [name, method] of Object.entries(definition.methods)) {
        const handler = handlers[name]
        if (handler === undefined) throw new Error(`${definition.fullName} has no handler for ${name}`)
        this.#methods.set(methodPath(definition, method), { name, handler, rule: ruleOf(definition.fullName, name) })
      }
    }
    this.#access = tls && new AccessControl(tls, authorize)
    this.#log = log
  }

  /**
   * Decides before the request is read. Undefined without TLS: then everybody may call everything.
   *
   * @param certificate who the peer has proved to be. Undefined: only a login in the headers can tell.
   * @param rule of a method that another process serves
   * @throws MeridianError FORBIDDEN, OVERLOADED; UNAVAILABLE while the roles are not known
   */
  async admit(path: string, certificate: Identity | undefined, visit: Visit, rule?: Rule): Promise<Caller | undefined> {
    try {
      return await this.#access?.admit(path, this.#methods.get(path)?.rule ?? rule, certificate, visit.headers)
    } catch (error) {
      if (isMeridianError(error, 'FORBIDDEN') || isMeridianError(error, 'OVERLOADED'))
        this.refusals.record(path, certificate, visit, error)
      throw error
    }
  }

  async unary(path: string, request: unknown, call: Admitted): Promise<unknown> {
    const { caller, headers, signal } = call
    try {
      const { name, handler } = this.#checked(path, request, caller)
      const [reason] = headers.get(REASON_HEADER)
      const origin = {
        by: caller === undefined ? call.peer : identityText(caller),
        ...(caller?.actsAs === undefined ? {} : { role: caller.actsAs.join(', ') }),
        call: name,
        ...(reason === undefined ? {} : { why: String(reason) }),
      }
      const isInside = (): boolean => headers.get(INSIDE_HEADER).length > 0
      const answer = () => calledBy(origin, () => handler(request, { signal, caller, isInside }))
      const trace = isTracing() ? String(headers.get(TRACE_HEADER)[0] ?? '') : ''
      return await tracedFrom(trace, `answer ${path}`, {}, answer)
    } catch (error) {
      this.#note(path, call, error)
      throw error
    }
  }

  async *stream(path: string, request: unknown, call: Admitted): AsyncGenerator {
    const { caller, signal } = call
    try {
      const responses = this.#checked(path, request, caller).handler(request, { signal, caller })
      if (!(Symbol.asyncIterator in responses))
        throw new Error(`${path} is a streaming method, but its handler returned no stream`)
      yield* responses
    } catch (error) {
      if (!signal.aborted) this.#note(path, call, error)
      throw error
    }
  }

  #checked(path: string, request: unknown, caller: Caller | undefined): Served {
    const served = this.#methods.get(path)
    if (served === undefined) throw new MeridianError('VERSION_MISMATCH', `this process does not answer ${path}`)
    if (caller !== undefined) this.#access?.check(served.rule, request, caller)
    return served
  }

  #note(path: string, call: Admitted, error: unknown): void {
    const method = this.#methods.get(path)?.name ?? path
    if (!isMeridianError(error)) this.#log.error({ method, err: error }, 'call failed')
    else if (error.code === 'FORBIDDEN') this.refusals.record(path, call.caller, call, error)
    else this.#log.debug({ method, code: error.code, text: error.message }, 'call refused')
  }
}
