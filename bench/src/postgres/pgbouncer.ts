import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import type { TlsPems } from '@meridian/loop'
import { serverAccount, serverFile, serverFolder } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'
import { SHOP } from './shop.ts'
import type { ShopRegion } from './shop.ts'

/** `MERIDIAN_PGBOUNCER`, or the one that is installed. @param otherParts those that run without it @throws MeridianError TOOL_MISSING */
export function findPgBouncer(otherParts = 'fence,transfer,copy,tenants'): string {
  const chosen = process.env['MERIDIAN_PGBOUNCER']
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin']
  const found = (chosen ? [chosen] : folders.map((folder) => join(folder, 'pgbouncer'))).find(existsSync)
  if (found !== undefined) return found
  throw new MeridianError(
    'TOOL_MISSING',
    `the proxy is compared with PgBouncer, but ${chosen ? `MERIDIAN_PGBOUNCER names ${chosen}, which does not exist` : 'it is not installed'}. ` +
      `Install the package pgbouncer, name the program in MERIDIAN_PGBOUNCER, or leave that part out: --only ${otherParts}`,
  )
}

/** Starts PgBouncer, by default in session mode, as the proxy works. It offers TLS if it gets a certificate. */
export async function startPgBouncer(
  { port: databasePort, passwordFile }: Pick<ShopRegion, 'port' | 'passwordFile'>,
  port: number,
  connections: number,
  pems: TlsPems | undefined,
  poolMode: 'session' | 'transaction' = 'session',
): Promise<AsyncDisposable & { readonly pid: number | undefined }> {
  await using started = new AsyncDisposableStack()
  // It refuses root, as PostgreSQL does.
  const folder = await mkdtemp(join(tmpdir(), 'meridian-pgbouncer-'))
  started.defer(() => rm(folder, { recursive: true }))
  await serverFolder(folder)
  const tls = { client_tls_sslmode: 'allow', client_tls_cert_file: 'tls.crt', client_tls_key_file: 'tls.key' }
  const settings = {
    listen_addr: '127.0.0.1',
    listen_port: port,
    unix_socket_dir: '',
    auth_type: 'scram-sha-256',
    auth_file: 'users',
    pool_mode: poolMode,
    max_client_conn: connections,
    default_pool_size: connections,
    ignore_startup_parameters: 'options',
    server_tls_sslmode: 'disable',
    log_connections: 0,
    log_disconnections: 0,
    ...(pems && tls),
  }
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}\n`)
  const files = {
    'pgbouncer.ini': `[databases]\n${SHOP} = host=127.0.0.1 port=${databasePort}\n[pgbouncer]\n${lines.join('')}`,
    users: `"app" "${(await readFile(passwordFile, 'utf8')).trim()}"\n`,
    ...(pems && { 'tls.crt': String(pems.cert), 'tls.key': String(pems.key) }),
  }
  for (const [name, text] of Object.entries(files)) await serverFile(join(folder, name), text)
  const child = spawn(resolve(findPgBouncer()), ['pgbouncer.ini'], { ...serverAccount(), cwd: folder })
  await once(child, 'spawn')
  const closed = once(child, 'close')
  started.defer(async () => {
    child.kill('SIGKILL')
    await closed
  })
  const log: string[] = []
  await new Promise<void>((resolve, reject) => {
    createInterface(child.stderr)
      .on('line', (line) => (line.includes('process up') ? resolve() : log.push(line)))
      .on('close', () => reject(new MeridianError('UNAVAILABLE', `PgBouncer did not start: ${log.join('\n')}`)))
  })
  return Object.assign(started.move(), { pid: child.pid })
}
