import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chown, mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PREPARED_TRANSACTIONS, RESERVED_CONNECTIONS, reserveSettingOf } from '../connection-slots.ts'
import { serverAccount } from './programs.ts'
import type { PostgresPrograms } from './programs.ts'

// Creates the data directory, configuration and command line of a PostgreSQL server on this machine, for tests and for the
// lab (a local trial cluster). PostgreSQL refuses to run as root, so root runs it under another account.

/** What Meridian needs of a server, and what lets several of them share a small machine. */
const SETTINGS: Readonly<Record<string, string>> = {
  listen_addresses: '127.0.0.1',
  unix_socket_directories: '',
  max_connections: String(100 + RESERVED_CONNECTIONS),
  wal_level: 'logical',
  max_prepared_transactions: String(PREPARED_TRANSACTIONS),
  max_replication_slots: '64',
  max_wal_senders: '64',
  max_logical_replication_workers: '32',
  max_worker_processes: '48',
  max_slot_wal_keep_size: '5GB',
  wal_retrieve_retry_interval: '100ms',
  jit: 'off',
  shared_buffers: '32MB',
  // A killed server leaves these in its own folder, not in /dev/shm.
  dynamic_shared_memory_type: 'mmap',
}

/** How to start a program of a server. */
export interface ServerCommand {
  readonly command: string
  readonly args: readonly string[]
  readonly cwd: string
  readonly account: ReturnType<typeof serverAccount>
}

/**
 * Runs `program` with `-D` for a subfolder of a {@link serverFolder}, as the account of the server. That account may be
 * unable to reach the folder by its path, as in the home of root. So it gets the folder as an open file.
 */
export function serverCommand(
  program: string,
  folder: string,
  data = 'data',
  more: readonly string[] = [],
): ServerCommand {
  const account = serverAccount()
  const args = [...more, '-D', join(seenAs(folder), data)]
  if (account === undefined) return { command: program, args, cwd: folder, account }
  return {
    command: '/bin/sh',
    args: ['-c', 'exec 9<. && cd / && exec "$0" "$@"', program, ...args],
    cwd: folder,
    account,
  }
}

/** The path by which the server's process reaches its folder. */
const seenAs = (folder: string): string => (serverAccount() === undefined ? folder : '/proc/self/fd/9')

/** Runs a server program, such as `initdb`, and waits until it exits. */
export async function runServerCommand(
  { command, args, cwd, account }: ServerCommand,
  env: Readonly<Record<string, string>> = {},
): Promise<void> {
  await promisify(execFile)(command, args, { ...account, cwd, env: { PATH: process.env['PATH'], ...env } })
}

/** Makes a folder that the account of the server owns. */
export async function serverFolder(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  await giveToServer(folder)
}

/** Writes a file that only the account of the server can read, such as a TLS key. */
export async function serverFile(file: string, text: string): Promise<void> {
  await writeFile(file, text, { mode: 0o600 })
  await giveToServer(file)
}

/**
 * Creates `data` in the folder of a server, unless it exists. Its superuser is `postgres`, and every login needs a password.
 * The data is not flushed to disk.
 */
export async function createServerData({ bin }: PostgresPrograms, folder: string, password: string): Promise<void> {
  if (existsSync(join(folder, 'data'))) return
  await serverFolder(folder)
  await rm(join(folder, 'draft'), { recursive: true, force: true })
  await serverFile(join(folder, 'first-password'), password)
  try {
    const fixed = ['--username=postgres', '--auth=scram-sha-256', '--encoding=UTF8', '--locale=C', '--no-sync']
    const pwfile = `--pwfile=${join(seenAs(folder), 'first-password')}`
    await runServerCommand(serverCommand(join(bin, 'initdb'), folder, 'draft', [...fixed, pwfile]))
    await rename(join(folder, 'draft'), join(folder, 'data'))
  } finally {
    await rm(join(folder, 'first-password'))
  }
}

/** The text for `postgresql.conf`. `ALTER SYSTEM` overrides it. */
export function serverSettings(
  { major }: PostgresPrograms,
  port: number,
  more: Readonly<Record<string, string>> = {},
): string {
  const all = {
    ...SETTINGS,
    [reserveSettingOf(major)]: RESERVED_CONNECTIONS,
    ...(major >= 18 ? { max_active_replication_origins: '64' } : {}),
    port,
    ...more,
  }
  return Object.entries(all)
    .map(([name, text]) => `${name} = '${String(text).replaceAll(/['\\]/g, '$&$&')}'\n`)
    .join('')
}

async function giveToServer(path: string): Promise<void> {
  const account = serverAccount()
  if (account !== undefined) await chown(path, account.uid, account.gid)
}
