import { VIEWS } from '@meridian/protocol'
import type { Rule } from '@meridian/protocol'
import { identityText } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import type { Caller } from './service.ts'

/**
 * Why this caller may never call a method. Undefined if it may, or if that depends on the permissions of a person.
 *
 * @param method such as `NodeService/RenewNode`
 * @param own who is called
 */
export function callRefusal(method: string, rule: Rule = {}, caller: Identity, own: Identity): string | undefined {
  const { role, region, world } = caller
  const who = identityText(caller)
  if (world !== own.world) return `${who} is of the cluster ${world}: use a certificate of ${own.world}`
  const { permission, processes = {} } = rule
  const reach = role === 'client' ? permission : processes[role]
  if (reach === undefined) {
    const others = [
      ...(permission === undefined ? [] : [`people with the permission ${permission}`]),
      ...Object.keys(processes).map((each) => `processes of the kind ${each}`),
    ]
    if (others.length === 0) return `nobody may call ${method}: no rule allows it`
    return `${who} may not call ${method}; only ${others.join(' and ')} may: use the certificate of one`
  }
  if (reach === 'region' && region !== own.region)
    return `${who} of ${region} may not call ${method} in ${own.region}: ask a server of ${region}`
  return undefined
}

/** Why a request is not from its caller, although it says so. Undefined if it is, or says nothing about that. */
export function senderRefusal({ from }: Rule = {}, request: unknown, caller: Identity): string | undefined {
  // Each rule gets only requests of its own method.
  const told = from?.(request as never) ?? {}
  // Only nodes name themselves. A person or a server that reads for a backup names nobody.
  const name = caller.role === 'node' ? caller.name : ''
  if ((told.name ?? name) === name && (told.region ?? caller.region) === caller.region) return undefined
  const [who, other] = [identityText(caller), told.name ?? told.region]
  return `${who} of ${caller.region} spoke for ${other || 'nobody'}: start each process with its own certificate`
}

/** Why the roles of a caller, which are for some regions only, do not allow a call. */
export function regionRefusal(
  { permission, region }: Rule = {},
  request: unknown,
  caller: Caller,
  own: string,
): string | undefined {
  if (permission === undefined || VIEWS.includes(permission) || region === 'handler') return undefined
  // Each rule gets only requests of its own method.
  return outsideRoles(caller, region === 'own' ? own : region?.(request as never))
}

/** The same for a change of one region. @param region undefined: the change concerns several */
export function outsideRoles(caller: Caller, region: string | undefined): string | undefined {
  const { onlyIn, actsAs = [] } = caller
  if (onlyIn === undefined || (region !== undefined && onlyIn.includes(region))) return undefined
  const needed = region === undefined ? 'and this concerns the whole cluster' : `not ${region}`
  return `${identityText(caller)} has ${actsAs.join(', ')}, ${needed}: ask a security officer for a role without a region`
}
