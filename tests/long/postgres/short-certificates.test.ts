import { join } from 'node:path'
import { loadTopology } from '@meridian/deploy'
import { keepCertificates, renewMachine } from '@meridian/deploy/certs'
import { certificatesIn, startWorld } from '@meridian/lab'
import { expect, it } from 'vitest'
import { leaveNote } from '../../../packages/deploy/src/certs/keeper/keeper-note.ts'
import { deriveTopology } from '../../../packages/lab/src/world/derive-topology.ts'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import { MAIN } from '../../support/program.ts'
import { SteadyInserts } from '../../support/steady-inserts.ts'

const LIFE_MS = 60_000

it('certificates of one minute renew and expire under a writer, and `status` shows a keeper that has ended', async () => {
  let topology
  await using cluster = await startPostgresCluster({
    main: MAIN,
    worldDefaults,
    async startWorld(options) {
      const certificates = certificatesIn(join(options.dataDir, 'certs'))
      const derived = deriveTopology(await loadTopology(options.topologyFile), { ...options, certificates })
      topology = { ...derived, certificateLifeMs: LIFE_MS }
      return startWorld(options)
    },
  })
  const { world, sites, until, command } = cluster
  await using keepers = new AsyncDisposableStack()
  const told: string[] = []
  for (const site of sites) {
    const [state, machine] = [world.dataDir, { region: site.id }]
    await renewMachine(state, topology, machine)
    const tell = (text: string) => told.push(text)
    keepers.use(await keepCertificates({ state, machine, topology: () => Promise.resolve(topology), tell }))
    // Their connections have the certificates of the lab, which last a year.
    for (const kind of ['server', 'agent', 'proxy'] as const) await world.restart(site.processes[kind])
  }
  const [owner] = await cluster.settled()
  const insert = 'insert into ledger (tenant, id) values (1, $1)'
  await until('a write', async () => {
    const client = await owner.connectApp(1)
    return client.query(insert, [String(Math.random())]).finally(() => client.end())
  })
  const expiry = async (): Promise<string> => {
    const lines = owner.log('agent').split('\n')
    return /"until":"([^"]+)"/.exec(lines.findLast((line) => line.includes('certificate renewed')) ?? '')?.[1] ?? ''
  }
  {
    await using writer = new SteadyInserts('row', () => owner.connectApp(1), insert)
    for (const _ of [1, 2]) {
      const endMs = Date.parse(await until('a renewal', async () => (await expiry()) || undefined))
      await until('the end of that certificate', () => Date.now() > endMs + 15_000)
    }
    expect(writer.failures).toEqual([])
    expect(writer.acknowledged.length).toBeGreaterThan(100)
  }
  expect(told).toEqual([])
  expect(await command('status')).not.toContain('certificates')

  await keepers.disposeAsync()
  await leaveNote(join(world.dataDir, 'certs/issued', `${owner.id}-s1`), { untilMs: Date.now(), problems: [] })
  await until('the warning', async () => /keeper\s+of\s+this\s+machine\s+is\s+silent/.test(await command('status')))
}, 900_000)
