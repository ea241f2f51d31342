import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { connect as secure } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { openNatsBus } from '@meridian/feed/nats'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { findBinary, freeBasePort, startTcpCutter, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { initCerts, issueCerts, issueClient } from './certs/index.ts'
import { loadRegionFolder } from './region-folder.ts'
import { logFolder, regionProcesses } from './region-processes.ts'
import { render } from './render.ts'
import { portsOf } from './render/layout.ts'
import { NOWHERE } from './render/nats-conf.ts'
import { writeRendered } from './rendered-folder.ts'
import { Supervisor } from './supervisor.ts'
import { firstRegions, regionOf } from './topology-checks.ts'
import { loadTopology } from './topology-file.ts'
import { privateFolder } from './world-lock.ts'

const COMMITTED = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
/**
 * Gateways try again about once a second. After this many refusals, a gateway would have tried any address from gossip.
 */
const REFUSALS = 4
const SETTLE_MS = 500
const VARZ = z.object({
  gateway: z.object({ gateways: z.array(z.object({ name: z.string(), urls: z.array(z.string()) })) }),
})

it('the gateways connect all regions, and a gateway whose link is cut uses no other way', async () => {
  await using folder = await tempDir('meridian-mesh-')
  const committed = firstRegions(await loadTopology(COMMITTED), 3)
  const world = {
    ...committed,
    tls: undefined,
    basePort: await freeBasePort(),
    // Names that no resolver knows, as in the lab.
    regions: committed.regions.map((region) => ({ ...region, address: `${region.id}.wan.test` })),
  }
  const gateway = (id: string) => `127.0.0.1:${portsOf(world, regionOf(world, id)).natsGateway}`
  await using cutter = await startTcpCutter(gateway('eu-west'))
  const gatewayUrl = (source: string, target: string) =>
    `nats://${source === 'us-east' && target === 'eu-west' ? cutter.address : gateway(target)}`
  await writeRendered(folder.path, render(world, { gatewayUrl }))

  await using supervisor = new Supervisor()
  for (const { id } of world.regions) {
    const dataDir = join(folder.path, '.data', id)
    await privateFolder(dataDir)
    await privateFolder(logFolder(dataDir))
    const binaries = { etcd: 'none', natsServer: findBinary('nats-server'), node: 'none', main: 'none' }
    const specs = regionProcesses({ folder: await loadRegionFolder(join(folder.path, id)), dataDir, binaries })
    await supervisor.start(specs.filter((spec) => spec.name === `${id}-nats`))
  }

  const outbound = async (id: string): Promise<string[]> => {
    const answer = await fetch(`http://127.0.0.1:${portsOf(world, regionOf(world, id)).natsMonitor}/gatewayz`)
    const { outbound_gateways: gateways }: { outbound_gateways?: object } = JSON.parse(await answer.text())
    return Object.keys(gateways ?? {}).sort()
  }
  /** The addresses at which `source` may connect to `target`. Waits first, so that gossip on the way can arrive. */
  const ways = async (source: string, target: string): Promise<string[]> => {
    await delay(SETTLE_MS)
    const answer = await fetch(`http://127.0.0.1:${portsOf(world, regionOf(world, source)).natsMonitor}/varz`)
    const { gateway: own } = VARZ.parse(await answer.json())
    return own.gateways.find(({ name }) => name === target)?.urls ?? []
  }
  const others = (id: string) =>
    world.regions
      .map((region) => region.id)
      .filter((other) => other !== id)
      .sort()
  const joined = async () => {
    for (const { id } of world.regions) {
      await waitFor(`the gateways of ${id}`, async () => (await outbound(id)).join() === others(id).join(), {
        timeoutMs: 60_000,
      })
    }
  }
  await joined()
  // A server also gossips the addresses of third servers from its own configuration. The receiver drops them when the
  // third server sends its first message, but keeps them if they arrive after it. That is a matter of milliseconds
  // inside NATS. So restart a server that has kept one.
  for (let starts = 1; !(await ways('us-east', 'eu-west')).every((way) => [cutter.address, NOWHERE].includes(way));) {
    starts += 1
    if (starts > 10) throw new Error(`us-east knows ${(await ways('us-east', 'eu-west')).join()} in every life`)
    await supervisor.restart('us-east-nats')
    await joined()
  }

  let refusals = 0
  cutter.onBytes('downstream', () => {
    refusals += 1
    return 'cut'
  })
  cutter.cutAll()
  const logOf = (id: string) => readFileSync(join(logFolder(join(folder.path, '.data', id)), `${id}-nats.log`), 'utf8')
  await waitFor('refusals', () => refusals >= REFUSALS, {
    timeoutMs: 60_000,
    diagnose: () => `${refusals} refusals, ${cutter.connections} connections; ${logOf('us-east').slice(-4000)}`,
  })
  expect(await outbound('us-east')).toEqual(['ap-southeast'])
  expect(await outbound('eu-west')).toEqual(['ap-southeast', 'us-east'])

  cutter.onBytes('downstream', undefined)
  await waitFor('the gateway to be back', async () => (await outbound('us-east')).includes('eu-west'), {
    timeoutMs: 60_000,
  })
})

/** What nats-server answers to commands of its protocol from the holder of a certificate, until it has refused or done them all. */
async function answersTo(port: number, folder: string, commands: string): Promise<string> {
  const file = (name: string): Buffer => readFileSync(join(folder, name))
  const socket = connect(port, '127.0.0.1')
  // Clients are greeted in plain text, and start TLS after that.
  if (!commands.includes('gateway')) await once(socket, 'data')
  const tls = secure({
    ca: file('ca.crt'),
    cert: file('tls.crt'),
    key: file('tls.key'),
    servername: 'localhost',
    socket,
  })
  tls.write(`${commands}PING\r\n`)
  let heard = ''
  for await (const bytes of tls) {
    heard += String(bytes)
    if (/PONG|Authorization/.test(heard)) break
  }
  return heard
}

it('only region servers publish the feed, each for its region; clients only follow it, and nodes are not let in', async () => {
  await using folder = await tempDir('meridian-nats-users-')
  const committed = firstRegions(await loadTopology(COMMITTED), 3)
  const certificates = join(folder.path, 'issued/us-east')
  const world = { ...committed, basePort: await freeBasePort(), tls: join(certificates, '{process}') }
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(folder.path, world, life.nowMs)
  await issueCerts(folder.path, world, 'us-east', life)
  const router = await issueClient(folder.path, world, { region: 'us-east', name: 'router', feed: true }, life)
  await writeRendered(join(folder.path, 'regions'), render(world))
  const dataDir = join(folder.path, '.data')
  await privateFolder(dataDir)
  await privateFolder(logFolder(dataDir))
  const binaries = { etcd: 'none', natsServer: findBinary('nats-server'), node: 'none', main: 'none' }
  const region = await loadRegionFolder(join(folder.path, 'regions/us-east'))
  await using supervisor = new Supervisor()
  await supervisor.start(
    regionProcesses({ folder: region, dataDir, binaries }).filter((spec) => spec.name === 'us-east-nats'),
  )

  const ports = portsOf(world, regionOf(world, 'us-east'))
  const asClient = (certificate: string, command: string): Promise<string> =>
    answersTo(ports.natsClient, certificate, `CONNECT {"verbose":false}\r\n${command}\r\n`)
  const of = (process: string): string => join(certificates, process)
  const forged = 'PUB meridian.feed.g 1\r\nx'
  expect(await asClient(of('us-east-s1'), forged)).toBe('PONG\r\n')
  expect(await asClient(router.folder, forged)).toContain('Permissions Violation for Publish to "meridian.feed.g"')
  expect(await asClient(router.folder, 'SUB meridian.feed.> 1')).toBe('PONG\r\n')
  expect(await asClient(router.folder, 'SUB > 1')).toContain('Permissions Violation for Subscription')
  expect(await asClient(of('us-east-n1'), forged)).toContain('Authorization Violation')
  // Another NATS server may publish everything. So nobody else may pass for one.
  const asGateway = 'CONNECT {"verbose":false,"gateway":"eu-west"}\r\n'
  expect(await answersTo(ports.natsGateway, router.folder, asGateway)).toContain('Authorization Violation')
  expect(await answersTo(ports.natsGateway, of('us-east-nats'), asGateway)).toContain('PONG')

  // NATS lets a region server publish for all regions. Whoever follows believes it only what it has signed for its own.
  await using opened = new AsyncDisposableStack()
  let refused = 0
  const open = async (certificate: string) => {
    const tls = opened.use(await TlsIdentity.open(certificate, silentLogger))
    const servers = [`nats://127.0.0.1:${ports.natsClient}`]
    const onRefused = () => void (refused += 1)
    return opened.use(await openNatsBus({ servers, name: 'test', log: silentLogger, tls, onRefused }))
  }
  const [server, follower] = [await open(of('us-east-s1')), await open(router.folder)]
  const heard: string[] = []
  for (const stream of ['e.eu-west', 'e.us-east'])
    opened.use(
      await follower.subscribe(`meridian.feed.${stream}`, (payload) => heard.push(Buffer.from(payload).toString())),
    )
  expect(await asClient(of('us-east-s1'), 'PUB meridian.feed.e.us-east 8\r\nunsigned')).toBe('PONG\r\n')
  server.publish('meridian.feed.e.eu-west', Buffer.from('forged'))
  server.publish('meridian.feed.e.us-east', Buffer.from('true'))
  await waitFor('the true message', () => heard.includes('true'))
  expect([heard, refused]).toEqual([['true'], 2])
})
