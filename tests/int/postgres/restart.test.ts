import { PostgresAgent } from '@meridian/postgres'
import { startTcpCutter } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { unnoticed } from '../../support/postgres-leases.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const INSERT = 'insert into accounts (tenant, note) values (1, $1)'

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let world: Awaited<ReturnType<typeof startReading>>
beforeAll(async () => void (world = await startReading(stack, servers)))
afterAll(() => stack.disposeAsync())

async function leaseEnd(): Promise<number> {
  const [row] = await world.regions.us.sql('select min(meridian.lease_end(lease)) as ms from meridian.shard')
  return Number(row?.['ms'])
}

/** Until an agent has extended the lease of the fence. */
async function renewed(): Promise<void> {
  const before = await leaseEnd()
  await world.regions.until('the lease is renewed', async () => (await leaseEnd()) > before + 500)
}

const serves = (agent: PostgresAgent): Promise<unknown> =>
  world.regions.until('it serves', () => agent.status().positions.some(({ role }) => role === 'serving'))

it('fails no write while an agent restarts, also without the store of its region', () =>
  unnoticed(world, async () => {
    const { regions } = world
    const { us } = regions
    await us.stopAgent()
    await us.startAgent()
    await serves(us.agent)

    regions.cutStore('us', true)
    await us.stopAgent()
    await us.startAgent()
    await renewed()
    expect(us.agent.status().notes).toContain('the agent has not received its node epoch from the region yet')
    regions.cutStore('us', false)
    await serves(us.agent)
    expect(us.count('close-fence')).toBe(0)
  }))

it('lets a waiting agent take over from one that goes silent, and from one that stops', () =>
  unnoticed(world, async () => {
    const { regions } = world
    const { us } = regions
    const waits = (agent: PostgresAgent) => regions.until('it waits', () => agent.isWaiting)
    await using way = await startTcpCutter(us.config.clientAddress)
    const hosts = [{ host: '127.0.0.1', port: Number(way.address.split(':')[1]) }]
    await using second = await PostgresAgent.start({
      ...us.config,
      listen: '127.0.0.1:0',
      database: { ...us.address, hosts },
    })
    await waits(second)
    await us.stopAgent()
    await serves(second)
    expect(await regions.command('node list --json', [0, 6])).toContain(second.address)

    // The silent host has a server too.
    await using lost = await startTcpCutter(regions.serverOf('us'))
    lost.dropResponses(true)
    const regionServers = [lost.address, regions.serverOf('us')]
    await using third = await PostgresAgent.start({ ...us.config, regionServers })
    await waits(third)
    await renewed()
    way.dropResponses(true)
    await serves(third)
  }))

it('takes the lease from a database once another has registered in its place', async () => {
  const { regions } = world
  const { us } = regions
  // So a deposed primary looks: its fence is open, and it lacks the last registration.
  regions.cutStore('us', true)
  await us.stopAgent()
  await us.sql(`update meridian.agent set node_epoch = node_epoch - 1, attempt = ''`)
  const [before, from] = [await leaseEnd(), regions.log.length]
  await us.startAgent()
  const refusals = () => regions.log.slice(from).filter((line) => /not confirmed.*has registered again/.test(line))
  await regions.until('it is refused twice', () => refusals().length >= 2)
  expect(await leaseEnd()).toBeLessThanOrEqual(before)

  regions.cutStore('us', false)
  await regions.noted(us, /refuses this database as an old copy/)
  await regions.until('the lease ends', async () => (await leaseEnd()) !== before)
  await expect(us.sql(INSERT, ['late'])).rejects.toThrow('NO_REGION_LEASE')
})
