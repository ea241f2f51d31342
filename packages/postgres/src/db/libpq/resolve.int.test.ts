import { execFile } from 'node:child_process'
import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { freePort, tempDir } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { copyDatabase } from '../../setup/adopt/dump.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { selfSigned } from '../../testing/self-signed.ts'
import { value, withDatabase } from '../connection.ts'
import { resolveAddress } from './resolve.ts'

// Gives psql and Meridian the same URL and environment. Both must get the same session, or both must fail.

const SESSION = `select concat_ws(' ', current_user, current_database(), inet_server_port(), ssl,
  nullif(nullif(current_setting('application_name'), 'psql'), 'meridian')) from pg_stat_ssl where pid = pg_backend_pid()`
const HBA = `host all trusted 127.0.0.1/32 trust
host all clear 127.0.0.1/32 password
hostssl all plain 127.0.0.1/32 reject
hostnossl all secure 127.0.0.1/32 reject
host all all 127.0.0.1/32 scram-sha-256`

const stack = new AsyncDisposableStack()
const words: Record<string, string> = {}
const filled = (text: string): string => text.replaceAll(/\$([A-Z]+)/g, (_, name: string) => words[name] ?? '')
let server: PostgresServer

beforeAll(async () => {
  server = stack.use(await startPostgres({ tls: true, files: { 'pg_hba.conf': HBA } }))
  const { path } = stack.use(await tempDir('libpq-'))
  const shop = await server.createDatabase('shop', 'create table orders as select 1 as id')
  const db = await shop.connect('postgres')
  for (const role of ['trusted', 'clear', 'plain', 'secure', 'reader', '"me@corp.example"'])
    await db.query(`create role ${role} login password '${TEST_PASSWORD}'`)
  await db.query(
    String.raw`create role odd login password 'a:b\ #;c'; alter role reader set default_transaction_read_only = on`,
  )
  const [ca, other] = [shop.address().sslrootcert ?? '', await selfSigned(path)]
  Object.assign(words, { DIR: path, CA: ca, OTHER: other.file, PORT: server.port, CLOSED: await freePort() })
  words['URL'] = filled('postgres://app@127.0.0.1:$PORT/shop')
  const service = '[shop]\r\n host=127.0.0.1\nport=$PORT\n# a comment\nuser=app\nuser=other\ndbname=shop\n'
  const files = {
    pgpass: `#*:*:*:*:no\n*:$CLOSED:*:*:no\n*:*:*:odd:a\\:b\\\\ #;c:rest\n127.0.0.1:$PORT:*:*:${TEST_PASSWORD}\r\n*:*:*:*:no`,
    open: `*:*:*:*:${TEST_PASSWORD}`,
    'pg_service.conf': `${service}[odd]\nuser=odd\npassword=a:b\\ #;c\n[spaced]\nuser = app\n[nested]\nservice=shop`,
    'home/.pgpass': `*:*:shop:app:${TEST_PASSWORD}`,
    'home/.pg_service.conf': service,
    'home/.postgresql/root.crt': await readFile(ca, 'utf8'),
    'stranger/.postgresql/root.crt': other.cert,
  }
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(path, name)), { recursive: true })
    await writeFile(join(path, name), filled(text))
    await chmod(join(path, name), name === 'open' ? 0o640 : 0o600)
  }
})
afterEach(() => void vi.unstubAllEnvs())
afterAll(() => stack.disposeAsync())

/** The default of `sslmode` differs on purpose, so it is always set. Host and port never lead to another server. */
function setEnvironment(variables: string): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('PG')) vi.stubEnv(name, undefined)
  const usual = `HOME=$DIR SSL_CERT_FILE=$CA PGHOST=127.0.0.1 PGPORT=$CLOSED PGSSLMODE=disable PGPASSWORD=${TEST_PASSWORD}`
  for (const [, name = '', text = ''] of `${usual} ${variables}`.matchAll(/(\w+)=(\S*)/g))
    vi.stubEnv(name, filled(text) || undefined)
}

const SERVICES = 'PGSERVICEFILE=$DIR/pg_service.conf'
const PASSFILE = 'PGPASSWORD= PGPASSFILE=$DIR/pgpass'
const BOUND = '$URL?sslmode=require&channel_binding=require'

it.for<[url: string, variables: string, refusal?: string]>([
  ['$URL?sslmode=verify-full&sslrootcert=$CA', 'PGSSLROOTCERT=$OTHER'],
  ['$URL?sslmode=verify-full&sslrootcert=system', ''],
  ['$URL?sslrootcert=system', 'PGSSLMODE='],
  ['$URL?sslmode=require&sslrootcert=system', '', 'must be verify-full'],
  ['$URL?sslmode=verify-full', 'PGSSLROOTCERT=$CA'],
  ['$URL', 'PGSSLMODE=verify-full PGSSLROOTCERT=$OTHER', 'not in the file'],
  ['$URL?sslmode=require', ''],
  ['$URL?sslmode=require', 'HOME=$DIR/stranger', 'not in the file'],
  ['$URL?ssl=true', ''],
  ['$URL?sslmode=prefer', ''],
  ['$URL?sslmode=prefer&user=plain', ''],
  ['$URL?sslmode=allow', ''],
  ['$URL?sslmode=allow&user=secure', ''],
  [BOUND, ''],
  [`${BOUND}&user=trusted`, '', 'channel_binding'],
  [`${BOUND}&user=clear`, '', 'channel_binding'],
  ['$URL', 'PGCHANNELBINDING=require', 'channel_binding'],
  ['$URL', PASSFILE],
  ['$URL?user=odd&passfile=$DIR/pgpass', 'PGPASSWORD='],
  ['$URL', 'PGPASSWORD=wrong PGPASSFILE=$DIR/pgpass', 'password'],
  ['$URL', 'PGPASSWORD= PGPASSFILE=$DIR/open', 'password'],
  ['postgres://app@127.0.0.1:$CLOSED,127.0.0.1:$PORT/shop', PASSFILE],
  ['postgres://?service=shop', `${SERVICES} PGUSER=other`],
  ['postgres:///postgres', 'PGSERVICE=shop PGSYSCONFDIR=$DIR'],
  ['postgres://:$PORT/shop?service=odd', SERVICES],
  ['service=shop sslmode=verify-full', 'HOME=$DIR/home PGPASSWORD='],
  ['$URL?service=none', SERVICES, 'not defined'],
  ['$URL?service=spaced', SERVICES, 'NAME=VALUE'],
  ['$URL?service=nested', SERVICES, 'another service'],
  ['postgres:///shop', 'PGPORT=$PORT PGUSER=app'],
  ['postgres://app@127.0.0.1', 'PGPORT=$PORT PGDATABASE=shop PGAPPNAME=mine'],
  ['shop', 'PGPORT=$PORT PGUSER=app PGDATABASE=postgres'],
  ['no shop', 'PGPORT=$PORT PGUSER=app', 'does not exist'],
  ['postgres://127.0.0.1:$PORT/shop?user=me@corp.example', ''],
  ['postgres://127.0.0.1:$PORT/shop?user=app&application_name=me@host/1', ''],
  ['postgresql://postgres@', 'PGPORT=$PORT'],
  ["port = $PORT user=app dbname='shop' application_name='it\\'s mine'", ''],
  ['$URL?target_session_attrs=read-write', ''],
  ['$URL?target_session_attrs=read-write&user=reader', '', 'is read-only'],
  ['$URL', 'PGTARGETSESSIONATTRS=standby', 'is a primary'],
  ['$URL?connect_timeout=30&application_name=a+b%20c', ''],
  ['$URL?connect_timeout=soon', '', 'connect_timeout'],
])('%s with "%s" does what psql does', async ([url, variables, refusal], { skip }) => {
  skip(url.includes('=system') && server.programs.major < 16, 'psql knows sslrootcert=system from version 16 on')
  setEnvironment(variables)
  const psql = promisify(execFile)(join(server.programs.bin, 'psql'), ['-XAtw', filled(url), '-c', SESSION])
  const theirs = await psql.then(
    ({ stdout }) => stdout.trim(),
    () => undefined,
  )
  const session = async (): Promise<unknown> =>
    withDatabase(
      resolveAddress(filled(url), () => {}),
      (db) => value(db, SESSION),
    )
  expect(theirs === undefined).toBe(refusal !== undefined)
  expect(await session().catch(String)).toEqual(refusal === undefined ? theirs : expect.stringContaining(refusal))
})

it('gives pg_dump and psql the same host, password and CAs', async () => {
  const copy = await server.createDatabase('copy')
  setEnvironment(`${PASSFILE} ${SERVICES} PGSSLMODE= PGCHANNELBINDING=require`)
  await copyDatabase(
    resolveAddress(filled('postgres://postgres@127.0.0.1:$CLOSED,127.0.0.1:$PORT/shop?sslrootcert=system'), () => {}),
    resolveAddress('service=shop user=postgres dbname=copy sslmode=prefer', () => {}),
    { bin: server.programs.bin, signal: new AbortController().signal },
  )
  expect(await value(await copy.connect(), 'table public.orders')).toBe(1)
})
