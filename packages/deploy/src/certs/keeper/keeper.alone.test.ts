import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { cp, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { waitFor } from '@meridian/testkit'
import { certificatesIn, isTrusted } from '@meridian/topology'
import { afterEach, expect, inject, it, vi } from 'vitest'
import { KeptCluster, LIFE_MS } from '../../../test/kept-cluster.ts'
import type { TestMachine } from '../../../test/kept-cluster.ts'
import { splitHostPort } from '../../host.ts'
import type { TopologyRegion } from '../../topology.ts'
import { parseTopology } from '../../topology-file.ts'
import { authoritiesIn, DAY_MS, initCerts } from '../authorities.ts'
import { issueCerts } from '../certs-folder.ts'
import { machineCredential } from '../issuer.ts'
import { addRoot, retireRoot, switchRoot } from '../root-rotation.ts'
import { addressOf, placeOf } from './entitlements.ts'
import { EXCHANGE_LIMITS, openPort } from './exchange.ts'
import { refoundCluster, revokeMachine } from './first-machine.ts'
import { keeperProblem } from './keeper-note.ts'
import { askMachine } from './others.ts'
import { renewMachine } from './renewal.ts'
import { Reports } from './reports.ts'
import { untilRevoked } from './revocation.ts'
import { machineKey, nameOf, readRoots, readRoster } from './roster.ts'
import { pemsSchema, Requests } from './signing.ts'

const PROCESSES = {
  first: 'us-east-h1-s1',
  host: 'us-east-h2-n1',
  europe: 'eu-west-h1-s1',
  witness: 'us-west-etcd-global',
}

const slow = it.runIf(inject('isLong'))

afterEach(() => void vi.useRealTimers())

const pass = (ms: number): void => void vi.setSystemTime(Date.now() + ms)

const renewed = (machine: TestMachine, process: string, lifeMs = LIFE_MS) =>
  waitFor(`a new certificate of ${process}`, async () => {
    const facts = await machine.facts(process)
    return Math.abs(facts.untilMs - Date.now() - lifeMs) < 1000 && facts.validity === 'valid' && facts
  })

const problemOf = (machine: TestMachine, process: string): Promise<string | undefined> =>
  keeperProblem(machine.folder(process), Date.now())

const shows = (machine: TestMachine, process: string, text: string) =>
  waitFor(`the problem "${text}"`, async () => (await problemOf(machine, process))?.includes(text) === true)

/** As a machine that asks for something else than its keeper would. */
async function asks(from: TestMachine, to: string, wants: 'certificates' | 'authorities', name: string) {
  const signer = (await readRoster(from.dir))?.machines.find((each) => each.name === to)
  if (signer === undefined) throw new Error(`${to} has not enrolled`)
  const { state, dir, topology, id } = from
  const keeping = { state, dir, topology, name: nameOf(id), signal: undefined }
  return askMachine(keeping, signer, { wants, requests: (await Requests.for([name])).pems }, pemsSchema)
}

/** The steps refuse until the last one has reached every machine. */
async function finishRotation({ dir }: TestMachine): Promise<void> {
  await waitFor('the switch', () => switchRoot(dir, Date.now()))
  await waitFor('the end of the old root', () => retireRoot(dir))
}

async function expectOnlyNewRoot(machines: [TestMachine, string][], stolen: Buffer): Promise<void> {
  const [own, ...between] = certificatesIn(stolen.toString())
  const roots = new Set<string>()
  for (const [machine, process] of machines) {
    const { ca, validity } = await waitFor(`one root for ${process}`, async () => {
      const facts = await machine.facts(process)
      return certificatesIn(facts.ca.toString()).length === 1 && facts
    })
    expect([validity, own && isTrusted(own, between, certificatesIn(ca.toString()))]).toEqual(['valid', false])
    roots.add(ca.toString())
  }
  expect(roots.size).toBe(1)
}

it('renews at half of the life, after machines were off for longer, and without the first machine', async () => {
  pass(0)
  await using cluster = await KeptCluster.start()
  const machines = { first: cluster.first, ...(await cluster.grow()) }
  const all = Object.entries(PROCESSES).map(([key, name]) => [machines[key as keyof typeof PROCESSES], name] as const)
  const { first, host, europe, witness } = machines
  expect([host, witness].flatMap(({ dir }) => authoritiesIn(dir))).toEqual([])

  const before = await host.facts(PROCESSES.host)
  pass(0.4 * LIFE_MS)
  await host.renew()
  expect((await host.facts(PROCESSES.host)).cert).toEqual(before.cert)
  pass(0.1 * LIFE_MS)
  for (const [machine, process] of all) await renewed(machine, process)
  const commands = await Promise.all([europe, host, witness].map((each) => renewed(each, 'admin')))
  expect(commands.map(({ identity }) => identity.replace('spiffe://shop/', ''))).toEqual([
    'eu-west/client/admin',
    'us-east/client/machine.us-east-h2',
    'us-east/client/machine.us-west',
  ])
  cluster.lifeMs = 60_000
  for (const [machine, process] of all) await renewed(machine, process, 60_000)
  await waitFor('all to be well', async () => (await problemOf(first, PROCESSES.first)) === undefined)
  expect(authoritiesIn(europe.dir)).toEqual(['eu-west-global', 'eu-west-regional', 'us-west-global'])

  for (const [machine] of all) await machine.stop()
  pass(30 * DAY_MS)
  expect(await problemOf(europe, PROCESSES.europe)).toContain('the keeper of this machine is silent')
  const waiting = witness.renew()
  await waitFor('the witness to wait', () => witness.told.some((line) => line.startsWith('waiting for certificates')))
  await europe.renew()
  await renewed(europe, PROCESSES.europe, 60_000)
  await europe.start()
  await waiting
  await renewed(witness, PROCESSES.witness, 60_000)
})

it('gives a machine only its own identities, whatever it asks for or writes into the topology', async () => {
  await using cluster = await KeptCluster.start()
  const { first, whole } = cluster
  const { host, europe, witness } = await cluster.grow()
  await waitFor('eu-west to know all', async () => (await readRoster(europe.dir))?.machines.length === 4)
  for (const each of [host, witness]) await each.stop()
  const at = 'us-east/h1'
  await expect(asks(host, at, 'certificates', PROCESSES.first)).rejects.toThrow('not have a process us-east-h1-s1')
  await expect(asks(host, 'eu-west/h1', 'certificates', PROCESSES.host)).rejects.toThrow('has no CA that can sign')
  await expect(asks(host, at, 'authorities', 'us-east-regional')).rejects.toThrow('gets no CA')
  await expect(asks(europe, at, 'authorities', 'us-east-regional')).rejects.toThrow('not have a CA us-east-regional')

  const change = (index: number, to: Partial<TopologyRegion>): void => {
    cluster.topology = { ...whole, regions: whole.regions.map((each, i) => (i === index ? { ...each, ...to } : each)) }
  }
  change(2, { witness: false })
  await expect(asks(witness, at, 'authorities', 'us-west-regional')).rejects.toThrow('gets no CA')
  await expect(asks(witness, at, 'certificates', 'us-west-s1')).rejects.toThrow('has enrolled without a server')
  change(2, { address: 'Clients.etcd.us-east.region.shop' })
  await expect(asks(witness, at, 'certificates', PROCESSES.witness)).rejects.toThrow('is reserved')
  cluster.topology = whole

  expect(await revokeMachine(first.state, 'us-west')).toBe('witness')
  await waitFor('eu-west to know it', async () => (await readRoster(europe.dir))?.machines.length === 3)
  pass(2 * LIFE_MS)
  await expect(witness.renew()).rejects.toThrow(/us-east.h1 does not know the key.*eu-west.h1 does not know the key/)
  const replacement = cluster.machine('us-west')
  await replacement.redeem(await cluster.token({ kind: 'machine', region: 'us-west' }))
  await replacement.renew()
  await expect(witness.renew()).rejects.toThrow('does not know the key')
})

slow('renews the CAs after a year, and shows on the servers what keeps it from that', async () => {
  pass(0)
  await using cluster = await KeptCluster.start()
  const { first } = cluster
  const { europe } = await cluster.grow()
  const endOfCa = () => new X509Certificate(readFileSync(join(europe.dir, 'authorities/eu-west-regional.crt'))).validTo
  const before = endOfCa()
  await rename(join(first.dir, 'root.key'), join(first.state, 'offline'))
  pass(400 * DAY_MS)
  await renewed(europe, PROCESSES.europe)
  await shows(europe, PROCESSES.europe, 'root.key is missing')
  await shows(first, PROCESSES.first, 'eu-west/h1: ')
  await rename(join(first.state, 'offline'), join(first.dir, 'root.key'))
  await waitFor('all to be well', async () => (await problemOf(first, PROCESSES.first)) === undefined)
  await waitFor('a new CA', () => endOfCa() !== before)
  expect(Date.parse(endOfCa()) - Date.parse(before)).toBe(400 * DAY_MS)

  await writeFile(join(europe.folder(PROCESSES.europe), 'tls.key'), 'damaged')
  await renewed(europe, PROCESSES.europe)
  pass(7 * 365 * DAY_MS)
  await shows(first, PROCESSES.first, 'the root expires at')
})

it('the life of certificates is a key of the topology, with limits', () => {
  const withLife = (life: string) =>
    parseTopology(
      `{ tls: { life: ${life} }, regions: [{ id: a, zones: [a], address: 10.0.0.1, listen: 10.0.0.1 }] }`,
      'file',
    )
  expect(withLife('1m').certificateLifeMs).toBe(60_000)
  for (const life of ['59s', '2161h']) expect(() => withLife(life)).toThrow('tls.life: must be from 1m to 2160h')
  expect(() => withLife('7d')).toThrow('168h')
})

it('the first machine names a keeper that does not call', async () => {
  const reports = new Reports()
  expect(reports.problems(['us-west'], 60_000)).toEqual([])
  const [line] = await waitFor(
    'silence',
    () => reports.problems(['us-west'], 1).length > 0 && reports.problems(['us-west'], 1),
  )
  expect(line).toContain('the keeper of us-west has not called')
})

it('after a revocation, the keepers bring a new root to all other machines, and not to the thief', async () => {
  await using cluster = await KeptCluster.start()
  const { first } = cluster
  const { host, europe, witness } = await cluster.grow()
  await expect(addRoot(europe.dir, Date.now())).rejects.toThrow('run the command on us-east/h1')
  const left = (limitMs: number) => untilRevoked(first.state, limitMs, new AbortController().signal, () => {})
  await host.stop()
  await rename(join(first.dir, 'root.key'), join(first.state, 'offline'))
  await issueCerts(first.dir, cluster.whole, 'us-east', { nowMs: Date.now(), lifeMs: LIFE_MS })
  expect(await revokeMachine(first.state, 'eu-west/h1')).toBe('server')

  // It locks nobody else out.
  expect(await left(60_000)).toEqual({ isStopped: true, text: expect.stringContaining('would end the copies of') })
  await rm(join(first.dir, 'issued'), { recursive: true })
  await shows(first, PROCESSES.first, 'eu-west/h1 still has access: without root.key')
  expect((await readRoots(first.dir)).next).toBeUndefined()
  await rename(join(first.state, 'offline'), join(first.dir, 'root.key'))
  await waitFor('only the host', async () => (await left(0))?.text.endsWith('; waiting for us-east/h2'))
  await revokeMachine(first.state, 'eu-west/h1')
  await host.start()
  expect(await left(300_000)).toBeUndefined()
  const others: [TestMachine, string][] = [
    [first, PROCESSES.first],
    [host, PROCESSES.host],
    [witness, PROCESSES.witness],
  ]
  const { cert: stolen } = await europe.facts(PROCESSES.europe)
  await europe.stop()
  const replacement = cluster.machine('eu-west/h1')
  await replacement.redeem(await cluster.token({ kind: 'machine', ...replacement.id }))
  await replacement.renew()
  await expectOnlyNewRoot([...others, [replacement, PROCESSES.europe]], stolen)
}, 600_000)

slow('after the theft of the first machine, another takes its place with a new root', async () => {
  await using cluster = await KeptCluster.start()
  const { first: stolen } = cluster
  const { host, europe, witness } = await cluster.grow()
  await waitFor('eu-west to know all', async () => (await readRoster(europe.dir))?.machines.length === 4)
  await refoundCluster(europe.state, europe.topology, europe.id)
  await refoundCluster(europe.state, europe.topology, europe.id)
  await witness.redeem(await cluster.token({ kind: 'machine', ...witness.id }, undefined, europe))
  await expect(switchRoot(europe.dir, Date.now())).rejects.toThrow('us-east/h2')
  // Until the switch, nobody has a CA for this host.
  await host.redeem(await cluster.token({ kind: 'machine', ...host.id }, undefined, europe))
  pass(0.6 * LIFE_MS)
  await finishRotation(europe)
  const others: [TestMachine, string][] = [
    [europe, PROCESSES.europe],
    [host, PROCESSES.host],
    [witness, PROCESSES.witness],
  ]
  await expectOnlyNewRoot(others, (await stolen.facts(PROCESSES.first)).cert)
})

it('a cluster with copied certificates changes over, and keeps its root and its files until they are due', async () => {
  pass(0)
  await using cluster = await KeptCluster.start(async (old) => {
    old.topology = old.whole
    await initCerts(old.first.dir, old.whole, Date.now())
    await issueCerts(old.first.dir, old.whole, undefined, { nowMs: Date.now(), lifeMs: LIFE_MS })
  })
  const witness = cluster.machine('us-west')
  await cp(join(cluster.first.dir, 'issued/us-west'), join(witness.state, 'tls'), { recursive: true })
  const copied = await witness.facts(PROCESSES.witness)
  const byHand = join(cluster.first.dir, 'issued/eu-west/h1', PROCESSES.europe)
  expect(await keeperProblem(byHand, Date.now() + LIFE_MS)).toBeUndefined()
  const late = { nowMs: Date.now() + 710 * DAY_MS, lifeMs: LIFE_MS }
  await issueCerts(cluster.first.dir, cluster.whole, 'eu-west', late)
  expect(await keeperProblem(byHand, late.nowMs)).toContain('expires soon: its CA "CN=shop eu-west-regional"')
  await witness.redeem(await cluster.token({ kind: 'machine', ...witness.id }))
  await witness.renew()
  expect(await witness.facts(PROCESSES.witness)).toEqual(copied)
  await witness.start()
  pass(LIFE_MS / 2)
  expect(await renewed(witness, PROCESSES.witness)).toMatchObject({ ca: copied.ca, hosts: copied.hosts })

  // As a sidecar has them: the root's certificate and the CAs, and no other machine.
  const sidecar = cluster.machine('eu-west/h1')
  for (const part of ['root.crt', 'authorities']) {
    await cp(join(cluster.first.dir, part), join(sidecar.dir, part), { recursive: true })
  }
  await renewMachine(sidecar.state, sidecar.topology, sidecar.id)
  await renewed(sidecar, PROCESSES.europe)
  expect(existsSync(sidecar.folder('admin'))).toBe(false)
})

it('renews, and lets the processes start, while a question to the first machine hangs', async () => {
  pass(0)
  await using cluster = await KeptCluster.start()
  const { first, whole } = cluster
  const { europe, host, witness } = await cluster.grow()
  for (const each of [first, host, witness]) await each.stop()
  using _endless = vi.spyOn(EXCHANGE_LIMITS, 'connectionMs', 'get').mockReturnValue(DAY_MS)
  let questions = 0
  await using _ = await openPort({
    ...splitHostPort(addressOf(whole, placeOf(whole, 'us-east/h1'), 'renewal')),
    credential: await machineCredential(await machineKey(first.dir), 'keeper'),
    admit: () => new Promise(() => void (questions += 1)),
  })
  await waitFor('a question', () => questions > 0)
  for (const atStart of [true, false]) {
    pass(0.6 * LIFE_MS)
    if (atStart) await europe.renew()
    await renewed(europe, PROCESSES.europe)
  }
  expect(questions).toBe(1)
})
