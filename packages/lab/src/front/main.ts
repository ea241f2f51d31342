/**
 * The WAN front: every egress, ingress and forward of a lab. It is a separate process, because a blocked event loop
 * here pauses every Raft group of the world. It is also the parent of toxiproxy-server, which would otherwise survive a
 * killed supervisor. The front ends when its standard input ends. Each line there makes it restart toxiproxy-server.
 *
 * Usage: node main.ts CONFIG.json < pipe-of-the-supervisor
 */
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'

import { isMeridianError, messageOf } from '@meridian/topology'

import { frontConfigSchema } from './config.ts'
import type { FrontConfig, FrontReport } from './config.ts'
import { listenEgress } from './egress.ts'
import { listenForward } from './forward.ts'
import { listenIngress } from './ingress.ts'
import { ProbePoint } from './probe-point.ts'
import type { Routes } from './routes.ts'
import { ToxiproxyProcess } from './toxiproxy-process.ts'

async function listenAll(config: FrontConfig): Promise<void> {
  const routes = new Map<string, Routes>()
  for (const { id, egressPort, ingressPort } of config.regions) {
    const probes = new ProbePoint()
    const links = config.links.filter((link) => link.source === id)
    const ofRegion: Routes = { source: id, probes, linkPorts: new Map(links.map((link) => [link.target, link.port])) }
    routes.set(id, ofRegion)
    await listenIngress(id, ingressPort, probes)
    await listenEgress(egressPort, ofRegion)
  }
  for (const { source, targetHost, targetPort, listenPort, gatewayOnly } of config.forwards) {
    const ofSource = routes.get(source)
    if (ofSource === undefined) throw new Error(`assertion: forward from unknown region ${source}`)
    await listenForward(listenPort, ofSource, { host: targetHost, port: targetPort }, gatewayOnly)
  }
}

function report(line: FrontReport): void {
  process.stdout.write(`${JSON.stringify(line)}\n`)
}

let toxiproxy: Promise<ToxiproxyProcess> | undefined
let stopping = false

async function stop(exitCode: number): Promise<void> {
  if (stopping) return
  stopping = true
  // Also waits for a start in progress: otherwise a child that is not yet known would be left behind.
  await toxiproxy?.then(
    (running) => running.stop(),
    () => {},
  )
  process.exit(exitCode)
}

/** Starts toxiproxy-server, in place of the one that runs. The front ends if that process ends by itself. */
async function startToxiproxy({ binary, apiPort, logFile }: FrontConfig['toxiproxy']): Promise<void> {
  if (stopping) return
  const starting = Promise.resolve(toxiproxy)
    .then((previous) => previous?.stop())
    .then(() => ToxiproxyProcess.start(binary, apiPort, logFile))
  toxiproxy = starting
  const running = await starting
  report({ ready: true, pid: process.pid, toxiproxyPid: running.pid })
  void running.exited.then(() => (toxiproxy === starting ? stop(1) : undefined))
}

process.on('SIGINT', () => {})
process.on('SIGTERM', () => void stop(0))
// When the supervisor is gone, writes to stdout fail; that must not keep this process alive.
process.stdout.on('error', () => void stop(0))
process.stdin.on('end', () => void stop(0)).on('error', () => void stop(0))
process.stdin.resume()

try {
  const config = frontConfigSchema.parse(JSON.parse(readFileSync(process.argv[2] ?? '', 'utf8')))
  await listenAll(config)
  await startToxiproxy(config.toxiproxy)
  for await (const _ of createInterface({ input: process.stdin })) {
    process.stderr.write(`${new Date().toISOString()} toxiproxy-server does not answer, and is restarted\n`)
    await startToxiproxy(config.toxiproxy)
  }
} catch (error) {
  const message = messageOf(error)
  const [code, details] = isMeridianError(error) ? [error.code, error.details] : ['INTERNAL', {}]
  report({ ready: false, code, message, details: { ...details } })
  await stop(1)
}
