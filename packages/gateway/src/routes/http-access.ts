import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { TlsIdentity } from '@meridian/loop'
import type { Permission } from '@meridian/protocol'
import type { Authorize } from '@meridian/rpc'
import { identityIn, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'

/** Demands a permission of requests over HTTP. The result throws MeridianError FORBIDDEN, or what `authorize` throws. */
export function holdersOf(
  permission: Permission,
  own: TlsIdentity,
  authorize: Authorize,
): (request: IncomingMessage) => Promise<void> {
  const world = identityIn(own.names)?.world
  // Reading a certificate takes longer than a look-up.
  const callers = new WeakMap<Socket, Identity | undefined>()
  return async ({ socket, headersDistinct }) => {
    if (!callers.has(socket) && socket instanceof TLSSocket) {
      const { subjectaltname, issuer } = socket.getPeerCertificate()
      callers.set(socket, identityIn(subjectaltname, issuer))
    }
    const caller = callers.get(socket)
    const who =
      caller?.role === 'client' && caller.world === world
        ? await authorize(caller, permission, { get: (name) => headersDistinct[name] ?? [] })
        : `only people and applications of ${world} may ask: use a client certificate`
    if (typeof who === 'string') throw new MeridianError('FORBIDDEN', who)
  }
}
