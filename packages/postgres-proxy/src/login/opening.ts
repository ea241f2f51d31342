// Reads the first packets of a client's connection: the request for TLS, and then a StartupMessage or a CancelRequest. The
// proxy (`proxy.ts`) and the endpoint for migration tools (`migration/listener.ts`) call `readOpening` for each new connection,
// before authentication. The database name is a keyspace (the name of a sharded database), optionally with a tenant, as in
// `shop/42`. A setting such as `meridian.key` can name the tenant too.

import { TLSSocket } from 'node:tls'
import type { SecureContext } from 'node:tls'
import { refusal } from '@meridian/postgres/routing'
import { asText, CLIENT, Fields, message, OPENING, SERVER } from '../wire/messages.ts'
import type { Peer } from '../wire/peer.ts'
import { refusalError, SqlError, SQLSTATE, violation } from '../wire/sql-error.ts'
import { KEY_SETTING } from './key-names.ts'

/** The size limit of a startup packet, as in PostgreSQL. */
export const OPENING_BYTES_MAX = 10_000
/** The protocol name that PostgreSQL's clients offer in the TLS handshake. */
export const ALPN = ['postgresql']
/** The first byte of a TLS handshake. No length of an opening packet begins with it. */
const TLS_HANDSHAKE = 0x16
/** Matches `-c name=value` or `--name=value` in the startup parameter `options`. */
const OPTION = /(?:^|\s)(?:-c\s*|--)([\w.]+)=((?:\\.|[^\s\\])*)/gs

export interface CancelRequest {
  readonly kind: 'cancel'
  /** Process id and secret. */
  readonly key: Buffer
  /** Another proxy has forwarded the request. */
  readonly isPassed: boolean
}

export interface Startup {
  readonly kind: 'startup'
  readonly user: string
  readonly keyspace: string
  readonly tenant: string | undefined
  /** The startup parameters to pass to the database: all except the database name and the tenant. */
  readonly parameters: ReadonlyMap<string, string>
}

/**
 * Reads what a new connection wants, and starts TLS if it asks.
 *
 * @param keyNames the settings that can name the tenant
 * @throws SqlError for the client; Error if the connection closes
 */
export async function readOpening(
  client: Peer,
  tls: SecureContext | undefined,
  signal: AbortSignal,
  keyNames: readonly string[] = [KEY_SETTING],
): Promise<CancelRequest | Startup> {
  const { reader } = client
  const secure = (secureContext: SecureContext, read?: Buffer): void =>
    void client.secure((plain) => {
      if (read !== undefined) plain.pause().unshift(read)
      return new TLSSocket(plain, { isServer: true, secureContext, ALPNProtocols: ALPN })
    })
  const asked = new Set<number>()
  const [first] = await client.until(() => reader.peek(1), signal)
  // With `sslnegotiation=direct`, the client starts the handshake without an SSLRequest. TLS must get the bytes already read.
  if (first === TLS_HANDSHAKE && tls !== undefined) {
    const hello = reader.peek(reader.unread)
    reader.take(reader.unread)
    secure(tls, hello)
    // No further request for encryption is allowed.
    asked.add(OPENING.tls).add(OPENING.gss)
  }
  for (;;) {
    const head = await client.until(() => reader.peek(4), signal)
    if (head[0] === CLIENT.terminate) return letGo(client, signal)
    const length = head.readInt32BE()
    if (length < 8 || length > OPENING_BYTES_MAX) throw violation('this is no startup packet of PostgreSQL')
    const fields = new Fields(await client.until(() => reader.peek(length), signal), 4)
    reader.take(length)
    const code = fields.int32()
    if (code === OPENING.cancel || code === OPENING.passedCancel)
      return { kind: 'cancel', key: fields.bytes(8), isPassed: code === OPENING.passedCancel }
    if (code !== OPENING.tls && code !== OPENING.gss) return startupOf(code, fields, client, keyNames)
    if (asked.has(code)) throw violation('encryption was asked for twice')
    asked.add(code)
    // `S` accepts an SSLRequest. `N` declines it, or a request for GSS encryption, and the client may then go on without.
    if (code === OPENING.tls && tls !== undefined) {
      client.socket.write('S')
      secure(tls)
    } else client.socket.write('N')
  }
}

/**
 * Silently closes the connection of a client that sends Terminate before its login, as node-postgres does. That driver has
 * stopped listening for errors by then, so an ErrorResponse would crash the client's process.
 *
 * @throws Error when the connection has closed
 */
export function letGo(client: Peer, signal: AbortSignal): Promise<never> {
  client.end()
  return client.until<never>(() => undefined, signal)
}

function startupOf(version: number, fields: Fields, client: Peer, keyNames: readonly string[]): Startup {
  if (version >>> 16 !== 3)
    throw refusalError(refusal('protocol-version', { version: `${version >>> 16}.${version & 0xffff}` }))
  const parameters = new Map<string, string>()
  for (let name = fields.string(); name !== ''; name = fields.string()) parameters.set(name, fields.string())
  // The proxy speaks only protocol 3.0, without extensions (`_pq_.*`). NegotiateProtocolVersion tells that to a client that has
  // asked for more.
  const extensions = [...parameters.keys()].filter((name) => name.startsWith('_pq_.'))
  for (const name of extensions) parameters.delete(name)
  if (version !== OPENING.version3 || extensions.length > 0)
    client.socket.write(message(SERVER.negotiate, OPENING.version3, extensions.length, ...extensions))
  return { kind: 'startup', ...whoAndWhere(parameters, keyNames), parameters }
}

/** Takes the name of the database and the tenant out of `parameters`. @throws SqlError */
export function whoAndWhere(
  parameters: Map<string, string>,
  keyNames: readonly string[] = [KEY_SETTING],
): Pick<Startup, 'user' | 'keyspace' | 'tenant'> {
  const user = asText(parameters.get('user') ?? '', 'the user')
  if (user === '') throw new SqlError(SQLSTATE.loginRefused, 'the startup packet names no user')
  if (!/^(false|off|no|0)$/i.test(parameters.get('replication') ?? 'off'))
    throw refusalError(refusal('replication-connection'))
  const [keyspace = '', ...afterSlash] = (parameters.get('database') ?? '').split('/')
  const options = [...(parameters.get('options') ?? '').matchAll(OPTION)]
  // The tenant can stand after the slash, in a startup parameter, or in `options`. All that are given must agree.
  const [tenant, other] = new Set(
    [
      afterSlash.length === 0 ? undefined : afterSlash.join('/'),
      ...keyNames.flatMap((name) => [
        parameters.get(name),
        options.findLast((option) => option[1]?.toLowerCase() === name)?.[2]?.replace(/\\(.)/gs, '$1'),
      ]),
    ].filter((each) => each !== undefined),
  )
  if (other !== undefined)
    throw new SqlError(SQLSTATE.invalidValue, `the name of the database and ${KEY_SETTING} name different tenants`)
  parameters.delete('database')
  for (const name of keyNames) parameters.delete(name)
  return {
    user,
    keyspace: asText(keyspace, 'the name of the database') || user,
    tenant: tenant === undefined ? undefined : asText(tenant, 'the tenant'),
  }
}
