// Keeps the nodes of a large region from pinging a server that answers their renewals anyway. grpc-js sends its keepalive pings
// whatever else a connection carries, and a ping costs both ends about half as much as a renewal.
import { subscribe } from 'node:diagnostics_channel'
import type { ClientHttp2Session, ClientHttp2Stream, OutgoingHttpHeaders } from 'node:http2'

type PingCallback = (error: Error | null, durationMs: number, payload: Buffer) => void

const addresses = new Set<string>()
const sessions = new WeakSet<ClientHttp2Session>()

/**
 * A connection to this address leaves out a ping if it has received something since the last one was due. So its loss is noticed up
 * to one interval later. This holds for all channels of the process, from the next call on each connection.
 */
export function sparePings(address: string): void {
  if (addresses.size === 0) subscribe('http2.client.stream.created', noteStream)
  addresses.add(address)
}

function noteStream(message: unknown): void {
  // Node documents this message. grpc-js offers no other way to the session.
  const { stream, headers } = message as { readonly stream: ClientHttp2Stream; readonly headers: OutgoingHttpHeaders }
  const session = stream.session as ClientHttp2Session | undefined
  if (session === undefined || sessions.has(session) || !addresses.has(String(headers[':authority']))) return
  sessions.add(session)
  const ping = session.ping.bind(session)
  let bytesSeen = 0
  const pingIfSilent = (answered: PingCallback): boolean => {
    const { bytesRead } = session.socket
    if (bytesRead === bytesSeen) return ping(answered)
    bytesSeen = bytesRead
    queueMicrotask(() => answered(null, 0, Buffer.alloc(0)))
    return true
  }
  Object.assign(session, { ping: pingIfSilent })
}
