import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { chmod, mkdtemp, rename } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { serverAccount, serverFile, serverFolder } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresPrograms } from '@meridian/postgres'
import { freePort } from '@meridian/testkit'

const VERSION = '4.1.5'
const PYTHON = '/usr/bin/python3'

/** Installs Patroni from PyPI, once, into a folder that the account of the server can read. @returns that folder */
export async function obtainPatroni(): Promise<string> {
  const folder = join(tmpdir(), `meridian-patroni-${process.getuid?.()}-${VERSION}`)
  if (existsSync(folder)) return folder
  const draft = await mkdtemp(`${folder}-`)
  await promisify(execFile)(PYTHON, ['-m', 'pip', 'install', '--target', draft, `patroni[etcd3,psycopg3]==${VERSION}`])
  await chmod(draft, 0o755)
  await rename(draft, folder)
  return folder
}

export interface PatroniOptions {
  readonly name: string
  /** The name of the other member. */
  readonly other: string
  readonly port: number
  /** Has the data, or gets them from the leader. */
  readonly dataFolder: string
  /** For its configuration. */
  readonly folder: string
  /** `host:port` */
  readonly etcd: string
  readonly programs: PostgresPrograms
  /** Patroni's defaults: asynchronous replication, no failover slots, and 30 s until a failover. */
  readonly hasDefaults?: boolean
}

export interface Patroni extends AsyncDisposable {
  logs(): string
  /** Asks this member, which must lead, to hand over to the other one. */
  switchOver(): Promise<void>
  /** SIGKILL for Patroni and all processes of its server. */
  kill(): void
}

/** One of two members, with the settings that the agent's page asks for. Unless `hasDefaults`, they replicate synchronously. */
export async function startPatroni(options: PatroniOptions): Promise<Patroni> {
  const { name, other, port, dataFolder, folder, etcd, programs, hasDefaults = false } = options
  const [api, listen] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${port}`]
  const login = { username: 'postgres', password: TEST_PASSWORD }
  const parameters = {
    wal_level: 'logical',
    max_replication_slots: 64,
    max_wal_senders: 64,
    max_worker_processes: 48,
    max_connections: 200,
    max_prepared_transactions: 64,
  }
  const failoverSlots = { sync_replication_slots: 'on', hot_standby_feedback: 'on', synchronized_standby_slots: other }
  const config = {
    scope: 'shop',
    name,
    restapi: { listen: api, connect_address: api },
    etcd3: { host: etcd },
    bootstrap: {
      dcs: {
        ...(!hasDefaults && { ttl: 20, loop_wait: 2, retry_timeout: 9, synchronous_mode: true }),
        ignore_slots: [{ type: 'logical', plugin: 'pgoutput' }],
        postgresql: { use_pg_rewind: !hasDefaults, parameters },
      },
    },
    postgresql: {
      listen,
      connect_address: listen,
      data_dir: dataFolder,
      bin_dir: programs.bin,
      pgpass: join(folder, `${name}.pgpass`),
      basebackup: { checkpoint: 'fast' },
      authentication: { superuser: login, replication: login, rewind: login },
      parameters: programs.major >= 17 && !hasDefaults ? failoverSlots : {},
    },
  }
  const file = join(folder, `${name}.yaml`)
  await serverFolder(folder)
  await serverFile(file, JSON.stringify(config))
  const env = { PYTHONPATH: await obtainPatroni(), PATH: '/usr/bin:/bin', HOME: folder }
  const child = spawn(PYTHON, ['-m', 'patroni', file], { ...serverAccount(), cwd: folder, env })
  const ended = once(child, 'exit')
  let logs = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (logs += String(chunk)))
  const kill = (): void => {
    if (child.killed) return
    child.kill('SIGKILL')
    const pidFile = join(dataFolder, 'postmaster.pid')
    if (!existsSync(pidFile)) return
    const pid = Number.parseInt(readFileSync(pidFile, 'utf8'))
    process.kill(pid, 'SIGSTOP')
    for (const each of [...(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []), pid])
      process.kill(Number(each), 'SIGKILL')
  }
  const switchOver = async (): Promise<void> => {
    const body = JSON.stringify({ leader: name, candidate: other })
    const response = await fetch(`http://${api}/switchover`, { method: 'POST', body })
    if (!response.ok) throw new Error(`Patroni refuses the switchover: ${await response.text()}`)
  }
  return { logs: () => logs, kill, switchOver, [Symbol.asyncDispose]: async () => void (kill(), await ended) }
}
