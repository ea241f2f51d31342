import { MeridianError } from '@meridian/topology'

// Parses and prints complete database URLs, as Meridian's processes get them. `libpq/resolve.ts` reads those that people type.

const SSL_MODES = ['disable', 'require', 'verify-ca', 'verify-full'] as const
export const TLS_PARAMETERS = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey'] as const
export const URL_PARAMETERS = ['password_file', ...TLS_PARAMETERS, ...TLS_PARAMETERS.map((name) => `stream_${name}`)]
const URL_CHARS_MAX = 4_096
export const DEFAULT_PORT = 5432

/** TLS parameters, with the names and meanings that libpq gives them. */
export interface Tls {
  /** Only an address that a person has typed can have `allow` or `prefer`. */
  readonly sslmode: (typeof SSL_MODES)[number] | 'allow' | 'prefer'
  /** A file, or `system` for the CAs of the operating system. */
  readonly sslrootcert?: string | undefined
  readonly sslcert?: string | undefined
  readonly sslkey?: string | undefined
}

/** The parameters of libpq that hold only for the command in which a person has typed the URL. */
interface TypedParameters {
  /** The parameters that the URL, its service or the environment has set. */
  readonly names: readonly string[]
  /** The database that was named. Its line in `passfile` also serves the connection that creates it. */
  readonly database: string
  /** A password file in libpq's format. */
  readonly passfile: string | undefined
  /** The service's password, if it is for this role. A function keeps it out of logs and JSON. */
  readonly servicePassword: (role: string) => string | undefined
  readonly applicationName: string | undefined
  /** 0 means no limit. */
  readonly connectTimeoutMs: number | undefined
  readonly channelBinding: string | undefined
  readonly targetSessionAttrs: string | undefined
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
  readonly typed?: TypedParameters | undefined
}

/**
 * Reads `postgres://user@host:port,host:port/database?sslmode=...&password_file=...`. Without `sslmode`, it is `disable`
 * on this machine and `verify-full` elsewhere.
 *
 * @throws MeridianError INVALID_ARGUMENT. No message repeats any part of the text, which may hold a password.
 */
export function parseAddress(url: string): DatabaseAddress {
  checkUrlText(url)
  const [, user, hostList = '', database = '', query] =
    /^postgres(?:ql)?:\/\/([^@/?]+)@([^@/?]+)\/([^/?]+)(?:\?(.*))?$/.exec(url) ?? []
  if (user === undefined) return refuseUrl('must have the form postgres://USER@HOST:PORT/DATABASE')
  const parameters = new Map(
    (query ? query.split('&') : []).map((pair) => {
      const [name = '', ...rest] = pair.split('=')
      if (!URL_PARAMETERS.includes(name)) refuseUrl(`has an unknown parameter. Known are ${URL_PARAMETERS.join(', ')}`)
      return [name, decoded(rest.join('='))]
    }),
  )
  const hosts = hostList.split(',').map(hostOf)
  const get: Lookup = (name) => parameters.get(name)
  const tls = tlsIn(get, '', get('sslrootcert') === 'system' ? 'verify-full' : defaultSslMode(hosts))
  return {
    hosts,
    user: decoded(user),
    database: decoded(database),
    ...tls,
    ...streamTls(get, tls.sslmode),
    passwordFile: get('password_file'),
  }
}

/** Refuses a URL that is too long, or has a password. */
export function checkUrlText(url: string): void {
  if (url.length > URL_CHARS_MAX) refuseUrl(`is longer than ${URL_CHARS_MAX} characters`)
  // A password may have an unescaped / or ?. After both of them, an @ belongs to a parameter, as in /shop?user=me@corp.example.
  if (/^[a-z]+:\/\/[^/@]*:(?:[^/]*|[^?]*)@|[?& ]password=/i.test(url)) {
    refuseUrl(
      'has a password, which others can read in the process list. Name a file with ?password_file=, or set PGPASSWORD',
    )
  }
}

export const defaultSslMode = (hosts: DatabaseAddress['hosts']): Tls['sslmode'] =>
  hosts.every(({ host }) => /^(localhost$|127(\.\d+){3}$|::1$|\/)/.test(host)) ? 'disable' : 'verify-full'

type Lookup = (name: string) => string | undefined

/** The field `stream` of an address, if any parameter sets it. */
export const streamTls = (get: Lookup, sslmode: Tls['sslmode']): Pick<DatabaseAddress, 'stream'> =>
  TLS_PARAMETERS.some((name) => get(`stream_${name}`) !== undefined) ? { stream: tlsIn(get, 'stream_', sslmode) } : {}

function tlsIn(get: Lookup, prefix: string, usual: Tls['sslmode']): Tls {
  const [asked, sslrootcert, sslcert, sslkey] = TLS_PARAMETERS.map((name) => get(`${prefix}${name}`))
  const sslmode = asked === undefined ? usual : SSL_MODES.find((mode) => mode === asked)
  if (sslmode === undefined) refuseUrl(`needs one of these as ${prefix}sslmode: ${SSL_MODES.join(', ')}`)
  // Anybody can get a certificate from a public CA, so only the name in it proves something.
  if (prefix === '' && sslrootcert === 'system' && sslmode !== 'verify-full' && sslmode !== 'disable')
    refuseUrl('needs sslmode=verify-full, because sslrootcert is system')
  return { sslmode, sslrootcert, sslcert, sslkey }
}

/** `postgres://user@host:port/database`, without parameters. `psql` accepts it. */
export function formatAddress({ hosts, user, database }: DatabaseAddress): string {
  const places = hosts.map(({ host, port }) => `${host.includes(':') ? `[${host}]` : encodeURIComponent(host)}:${port}`)
  return `postgres://${encodeURIComponent(user)}@${places.join(',')}/${encodeURIComponent(database)}`
}

function hostOf(text: string): { host: string; port: number } {
  const [, bracketed, plain, digits] = /^(?:\[([\da-f:.]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/i.exec(text) ?? []
  const host = bracketed ?? plain
  const port = Number(digits ?? DEFAULT_PORT)
  if (host === undefined || port < 1 || port > 65_535)
    return refuseUrl('needs HOST or HOST:PORT, with a port up to 65535')
  return { host: decoded(host), port }
}

export function decoded(text: string): string {
  try {
    if (!text.includes('%00')) return decodeURIComponent(text)
  } catch {
    // Refused below.
  }
  return refuseUrl('has a % that is no valid escape. Write % as %25')
}

export function refuseUrl(why: string): never {
  throw new MeridianError('INVALID_ARGUMENT', `the URL of the database ${why}`)
}
