import { readFileSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MeridianClient } from '@meridian/client'
import { DataNode } from '@meridian/data-node'
import { DEFAULT_TIMING, Supervisor } from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import {
  Authority,
  AUTHORITY_ROLE,
  bootstrapGlobal,
  decodeRegionLease,
  GLOBAL_MIRROR_PREFIXES,
  GlobalView,
  OwnershipService,
  RegionAgent,
  registerRegion,
  TAKEOVER_TIMING,
} from '@meridian/global'
import type { RegionLeaseRecord } from '@meridian/global'
import { HybridClock, systemPhysicalClock } from '@meridian/hlc'
import { LoopScope, silentLogger, systemClock } from '@meridian/loop'
import { JobServiceDefinition, ProcessServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { coordinate } from '@meridian/store'
import type { Store } from '@meridian/store'
import { openEtcdStore } from '@meridian/store/etcd'
import { Mirror } from '@meridian/store/mirror'
import { freePorts, startEtcd, startNats, tempDir, waitFor } from '@meridian/testkit'
import { keyOfText, keyspaceName, nodeId, operationId, regionId, regionLeaseKey, zoneId } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { expect, it } from 'vitest'
import { SteadyWriter } from '../../support/steady-writer.ts'
import { MAIN } from '../../support/program.ts'

const EAST = regionId('us-east')
const OTHERS = ['eu-west', 'ap-southeast'].map(regionId)
const K = keyspaceName('k')
const ZONES = ['a', 'b', 'c']
const PATIENCE = { timeoutMs: 60_000 }

/**
 * Starts two regions that renew their leases, and a failover controller. It takes over the ranges of the third region
 * after 9.4 s of silence.
 */
async function startOthers(stack: AsyncDisposableStack, store: Store): Promise<void> {
  const scope = stack.use(new LoopScope(silentLogger))
  const { signal } = scope
  const around = { clock: systemClock, log: silentLogger, random: Math.random }
  await bootstrapGlobal(store, signal)
  const mirror = stack.use(await Mirror.open(store, { prefixes: GLOBAL_MIRROR_PREFIXES, ...around }, signal))
  const view = stack.use(new GlobalView(mirror))
  const guard = { jumps: 0, cleared: () => true }
  const { regionLeaseMs: leaseMs, regionRenewMs: renewEveryMs } = DEFAULT_TIMING
  for (const region of OTHERS) {
    await registerRegion(store, { region, displayName: region, servers: [] }, signal)
    const agent = new RegionAgent({ region, store, view, leaseMs, renewEveryMs, guard, ...around })
    scope.start(region, (ended) => agent.run(ended))
  }
  const hlc = await HybridClock.open({ origin: 'other', physical: systemPhysicalClock, signal })
  const authority = new Authority({
    region: regionId('eu-west'),
    store,
    view,
    ownership: new OwnershipService({ store, view, hlc, ...around }),
    address: 'other:1',
    timing: TAKEOVER_TIMING,
    standbyFacts: () => ({ hasPage: true }),
    wallMs: () => Date.now(),
    ...around,
  })
  scope.start('lease watch', (ended) => authority.watch(ended))
  const candidate = { role: AUTHORITY_ROLE, value: 'other:1', ttlMs: DEFAULT_TIMING.electionTtlMs, signal, ...around }
  scope.start('authority', () => coordinate(store, candidate, [(...leading) => authority.lead(...leading)]))
  await waitFor('an authority', () => authority.isElected, PATIENCE)
}

/**
 * The region's only server runs as a process of its own, under the supervisor of `region up`. The nodes run in this
 * process.
 */
it('a restart of the only server of a region during writes keeps the term, because the server renews the lease first', async () => {
  await using stack = new AsyncDisposableStack()
  const dir = stack.use(await tempDir('restart'))
  const [globalEtcd, regionEtcd, nats] = await Promise.all([startEtcd(), startEtcd(), startNats()])
  for (const each of [globalEtcd, regionEtcd, nats]) stack.use(each)
  const around = { clock: systemClock, log: silentLogger }
  const store = stack.use(await openEtcdStore({ endpoints: globalEtcd.endpoints, ...around }))
  await startOthers(stack, store)
  const [listen = '', ...nodePorts] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
  const place = { id: 's1', listen, advertise: listen }
  const configFile = join(dir.path, 'meridian.yaml')
  const config = {
    shared: {
      timing: {},
      moratorium: false,
      leader: {},
      regions: [{ id: EAST, displayName: 'US East', servers: [listen] }],
    },
    local: {
      region: EAST,
      displayName: 'US East',
      zones: ZONES,
      global: { endpoints: globalEtcd.endpoints },
      regional: { endpoints: regionEtcd.endpoints },
      nats: { servers: [nats.url] },
      hosts: {},
      servers: [place],
      nodes: [],
    },
  }
  await writeFile(configFile, JSON.stringify(config, undefined, 2))
  await mkdir(join(dir.path, 's1'))
  const logFile = join(dir.path, 's1.log')
  const starts = () => readFileSync(logFile, 'utf8').split('"msg":"serving"').length - 1
  const supervisor = stack.use(new Supervisor())
  const args = [MAIN, 'server', '--config', configFile, '--id', 's1', '--data', join(dir.path, 's1')]
  const env = Object.fromEntries(Object.entries(process.env).flatMap(([k, v]) => (v === undefined ? [] : [[k, v]])))
  const ready = async () => starts() > 0
  await supervisor.start([{ name: 's1', command: process.execPath, args, env, cwd: dir.path, logFile, ready }])

  // The nodes cannot end. They note that they were asked to, and are back when the test says so.
  const nodeRuns = { startedWallMs: 1n, askedToEnd: [] as string[] }
  for (const [at, zone] of ZONES.entries()) {
    const id = `n${at + 1}`
    const ownProcess = implement(ProcessServiceDefinition, {
      getProcess: async () => ({ id, startedWallMs: nodeRuns.startedWallMs }),
      endProcess: async () => ({ asked: nodeRuns.askedToEnd.push(id) }),
    })
    const node = await DataNode.start({
      nodeId: nodeId(id),
      region: EAST,
      zone: zoneId(zone),
      listen: nodePorts[at] ?? '',
      capacity: 1,
      dataDir: join(dir.path, id),
      regionServers: [listen],
      services: [ownProcess],
      ...around,
    })
    stack.use(node)
  }
  const bus = stack.use(await openNatsBus({ servers: [nats.url], name: 'test', log: silentLogger }))
  const client = stack.use(new MeridianClient({ servers: [listen], bus }))
  await waitFor('three nodes', async () => (await client.control.status()).nodes.length === 3, PATIENCE)
  await client.control.createKeyspace(operationId('create'), K, EAST, OTHERS)
  await client.operations.setPolicy(operationId('policy'), { keyspace: K }, { maxLagMs: 'any' })
  await client.control.open(operationId('open'), K, [{ start: keyOfText(''), shardBounds: [] }])
  const writer = stack.use(new SteadyWriter({ client, keyspace: K, key: keyOfText('a'), timeoutMs: 5000 }))
  const acknowledged = () => writer.written.filter(({ code }) => code === 'ok').length

  const leases: RegionLeaseRecord[] = []
  stack.use(new LoopScope(silentLogger)).start('leases', async (signal) => {
    const fromRevision = ((await store.status()).revision + 1n) as Revision
    for await (const event of store.watch({ fromRevision, prefixes: [regionLeaseKey(EAST)], signal })) {
      if (event.kind !== 'changes') continue
      for (const { value } of event.changes) if (value !== undefined) leases.push(decodeRegionLease(value))
    }
  })
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await waitFor('a renewal', () => leases.at(-1)?.starting === undefined && leases.length > 0, PATIENCE)
    const [before, served] = [leases.length, starts()]
    process.kill(supervisor.list()[0]?.pid ?? 0, signal)
    await waitFor(`a server after ${signal}`, () => starts() > served, PATIENCE)
    const written = acknowledged()
    await waitFor(
      'writes, and renewals of a server that serves',
      () => {
        return acknowledged() > written && leases.length > before && leases.at(-1)?.starting === undefined
      },
      PATIENCE,
    )
    expect(
      leases.slice(before).filter(({ starting }) => starting),
      signal,
    ).not.toEqual([])
  }

  const jobs = client.calls.of(JobServiceDefinition)
  const restart = (operation: string, before: number) =>
    jobs.restartRegion({
      operation,
      region: EAST,
      before: new Date(before).toISOString(),
      validateOnly: false,
      reason: '',
      requester: '',
    })
  await waitFor('a job', () => restart('aborted', 2), PATIENCE)
  await waitFor('the first node to be asked', () => nodeRuns.askedToEnd.length > 0, PATIENCE)
  const end = { operation: 'aborted', address: nodePorts[1] ?? '', startedWallMs: 1n }
  await expect(jobs.endForRestart({ ...end, address: nats.url })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(await client.operations.abort(operationId('aborted'), 'enough')).toMatchObject({ phase: 'aborted' })
  await expect(jobs.endForRestart(end)).rejects.toMatchObject({ code: 'FORBIDDEN' })

  // The only server that can run the job restarts itself, once, although the time is in the future.
  nodeRuns.startedWallMs = BigInt(Date.now() + 3_600_000)
  const served = starts()
  expect(await restart('own', Date.now() + 60_000)).toMatchObject({ processes: ['s1'], warnings: { length: 1 } })
  const seen = () => client.operations.get(operationId('own')).catch(() => undefined)
  await waitFor('the end of the job', async () => (await seen())?.ended, PATIENCE)
  expect(await seen()).toMatchObject({ phase: 'done' })
  expect({ starts: starts(), asked: nodeRuns.askedToEnd }).toEqual({ starts: served + 1, asked: ['n1'] })

  expect(new Set(leases.map(({ term, status }) => `${term} ${status}`))).toEqual(new Set(['1 live']))
  const lost = writer.written.filter(({ code }) => code !== 'ok').map(({ code }) => code)
  process.stdout.write(`${acknowledged()} writes acknowledged, others: ${lost.join(' ') || 'none'}\n`)

  // If the server stays dead, the region is taken over. So the failover controller was watching for silence all the
  // time.
  await supervisor.kill('s1')
  await waitFor('the authority to act', () => leases.at(-1)?.status === 'silent', PATIENCE)
})
