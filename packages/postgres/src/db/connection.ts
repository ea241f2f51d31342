import { isIP } from 'node:net'
import { createSecureContext, getCACertificates } from 'node:tls'
import type { ConnectionOptions, SecureContext } from 'node:tls'
import { FileTooLargeError, readFileUpTo } from '@meridian/loop'
import { codeOf, MeridianError, messageOf, typedText } from '@meridian/topology'
import pg from 'pg'
import type { ClientBase, Client, QueryResultRow } from 'pg'
import { formatAddress } from './address.ts'
import type { DatabaseAddress } from './address.ts'
import { distrustText } from './distrust.ts'
import { connectWithChannelBinding } from './libpq/channel-binding.ts'
import { passwordIn } from './libpq/password-file.ts'
import { markStatements } from './own-statements.ts'
import { quoteText } from './quoting.ts'
import { RESULT_SETTINGS } from './result-settings.ts'
import { SESSION_SETTINGS, startupOptions } from './session-settings.ts'

// Opens Meridian's own connections to PostgreSQL with fixed session settings, and wraps the driver's queries and transactions.
// `address.typed` is set if a person has typed the address, and then has further options of libpq, as psql reads them.

/** One connection. Functions that take one may run transactions on it: do not share it between concurrent calls. */
export type Database = ClientBase

export interface ConnectOptions {
  /** Shown in `pg_stat_activity`. Default `meridian`. */
  readonly applicationName?: string
  /** The time limit for connecting to each host, unless the address has a `connect_timeout`. Default 10 s. */
  readonly connectTimeoutMs?: number
  /** The server ends a statement after this time, and the client stops waiting a little later. Default: no limit. */
  readonly statementTimeoutMs?: number
  /**
   * How often the server checks, during a statement, whether the client is gone, and then ends the session. It has no effect on
   * operating systems that lack `client_connection_check_interval`. Default: the server's setting.
   */
  readonly clientCheckMs?: number
  /** A connection for the commands of the replication protocol. */
  readonly replication?: boolean
  /** Sets nothing but the role and the search path, so the session shows what the server gives to others. */
  readonly plain?: boolean
  /**
   * Sets the {@link RESULT_SETTINGS} (those that change what a statement returns or stores) only after the login, so that
   * `pg_settings.reset_val` shows their defaults.
   */
  readonly showsDefaults?: boolean
  /** A query is sent without waiting for the answers to earlier ones. */
  readonly pipeline?: boolean
  /** More settings of the login, or other values. */
  readonly settings?: Readonly<Record<string, string>>
  /** Destroys the socket when it aborts, during the login or at any later time. */
  readonly signal?: AbortSignal
}

const CONNECT_TIMEOUT_MS = 10_000
const ANSWER_GRACE_MS = 2_000
const KEEPALIVE_MS = 5_000

/**
 * Connects to the address. Of several hosts it takes the first that is a primary. Names must have their schema: the
 * search path is `pg_catalog`. A connection that breaks fails its queries and emits `end`.
 *
 * @throws MeridianError UNAVAILABLE; FORBIDDEN if the login is refused; CONFIG_INVALID if a file cannot be read.
 */
export async function connect(address: DatabaseAddress, options: ConnectOptions = {}): Promise<Client> {
  const failures: unknown[] = []
  for (const place of address.hosts) {
    const password = await passwordOf({ ...address, hosts: [place] })
    for (const ssl of await tlsAttempts(address, place.host)) {
      try {
        return await logIn(address, { ...place, password, ssl }, options)
      } catch (error) {
        options.signal?.throwIfAborted()
        failures.push(error)
        // Only a server without TLS, or a rejection by its pg_hba.conf (28000), leads to the second attempt. A bad certificate
        // does not.
        if (codeOf(error) !== '28000' && !messageOf(error).includes('does not support SSL')) break
      }
    }
  }
  // `distrustText` explains why a server's certificate is not trusted, and is undefined for any other error.
  const reasonOf = (error: unknown): string =>
    distrustText(String(codeOf(error)), (address.sslrootcert ?? 'system') !== 'system') ??
    (messageOf(error) || String(codeOf(error)))
  const reasons = failures.map(reasonOf).join('; ')
  const needsPassword = /password/.test(reasons)
  // The SQLSTATE class 28 is invalid authorization.
  const isRefused = needsPassword || failures.some((error) => String(codeOf(error)).startsWith('28'))
  const passfile =
    address.typed && `. Without these, the matching line of ${address.typed.passfile ?? '~/.pgpass'} is used`
  const advice = needsPassword
    ? `. Put the password into a file and name it with ?password_file=, or set PGPASSWORD${passfile ?? ''}`
    : ''
  throw new MeridianError(
    isRefused ? 'FORBIDDEN' : 'UNAVAILABLE',
    `cannot connect to ${formatAddress(address)}: ${reasons}${advice}`,
    {
      cause: failures.at(-1),
      ...(failures.some((error) => codeOf(error) === '53300') && { details: { reason: 'too-many-connections' } }),
    },
  )
}

/** One way to log in to one host. */
interface Attempt {
  readonly host: string
  readonly port: number
  readonly password: string | undefined
  readonly ssl: ConnectionOptions | false
}

/** The TLS options to try in turn. As in libpq, `prefer` falls back to plain text, and `allow` to TLS. */
async function tlsAttempts(address: DatabaseAddress, host: string): Promise<Attempt['ssl'][]> {
  const tls = await tlsOf(address, host)
  if (tls !== false && address.sslmode === 'prefer') return [tls, false]
  return tls !== false && address.sslmode === 'allow' ? [false, tls] : [tls]
}

/** Opens a session, if the host is of the kind that `target_session_attrs` asks for. */
async function logIn(address: DatabaseAddress, attempt: Attempt, options: ConnectOptions): Promise<Client> {
  const wanted = address.typed?.targetSessionAttrs ?? (address.hosts.length > 1 ? 'primary' : 'any')
  const unfit = (kind: string): Error => new Error(`${attempt.host}:${attempt.port} is ${kind}`)
  if (wanted === 'read-write' || wanted === 'read-only') {
    // Meridian's own settings override `default_transaction_read_only`, so a plain session has to ask.
    const plain = await openSession(address, attempt, { ...options, plain: true })
    const isReadOnly = await value(plain, 'show transaction_read_only').finally(() => void plain.end().catch(() => {}))
    const kind = isReadOnly === 'on' ? 'read-only' : 'read-write'
    if (kind !== wanted) throw unfit(kind)
  }
  const client = await openSession(address, attempt, options)
  if (wanted !== 'primary' && wanted !== 'standby') return client
  try {
    const kind = (await value<boolean>(client, 'select pg_is_in_recovery()')) ? 'standby' : 'primary'
    if (kind !== wanted) throw unfit(`a ${kind}`)
    return client
  } catch (error) {
    client.connection.stream.destroy()
    throw error
  }
}

async function openSession(
  { user, database, typed }: DatabaseAddress,
  { host, port, password, ssl }: Attempt,
  options: ConnectOptions,
): Promise<Client> {
  const { role, search_path } = SESSION_SETTINGS
  const settings = options.plain
    ? { role, search_path }
    : { ...SESSION_SETTINGS, statement_timeout: String(options.statementTimeoutMs ?? 0) }
  const { atLogin = [], afterLogin = [] } = Object.groupBy(
    Object.entries({ ...settings, ...options.settings }),
    ([name]) => (options.showsDefaults && RESULT_SETTINGS.includes(name) ? 'afterLogin' : 'atLogin'),
  )
  const binding = typed?.channelBinding ?? 'disable'
  const client = new pg.Client({
    host,
    port,
    user,
    database,
    password: () => password ?? '',
    ssl,
    // Without a value, the driver would read PGSSLNEGOTIATION.
    sslnegotiation: 'postgres',
    enableChannelBinding: ssl !== false && binding !== 'disable',
    application_name: options.applicationName ?? typed?.applicationName ?? 'meridian',
    connectionTimeoutMillis: typed?.connectTimeoutMs ?? options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS,
    keepAlive: true,
    pipeline: options.pipeline,
    keepAliveInitialDelayMillis: KEEPALIVE_MS,
    options: startupOptions(Object.fromEntries(atLogin)),
    ...(options.statementTimeoutMs ? { query_timeout: options.statementTimeoutMs + ANSWER_GRACE_MS } : {}),
    ...(options.replication ? { replication: 'database' } : {}),
  })
  // Setup commands run as a person's role, so their statements get a comment by which `meridian postgres inspect` tells them
  // from the application's in pg_stat_statements. Sessions with other names, such as those of `schema run`, pass on a user's
  // statements, which must stay as they are.
  const isOfSetup = [undefined, 'meridian check'].includes(options.applicationName)
  if (typed !== undefined && isOfSetup && !options.replication) markStatements(client)
  // Without a listener, a server that goes away ends the process. The next query reports it.
  client.on('error', () => {})
  let major = 0
  client.connection.on('parameterStatus', (status: { parameterName: string; parameterValue: string }) => {
    if (status.parameterName === 'server_version') major = Number.parseInt(status.parameterValue)
  })
  const { signal } = options
  signal?.throwIfAborted()
  const cut = (): void => {
    signal?.removeEventListener('abort', cut)
    client.connection.stream.destroy()
  }
  signal?.addEventListener('abort', cut)
  client.once('end', () => signal?.removeEventListener('abort', cut))
  try {
    await (binding === 'require' ? connectWithChannelBinding(client) : client.connect())
    // `transaction_timeout` is set after the login, because a server before version 17 refuses a login that names it.
    const required = major >= 17 && !options.plain ? ['set transaction_timeout = 0'] : []
    required.push(...afterLogin.map(([name, text]) => `set ${name} = ${quoteText(text)}`))
    const run = async (statements: readonly string[]): Promise<void> => {
      if (statements.length > 0) await client.query(statements.join(';'))
    }
    const { clientCheckMs } = options
    if (clientCheckMs === undefined) await run(required)
    // A server whose operating system lacks this check refuses the setting, so try again without it.
    else await run([...required, `set client_connection_check_interval = ${clientCheckMs}`]).catch(() => run(required))
    return client
  } catch (error) {
    cut()
    throw error
  }
}

/** Runs `work` on a connection of its own. */
export async function withDatabase<T>(
  address: DatabaseAddress,
  work: (db: Database) => Promise<T>,
  options?: ConnectOptions,
): Promise<T> {
  const db = await connect(address, options)
  try {
    return await work(db)
  } finally {
    await db.end()
  }
}

/**
 * The first line of the address's `password_file`, or else `PGPASSWORD`. Each call reads it anew, so it can be rotated. An address
 * that a person has typed also has the password of its service, and libpq's password file.
 */
export async function passwordOf(address: DatabaseAddress): Promise<string | undefined> {
  const { passwordFile, typed, hosts, user } = address
  if (passwordFile !== undefined) return (await read('password file', passwordFile)).replace(/\n.*/s, '')
  const given = typed?.servicePassword(user) ?? process.env['PGPASSWORD']
  if (given || typed?.passfile === undefined) return given
  const { passfile } = typed
  // The line for the typed database also serves a connection to another one, such as the connection that creates it.
  return [...new Set([address.database, typed.database])]
    .flatMap((database) => hosts.map((place) => passwordIn(passfile, { ...place, database, user })))
    .find((password) => password !== undefined)
}

/** The rows of a statement. */
export async function rows<R extends QueryResultRow>(db: Database, sql: string, values?: unknown[]): Promise<R[]> {
  return (await db.query<R>(sql, values)).rows
}

/** The rows of all statements, in their order. They share one round trip. */
export async function rowsOfAll<R extends QueryResultRow>(db: Database, statements: readonly string[]): Promise<R[]> {
  return [await db.query<R>(statements.join(';'))].flat().flatMap((result) => result.rows)
}

/** The first column of the first row; undefined for no row and for NULL. A `bigint` arrives as a string. */
export async function value<T>(db: Database, sql: string, values?: unknown[]): Promise<T | undefined> {
  const result = await db.query<[T | null]>({ text: sql, values: values ?? [], rowMode: 'array' })
  return result.rows[0]?.[0] ?? undefined
}

/** Runs `work` in a transaction. @param settings hold for this transaction, such as `{ lock_timeout: '50ms' }` */
export async function transaction<T>(
  db: Database,
  work: () => Promise<T>,
  settings: Readonly<Record<string, string>> = {},
): Promise<T> {
  const sets = Object.entries(settings).map(([name, text]) => `; set local ${name} = ${quoteText(text)}`)
  try {
    await db.query(`begin${sets.join('')}`)
    const result = await work()
    await db.query('commit')
    return result
  } catch (error) {
    // On a broken connection the first error is the one to report.
    await db.query('rollback').catch(() => {})
    throw error
  }
}

/** Whether a statement failed because `lock_timeout` passed. */
export const isLockTimeout = (error: unknown): boolean => codeOf(error) === '55P03'

/** Parsing all CAs of the system takes too long to repeat it for each connection. */
let systemContext: SecureContext | undefined

/** The options for a TLS connection to one of the hosts; false for plain text. */
export async function tlsOf(address: DatabaseAddress, host: string): Promise<ConnectionOptions | false> {
  const { sslmode, sslrootcert, sslcert, sslkey } = address
  if (sslmode === 'disable' || host.startsWith('/')) return false
  const isSystem = sslrootcert === 'system'
  if (isSystem) systemContext ??= createSecureContext({ minVersion: 'TLSv1.2', ca: getCACertificates('system') })
  return {
    // PostgreSQL's own minimum. The default in Meridian's processes is 1.3.
    minVersion: 'TLSv1.2',
    ...(isIP(host) === 0 ? {} : { host }),
    // As in libpq, naming a CA makes any mode verify the certificate, and only `verify-full` checks the host name.
    rejectUnauthorized: sslmode.startsWith('verify-') || sslrootcert !== undefined,
    ...(sslmode === 'verify-full' ? {} : { checkServerIdentity: () => undefined }),
    ...(sslrootcert === undefined
      ? {}
      : { ca: isSystem ? getCACertificates('system') : await read('CA certificate', sslrootcert) }),
    ...(isSystem && sslcert === undefined ? { secureContext: systemContext } : {}),
    ...(sslcert === undefined ? {} : { cert: await read('certificate', sslcert) }),
    ...(sslkey === undefined ? {} : { key: await read('key', sslkey) }),
  }
}

async function read(what: string, file: string): Promise<string> {
  const bytes = await readFileUpTo(file).catch((error: unknown) => {
    const why = error instanceof FileTooLargeError ? error.reason : String(codeOf(error))
    throw new MeridianError('CONFIG_INVALID', `cannot read the ${what} ${file}: ${why}`)
  })
  return typedText(bytes, file)
}
