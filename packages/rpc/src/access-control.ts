import { systemClock } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import type { Permission, Rule } from '@meridian/protocol'
import { identityIn, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import { processLimits } from './caller-limits.ts'
import { forwardedCaller } from './forwarded.ts'
import { FORWARDED_HEADER } from './headers.ts'
import type { CallHeaders } from './headers.ts'
import { callRefusal, regionRefusal, senderRefusal } from './refusal.ts'
import type { Caller } from './service.ts'

/**
 * Decides whether a person or application has a permission, or a server of another region `backup:create`. The answer is who it is, because a token in the metadata may
 * tell more than the certificate. If it has none, the answer is a sentence that says why, and what to do.
 */
export type Authorize = (
  caller: Caller,
  permission: Permission,
  metadata: CallHeaders,
) => Caller | string | Promise<Caller | string>

/** Every certificate of the role `client` has all permissions. */
const allowAll: Authorize = (caller) => caller

export const UNNAMED = 'has no identity spiffe://WORLD/REGION/ROLE/NAME; issue one with: meridian certs issue'

/** Decides who may call what, by the identity in the certificate of the caller, or by its login. */
export class AccessControl {
  readonly #own: Identity
  readonly #authorize: Authorize
  readonly #limitProcess = processLimits(() => systemClock.nowMs())

  /** @throws MeridianError CONFIG_INVALID if the own certificate has no identity */
  constructor(tls: TlsIdentity, authorize: Authorize = allowAll) {
    const own = identityIn(tls.names)
    if (own === undefined) throw new MeridianError('CONFIG_INVALID', `the certificate in ${tls.folder} ${UNNAMED}`)
    this.#own = own
    this.#authorize = authorize
  }

  /** Refuses a call because of what it asks for. @throws MeridianError FORBIDDEN */
  check(rule: Rule | undefined, request: unknown, caller: Caller): void {
    const refusal = senderRefusal(rule, request, caller) ?? regionRefusal(rule, request, caller, this.#own.region)
    if (refusal !== undefined) throw forbidden(refusal)
  }

  /** @throws MeridianError FORBIDDEN, with the detail `identity` if nothing says who calls; OVERLOADED */
  async admit(
    path: string,
    rule: Rule | undefined,
    certificate: Identity | undefined,
    headers: CallHeaders,
  ): Promise<Caller> {
    const caller = certificate === undefined ? this.#nobody(headers) : this.#speaker(path, certificate, headers)
    const refusal = callRefusal(path.slice(path.lastIndexOf('.') + 1), rule, caller, this.#own)
    if (refusal !== undefined) throw forbidden(refusal)
    // A server reads for a backup job what else only people may read. Not every region runs jobs.
    const isForJob =
      caller.role === 'server' && caller.region !== this.#own.region && rule?.permission === 'backup:create'
    if (rule?.permission === undefined || (caller.role !== 'client' && !isForJob)) {
      this.#limitProcess(caller, path)
      return caller
    }
    const who = await this.#authorize(caller, rule.permission, headers)
    if (typeof who === 'string') throw forbidden(who)
    if (who.name === '') throw unknownCaller()
    return who
  }

  /** A client without a name. Only its login can give it one. */
  #nobody(headers: CallHeaders): Caller {
    if (headers.get('authorization').length === 0) throw unknownCaller()
    return { ...this.#own, role: 'client', name: '' }
  }

  #speaker(path: string, certificate: Identity, headers: CallHeaders): Caller {
    const [forwarded] = headers.get(FORWARDED_HEADER)
    return forwarded === undefined ? certificate : forwardedCaller(forwarded, path, certificate, this.#own)
  }
}

const forbidden = (why: string): MeridianError => new MeridianError('FORBIDDEN', why)

export const unknownCaller = (): MeridianError =>
  new MeridianError(
    'FORBIDDEN',
    "say who you are: with a client certificate of this cluster, or with an ID token of the cluster's issuer in `Authorization: Bearer`",
    { details: { identity: 'unknown' } },
  )
