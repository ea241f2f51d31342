import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { openNatsBus } from '@meridian/feed/nats'
import { readPems, silentLogger, TlsIdentity } from '@meridian/loop'
import { findBinary, freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { certificateFindings } from '../machine/certificates.ts'
import { NatsRenewal } from '../nats-reload.ts'
import { etcdHealthy } from '../probes.ts'
import { loadRegionFolder, tlsProcesses } from '../region-folder.ts'
import { logFolder, regionProcesses } from '../region-processes.ts'
import { render } from '../render.ts'
import { writeRendered } from '../rendered-folder.ts'
import { Supervisor } from '../supervisor.ts'
import { firstRegions } from '../topology-checks.ts'
import { loadTopology } from '../topology-file.ts'
import { privateFolder } from '../world-lock.ts'
import { askCalledListeners } from './called-listeners.ts'
import { ownMembers, restartMember, rootsState, unhealthyMembers } from './etcd-roots.ts'
import { addRoot, initCerts, issueCerts, listenersStatus, retireRoot, rotateCerts, switchRoot } from './index.ts'

const COMMITTED = fileURLToPath(new URL('../../../../regions/topology.yaml', import.meta.url))
const [ETCD, NATS] = ['us-east-etcd-1', 'us-east-nats']
const PATIENT = { timeoutMs: 60_000, everyMs: 200 }

it('etcd and NATS follow a renewal after a region was added, and a rotation of the root', async () => {
  await using temporary = await tempDir('meridian-listeners-')
  const dir = temporary.path
  const source = await loadTopology(COMMITTED)
  const regional = { ...source.etcd.regional, heartbeatMs: 50, electionMs: 500 }
  const larger = {
    ...source,
    basePort: await freeBasePort(),
    tls: join(dir, 'issued/us-east/{process}'),
    etcd: { ...source.etcd, regional },
  }
  const topology = firstRegions(larger, 3)
  await initCerts(dir, topology, Date.now())
  await issueCerts(dir, topology, 'us-east', { nowMs: Date.now(), lifeMs: 3_600_000 })
  await writeRendered(join(dir, 'regions'), render(topology))
  const folder = await loadRegionFolder(join(dir, 'regions/us-east'))
  const { nats: place, config } = folder.data ?? {}
  if (place === undefined || config === undefined) throw new Error('assertion: the region has NATS')
  const dataDir = join(dir, 'data')
  await privateFolder(dataDir)
  await privateFolder(logFolder(dataDir))
  const binaries = { etcd: findBinary('etcd'), natsServer: findBinary('nats-server'), node: 'none', main: 'none' }
  const isUsed = ({ name }: { name: string }): boolean => [ETCD, NATS].includes(name)
  const processes = tlsProcesses(folder).filter(isUsed)
  const server = join(dir, 'issued/us-east/us-east-s1')

  await using supervisor = new Supervisor()
  const told: string[] = []
  let restarts = 0
  const renewal = await NatsRenewal.open({
    folder: join(dir, 'issued/us-east', NATS),
    place,
    program: binaries.natsServer,
    reload: () => void supervisor.kill(NATS, 'SIGHUP'),
    restart: () => {
      restarts += 1
      void supervisor.kill(NATS, 'SIGTERM')
    },
    tell: (text) => told.push(text),
  })
  await supervisor.start(regionProcesses({ folder, dataDir, binaries }).filter(isUsed))
  const until = async (...wanted: readonly string[]): Promise<void> => {
    let found: readonly string[] = []
    const isSo = async (): Promise<boolean> => {
      found = (await listenersStatus(processes, Date.now())).flatMap(({ process, port, validity, problem }) =>
        validity === 'valid' ? [] : [`${process}, ${port}: ${problem ?? validity}`],
      )
      return found.length === wanted.length && wanted.every((text, at) => found[at]?.startsWith(text))
    }
    await waitFor(`only these problems: ${wanted.join()}`, isSo, {
      ...PATIENT,
      diagnose: () => [...found, ...told].join('\n'),
    })
  }
  const serves = async (): Promise<void> => {
    await waitFor('etcd to serve', () => etcdHealthy(folder.members[0]?.clientUrl ?? '', server), PATIENT)
    using tls = await TlsIdentity.open(server, silentLogger)
    await using bus = await openNatsBus({ servers: config.nats.servers, name: 'test', log: silentLogger, tls })
    let isHeard = false
    await using _ = await bus.subscribe('meridian.feed.e.us-east', () => void (isHeard = true))
    const isCarried = (): boolean => {
      bus.publish('meridian.feed.e.us-east', Buffer.from('x'))
      return isHeard
    }
    await waitFor('NATS to carry a message', isCarried, PATIENT)
  }
  await until()

  // The files are valid, but NATS has not read them.
  await rotateCerts(dir, Date.now(), true)
  const oldAtNats = ['clients', 'gateway'].map((port) => `${NATS}, ${port}: presents another certificate`)
  await until(...oldAtNats)
  expect(await certificateFindings(processes, Date.now())).toMatchObject([{ verdict: 'ok' }, { verdict: 'warning' }])
  using _ = renewal.watch(100)
  await until()
  expect(restarts).toBe(0)

  // With a configuration that it cannot read, it keeps running.
  const conf = await readFile(place.confPath, 'utf8')
  await writeFile(place.confPath, conf.replace('max_payload', 'max_payloads'))
  await rotateCerts(dir, Date.now(), true)
  await waitFor('the reason', () => told.some((text) => text.includes('max_payloads')), PATIENT)
  await until(...oldAtNats)
  expect(restarts).toBe(0)

  // With the gateways of more regions, it refuses to reload.
  await writeFile(place.confPath, render(larger).get('us-east/nats.conf') ?? '')
  await until()
  expect(restarts).toBe(1)

  const oldAtEtcd = ['clients', 'peers'].map((port) => `${ETCD}, ${port}: accepts other roots`)
  await addRoot(dir, Date.now())
  await until(...oldAtEtcd)
  const alone = { ...config, global: { endpoints: [] }, servers: [], nodes: [] }
  expect(await askCalledListeners(alone, { pems: await readPems(server) })).toMatchObject([
    { kind: 'etcd', hasSameRoots: false, leftRatio: expect.closeTo(0.9, 0) },
    { kind: 'nats', hasSameRoots: true },
  ])
  const [member, voter] = ownMembers(topology, 'us-east')
  expect([await rootsState(member), await rootsState(voter)]).toEqual(['outdated', 'not running'])
  await serves()
  expect(await unhealthyMembers(member)).toEqual([])
  await restartMember(member, new AbortController().signal)
  await until()
  await switchRoot(dir, Date.now())
  await until()
  await serves()
  expect(restarts).toBe(1)
  // Only a restart ends the connections that the old root has admitted.
  await retireRoot(dir)
  await waitFor('a restart of NATS', () => restarts === 2, PATIENT)
  await until(...oldAtEtcd)
  await supervisor.restart(ETCD)
  await until()
  await serves()
  expect(restarts).toBe(2)
})
