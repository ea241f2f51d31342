import { spawn } from 'node:child_process'
import type { ChildProcessByStdio } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { REGIONS, wholeNumber } from '@meridian/cli'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueClient, LOOPBACK_HOSTS } from '@meridian/deploy/certs'
import { inParallel, silentLogger, systemClock, TlsIdentity } from '@meridian/loop'
import { GrpcChannel, isServing, limitConnects } from '@meridian/rpc'
import type { Channel } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'

const SERVER = fileURLToPath(new URL('./reconnect-server.ts', import.meta.url))
const CLIENTS_MAX = 20_000
const ANSWER_MS_MAX = 10_000
/** Clients that connect at once before the measurement. */
const AT_ONCE = 50
const AGAIN_MS = 500
const LIFE_MS = 24 * 3_600_000

export interface ReconnectOptions {
  readonly json?: boolean
  readonly clients: string
}

type Server = ChildProcessByStdio<null, Readable, null>

/**
 * `meridian bench reconnect`: kills a server to which many clients are connected, starts it again, and measures the CPU time that
 * the server needs until each client has an answer. First with plain text, then with TLS. All clients come back at once. One
 * process does the work of them all, so the time is longer than it is with real nodes.
 *
 * @returns the exit code
 */
export async function benchReconnect(options: ReconnectOptions, signal: AbortSignal): Promise<number> {
  const clients = wholeNumber('--clients', options.clients, 1, CLIENTS_MAX)
  limitConnects()
  const folder = await mkdtemp(join(tmpdir(), 'meridian-reconnect-'))
  try {
    const topology = await loadTopology(join(REGIONS, 'topology.yaml'))
    const life = { nowMs: Date.now(), lifeMs: LIFE_MS }
    await initCerts(folder, topology, life.nowMs)
    const subject = { region: topology.regions[0]?.id ?? '', name: 'both', hosts: LOOPBACK_HOSTS }
    const issued = await issueClient(folder, topology, subject, life)
    for (const certificate of [undefined, issued.folder]) {
      const result = { tls: certificate !== undefined, ...(await comeBack(clients, certificate, signal)) }
      if (options.json === true) process.stdout.write(`${JSON.stringify(result)}\n`)
      else {
        const { tls, tookMs, serverCpuMs } = result
        process.stdout.write(
          `${tls ? 'TLS       ' : 'plain text'}  ${clients} clients back in ${(tookMs / 1000).toFixed(1)} s; ` +
            `the server needed ${(serverCpuMs / 1000).toFixed(1)} s of a core, ${(serverCpuMs / clients).toFixed(1)} ms for each\n`,
        )
      }
    }
    return 0
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

async function comeBack(clients: number, certificate: string | undefined, signal: AbortSignal) {
  await using open = new AsyncDisposableStack()
  const tls = certificate === undefined ? undefined : open.use(await TlsIdentity.open(certificate, silentLogger))
  const first = await start('0', certificate)
  open.defer(() => void first.server.kill('SIGKILL'))
  const channels = Array.from({ length: clients }, (_, i): Channel => {
    // Channels to one address would share a connection, so each has an address of its own.
    const dial = `127.1.${Math.floor(i / 250)}.${(i % 250) + 1}:${first.port}`
    return open.use(new GrpcChannel(`127.0.0.1:${first.port}`, { dial, tls }))
  })
  await allAnswered(channels, signal)
  const gone = once(first.server, 'exit')
  first.server.kill('SIGKILL')
  await gone
  const second = await start(first.port, certificate)
  open.defer(() => void second.server.kill('SIGKILL'))
  const beforeMs = await cpuMs(second.server)
  const begunMs = systemClock.nowMs()
  await Promise.all(channels.map((channel) => answered(channel, signal)))
  const tookMs = systemClock.nowMs() - begunMs
  return { clients, tookMs, serverCpuMs: (await cpuMs(second.server)) - beforeMs }
}

function cpuMs(server: Server): Promise<number> {
  server.kill('SIGUSR2')
  return line(server).then(Number)
}

async function allAnswered(channels: readonly Channel[], signal: AbortSignal): Promise<void> {
  await inParallel(channels, { concurrentMax: AT_ONCE }, (channel) => answered(channel, signal))
}

async function answered(channel: Channel, signal: AbortSignal): Promise<void> {
  while (!(await isServing(channel, ANSWER_MS_MAX))) await systemClock.sleep(AGAIN_MS, signal)
}

async function start(port: string, certificate: string | undefined): Promise<{ server: Server; port: string }> {
  const args = [SERVER, port, ...(certificate === undefined ? [] : [certificate])]
  const server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  return { server, port: await line(server) }
}

async function line(server: Server): Promise<string> {
  const ended = once(server, 'exit').then(() => {
    throw new MeridianError('UNAVAILABLE', 'the server that was to be measured has ended')
  })
  const [chunk] = (await Promise.race([once(server.stdout, 'data'), ended])) as [Buffer]
  ended.catch(() => {})
  return chunk.toString().trim()
}
