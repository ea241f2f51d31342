import type { ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import { ServerInterceptingCall } from '@grpc/grpc-js'
import type { Metadata, ServerInterceptor } from '@grpc/grpc-js'
import { lifeLeftMs, systemClock } from '@meridian/loop'
import type { Logger, TlsIdentity } from '@meridian/loop'
import { ruleOf } from '@meridian/protocol'
import type { Permission, Rule } from '@meridian/protocol'
import { identityIn, MeridianError, messageOf } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import { processLimits } from './caller-limits.ts'
import { endAfter } from './connection-end.ts'
import { methodPath } from './definition.ts'
import { toStatus } from './errors.ts'
import { callRefusal, regionRefusal, senderRefusal } from './refusal.ts'
import type { Caller, Service } from './service.ts'

/**
 * Decides whether a person or application has a permission. The answer is who it is, because a token in the metadata may
 * tell more than the certificate. If it has none, the answer is a sentence that says why, and what to do.
 */
export type Authorize = (
  caller: Identity,
  permission: Permission,
  metadata: Pick<Metadata, 'get'>,
) => Caller | string | Promise<Caller | string>

/** Every certificate of the role `client` has all permissions. */
const allowAll: Authorize = (caller) => caller

type InterceptedCall = Parameters<ServerInterceptor>[1]

const UNNAMED = 'has no identity spiffe://WORLD/REGION/ROLE/NAME; issue one with: meridian certs issue'
/** Health and reflection tell nothing that is secret. */
const STANDARD = '/grpc.'

/** Decides who may call what, by the identity in the certificate of the caller. */
export class AccessControl {
  readonly #own: Identity
  readonly #rules: ReadonlyMap<string, Rule | undefined>
  readonly #authorize: Authorize
  readonly #log: Logger
  readonly #connections = new WeakMap<ServerHttp2Session, { readonly caller: Identity | undefined }>()
  readonly #limitProcess = processLimits(() => systemClock.nowMs())
  readonly #callers = new WeakMap<Metadata, Caller>()

  /** @throws MeridianError CONFIG_INVALID if the own certificate has no identity */
  constructor(tls: TlsIdentity, services: readonly Service[], log: Logger, authorize: Authorize = allowAll) {
    const own = identityIn(tls.names)
    if (own === undefined) throw new MeridianError('CONFIG_INVALID', `the certificate in ${tls.folder} ${UNNAMED}`)
    this.#own = own
    this.#rules = new Map(
      services.flatMap(({ definition }) =>
        Object.entries(definition.methods).map(([name, method]) => [
          methodPath(definition, method),
          ruleOf(definition.fullName, name),
        ]),
      ),
    )
    this.#authorize = authorize
    this.#log = log
  }

  /** Refuses a call before its message is read. */
  readonly interceptor: ServerInterceptor = ({ path }, call) =>
    new ServerInterceptingCall(call, {
      start: (next) => {
        next({
          onReceiveMetadata: (metadata, pass) => {
            this.#admit(path, call, metadata).then(
              () => pass(metadata),
              (error: unknown) => {
                this.#log.warn({ method: path, peer: call.getPeer(), text: messageOf(error) }, 'caller refused')
                call.sendStatus(toStatus(error))
              },
            )
          },
        })
      },
    })

  /** Who made a call, by the metadata that came with it. */
  callerOf(metadata: Metadata): Caller | undefined {
    return this.#callers.get(metadata)
  }

  /** Refuses a call because of what it asks for. @throws MeridianError FORBIDDEN */
  check(rule: Rule | undefined, request: unknown, caller: Caller): void {
    const refusal = senderRefusal(rule, request, caller) ?? regionRefusal(rule, request, caller, this.#own.region)
    if (refusal !== undefined) throw forbidden(refusal)
  }

  /** @throws MeridianError FORBIDDEN, OVERLOADED */
  async #admit(path: string, call: InterceptedCall, metadata: Metadata): Promise<void> {
    const caller = this.#identify(call)
    if (caller === undefined) throw forbidden(`the certificate of ${call.getPeer()} ${UNNAMED}`)
    if (path.startsWith(STANDARD)) return
    const rule = this.#rules.get(path)
    const refusal = callRefusal(path.slice(path.lastIndexOf('.') + 1), rule, caller, this.#own)
    if (refusal !== undefined) throw forbidden(refusal)
    if (caller.role !== 'client') this.#limitProcess(caller, path)
    const who =
      caller.role === 'client' && rule?.permission !== undefined
        ? await this.#authorize(caller, rule.permission, metadata)
        : caller
    if (typeof who === 'string') throw forbidden(who)
    this.#callers.set(metadata, who)
  }

  /**
   * Reading a certificate takes longer than most calls, so it is read once for each connection. The connection ends with it.
   *
   * @throws MeridianError FORBIDDEN if it has expired since the connection was opened
   */
  #identify(call: InterceptedCall): Identity | undefined {
    const connection = connectionOf(call)
    const known = this.#connections.get(connection)
    if (known !== undefined) return known.caller
    const certificate = call.getAuthContext().sslPeerCertificate
    if (certificate === undefined) return undefined
    const leftMs = lifeLeftMs(certificate)
    if (leftMs <= 0) throw forbidden(`the certificate of ${call.getPeer()} has expired: connect with a new one`)
    const caller = identityIn(certificate.subjectaltname)
    this.#connections.set(connection, { caller })
    endAfter(connection, leftMs)
    return caller
  }
}

const forbidden = (why: string): MeridianError => new MeridianError('FORBIDDEN', why)

/** grpc-js does not tell the connection of a call. If a later version renames these fields, every call fails. */
function connectionOf(call: object): ServerHttp2Session {
  const { stream } = call as { readonly stream?: ServerHttp2Stream }
  if (stream?.session === undefined) throw new Error('a call without a connection')
  // The server's end of a stream belongs to a session of the server.
  return stream.session as ServerHttp2Session
}
