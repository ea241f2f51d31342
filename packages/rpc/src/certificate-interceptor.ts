import type { ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import { ServerInterceptingCall } from '@grpc/grpc-js'
import type { Metadata, ServerInterceptor } from '@grpc/grpc-js'
import { lifeLeftMs } from '@meridian/loop'
import { identityIn, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import { UNNAMED } from './access-control.ts'
import type { CallGate } from './call-gate.ts'
import { endAfter } from './connection-end.ts'
import { PERIODIC_SUFFIX } from './definition.ts'
import { toStatus } from './errors.ts'
import type { Caller } from './service.ts'

type InterceptedCall = Parameters<ServerInterceptor>[1]

/** Health and reflection tell nothing that is secret. */
const STANDARD = '/grpc.'
const UNVOUCHED = 'is signed by the CA of another region or tier; issue one with: meridian certs issue'

/** Who has made a call. */
export interface Admission {
  readonly certificate: Identity
  readonly caller: Caller
  readonly connection: ServerHttp2Session
}

/** Refuses a gRPC call before its message is read. @param callers gets who made each call, by the metadata that came with it */
export function certificateInterceptor(gate: CallGate, callers: WeakMap<Metadata, Admission>): ServerInterceptor {
  const connections = new WeakMap<ServerHttp2Session, Identity>()

  /** Reading a certificate takes longer than most calls, so it is read once for each connection. The connection ends with it. */
  const identify = (call: InterceptedCall, connection: ServerHttp2Session): Identity | string => {
    const known = connections.get(connection)
    if (known !== undefined) return known
    const certificate = call.getAuthContext().sslPeerCertificate
    if (certificate === undefined) return UNNAMED
    const leftMs = lifeLeftMs(certificate)
    if (leftMs <= 0) {
      // It has expired since the handshake. The caller would keep this connection, even with a new certificate.
      connection.close()
      return 'has expired: connect with a new one'
    }
    const { subjectaltname: names, issuer } = certificate
    const caller = identityIn(names, issuer)
    if (caller === undefined) return identityIn(names) === undefined ? UNNAMED : UNVOUCHED
    connections.set(connection, caller)
    endAfter(connection, leftMs)
    return caller
  }

  const admit = async (path: string, call: InterceptedCall, headers: Metadata): Promise<void> => {
    const connection = connectionOf(call)
    const [certificate, peer] = [identify(call, connection), call.getPeer()]
    if (typeof certificate === 'string') {
      const error = new MeridianError('FORBIDDEN', `the certificate of ${peer} ${certificate}`)
      gate.refusals.record(path, undefined, { peer }, error)
      throw error
    }
    if (path.startsWith(STANDARD)) return
    const caller = await gate.admit(path, certificate, { peer, headers })
    if (caller !== undefined) callers.set(headers, { certificate, caller, connection })
  }

  return ({ path }, call) =>
    new ServerInterceptingCall(call, {
      start: (next) => {
        next({
          onReceiveMetadata: (metadata, pass) => {
            admit(path.replace(PERIODIC_SUFFIX, ''), call, metadata).then(
              () => pass(metadata),
              (error: unknown) => call.sendStatus(toStatus(error)),
            )
          },
        })
      },
    })
}

/** grpc-js does not tell the connection of a call. If a later version renames these fields, every call fails. */
function connectionOf(call: object): ServerHttp2Session {
  const { stream } = call as { readonly stream?: ServerHttp2Stream }
  if (stream?.session === undefined) throw new Error('a call without a connection')
  // The server's end of a stream belongs to a session of the server.
  return stream.session as ServerHttp2Session
}
