import { identityText, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import type { Caller } from './service.ts'

/** The HTTP API has no calls for data. So the certificate of a server does not get at data by naming a person. */
const NEVER_FORWARDED = /\.(Data|Replica)Service\//

/** The header with which a server passes a call on. It has no token: the receiver could use that elsewhere. */
export function forwardingFor(caller: Identity): Buffer {
  if (caller.role !== 'client')
    throw new MeridianError('FORBIDDEN', `calls of ${identityText(caller)} are not forwarded: ask that process itself`)
  return Buffer.from(JSON.stringify({ name: caller.name, groups: caller.groups }))
}

/**
 * The person or application for whom a server calls. The receiver decides by their roles again.
 *
 * @throws MeridianError FORBIDDEN unless the sender is a server
 */
export function forwardedCaller(header: string | Buffer, path: string, sender: Identity, own: Identity): Caller {
  const told = sender.role === 'server' && !NEVER_FORWARDED.test(path) ? parsed(header.toString()) : undefined
  if (told === undefined)
    throw new MeridianError('FORBIDDEN', `${identityText(sender)} may not make this call for somebody else`)
  const { world, region } = sender
  return { world, region, role: 'client', ...told, ...(region === own.region ? {} : { forwardedFrom: region }) }
}

function parsed(text: string): Pick<Identity, 'name' | 'groups'> | undefined {
  try {
    const { name, groups } = JSON.parse(text) as Record<string, unknown>
    if (typeof name !== 'string' || name === '') return undefined
    if (groups === undefined) return { name }
    return Array.isArray(groups) && groups.every((each) => typeof each === 'string') ? { name, groups } : undefined
  } catch {
    return undefined
  }
}
