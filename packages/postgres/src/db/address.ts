import { userInfo } from 'node:os'
import { MeridianError } from '@meridian/topology'

// Parses and prints the database URLs that users give to Meridian's commands and processes.

const SSL_MODES = ['disable', 'require', 'verify-ca', 'verify-full'] as const
const TLS = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey']
const PARAMETERS = ['password_file', ...TLS, ...TLS.map((name) => `stream_${name}`)]
const URL_CHARS_MAX = 4_096
const DEFAULT_PORT = 5432

/** TLS parameters, with the names and meanings that libpq gives them. */
interface Tls {
  readonly sslmode: (typeof SSL_MODES)[number]
  readonly sslrootcert?: string | undefined
  readonly sslcert?: string | undefined
  readonly sslkey?: string | undefined
}

/** Where a database is. It holds no secret, so it may be logged. */
export interface DatabaseAddress extends Tls {
  /** The members of one PostgreSQL cluster. A host that begins with `/` is the folder of a Unix socket. */
  readonly hosts: readonly { readonly host: string; readonly port: number }[]
  readonly user: string
  readonly database: string
  /**
   * The TLS parameters of subscriptions to this database, if the subscribing servers have other files than Meridian's
   * agents.
   */
  readonly stream?: Tls
  /** A file that holds only the password. */
  readonly passwordFile?: string | undefined
}

/**
 * Reads `postgres://user@host:port,host:port/database?sslmode=...&password_file=...`. Without `sslmode`, it is `disable`
 * on this machine and `verify-full` elsewhere.
 *
 * @throws MeridianError INVALID_ARGUMENT. No message repeats any part of the text, which may hold a password.
 */
export function parseAddress(url: string): DatabaseAddress {
  if (url.length > URL_CHARS_MAX) refuse(`is longer than ${URL_CHARS_MAX} characters`)
  if (/^[a-z]+:\/\/[^/@]*:.*@|[?& ]password=/is.test(url)) {
    refuse(
      'has a password, which others can read in the process list. Name a file with ?password_file=, or set PGPASSWORD',
    )
  }
  const [, user, hostList = '', database = '', query] =
    /^postgres(?:ql)?:\/\/([^@/?]+)@([^@/?]+)\/([^/?]+)(?:\?(.*))?$/.exec(url) ?? []
  if (user === undefined) return refuse('must have the form postgres://USER@HOST:PORT/DATABASE')
  const parameters = new Map(
    (query ? query.split('&') : []).map((pair) => {
      const [name = '', ...rest] = pair.split('=')
      if (!PARAMETERS.includes(name)) refuse(`has an unknown parameter. Known are ${PARAMETERS.join(', ')}`)
      return [name, decoded(rest.join('='))]
    }),
  )
  const hosts = hostList.split(',').map(hostOf)
  const isLocal = hosts.every(({ host }) => /^(localhost$|127(\.\d+){3}$|::1$|\/)/.test(host))
  const asked = parameters.get('sslmode') ?? (isLocal ? 'disable' : 'verify-full')
  const tls = (prefix: string): Tls => ({
    sslmode:
      SSL_MODES.find((mode) => mode === (parameters.get(`${prefix}sslmode`) ?? asked)) ??
      refuse(`needs one of these as ${prefix}sslmode: ${SSL_MODES.join(', ')}`),
    sslrootcert: parameters.get(`${prefix}sslrootcert`),
    sslcert: parameters.get(`${prefix}sslcert`),
    sslkey: parameters.get(`${prefix}sslkey`),
  })
  return {
    hosts,
    user: decoded(user),
    database: decoded(database),
    ...tls(''),
    ...(TLS.some((name) => parameters.has(`stream_${name}`)) && { stream: tls('stream_') }),
    passwordFile: parameters.get('password_file'),
  }
}

/** Adds a user to a URL that has none: `PGUSER`, or else the name of the operating system account, as libpq does. */
export const withUser = (url: string): string =>
  url.replace(
    /^postgres(?:ql)?:\/\/(?=[^@]*$)/,
    (scheme) => `${scheme}${encodeURIComponent(process.env['PGUSER'] ?? userInfo().username)}@`,
  )

/** `postgres://user@host:port/database`, without parameters. `psql` accepts it. */
export function formatAddress({ hosts, user, database }: DatabaseAddress): string {
  const places = hosts.map(({ host, port }) => `${host.includes(':') ? `[${host}]` : encodeURIComponent(host)}:${port}`)
  return `postgres://${encodeURIComponent(user)}@${places.join(',')}/${encodeURIComponent(database)}`
}

function hostOf(text: string): { host: string; port: number } {
  const [, bracketed, plain, digits] = /^(?:\[([\da-f:.]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/i.exec(text) ?? []
  const host = bracketed ?? plain
  const port = Number(digits ?? DEFAULT_PORT)
  if (host === undefined || port < 1 || port > 65_535) return refuse('needs HOST or HOST:PORT, with a port up to 65535')
  return { host: decoded(host), port }
}

function decoded(text: string): string {
  try {
    if (!text.includes('%00')) return decodeURIComponent(text)
  } catch {
    // Refused below.
  }
  return refuse('has a % that is no valid escape. Write % as %25')
}

function refuse(why: string): never {
  throw new MeridianError('INVALID_ARGUMENT', `the URL of the database ${why}`)
}
