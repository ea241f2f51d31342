import { expect, it } from 'vitest'
import { isKeptFromTakeover, leasesAt, unnoticed, untilLeases } from '../../support/postgres-leases.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { PostgresRegions } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)
const INSERT = 'insert into accounts (tenant) values (1)'

async function regionUs(regions: PostgresRegions): Promise<{ status: string; silentMs: string }> {
  const listed = JSON.parse(await regions.command('region list --json', [0, 6])) as {
    regions: { region: string; status: string; silentMs: string }[]
  }
  return listed.regions.find(({ region }) => region === 'us') ?? expect.unreachable()
}

it('takes nothing from a region that has stopped as planned, and moves its range right after it is back', async () => {
  await using stack = new AsyncDisposableStack()
  const world = await startReading(stack, servers, { database: 'stops' })
  const { regions } = world
  const { us, eu } = regions
  await regions.command('range policy shop/ --max-lag any')
  await unnoticed(world, async () => {
    await us.stopAgent('planned')
    await regions.stopServer('us', 'planned')
    await regions.until(
      'an ordinary lease would be over',
      async () => Number((await regionUs(regions)).silentMs) > 12_000,
    )
    expect(await regionUs(regions)).toMatchObject({ status: 'live' })
    await regions.startServer('us')
    await us.startAgent()
    await regions.settled()
  })
  await regions.command('range transfer shop/ --to eu')
  await regions.settled()
  await expect(us.sql(INSERT)).rejects.toThrow('NOT_LEADER')
  await eu.sql(INSERT)
})

it('goes on without Meridian while its range has no standby, until the database restarts', async () => {
  await using stack = new AsyncDisposableStack()
  const world = await startReading(stack, servers, { database: 'alone' })
  const { regions, connect } = world
  const { us } = regions

  await regions.command('replication set shop --standbys none')
  await untilLeases(world, 'endless')

  await unnoticed(world, async () => {
    await Promise.all([us.stopAgent(), regions.stopServer('us')])
    await regions.until('the region has lost its lease', async () => (await regionUs(regions)).status === 'silent')
    const session = stack.adopt(await connect(), (client) => client.end())
    await session.query('insert into people values (3)')
    expect((await session.query('select from people')).rowCount).toBe(3)
    expect((await session.query('select distinct tenant from accounts')).rowCount).toBe(2)
  })

  // A clean restart looks the same as a copy of the disk that is put back years later.
  await servers[0]?.stop()
  await servers[0]?.start()
  expect(await regions.until('it answers', () => leasesAt(us))).toEqual(['ended'])
  await expect(us.sql(INSERT)).rejects.toThrow('NOT_LEADER')

  await regions.startServer('us')
  await us.startAgent()
  await untilLeases(world, 'endless')
  await us.sql(INSERT)
})

it('gives no range with an endless lease to a former standby that has a complete copy', async () => {
  await using stack = new AsyncDisposableStack()
  const world = await startReading(stack, servers, { database: 'former' })
  const { regions } = world
  const { us, eu } = regions
  await regions.command('range policy shop/ --max-lag any')
  // Its database stays as a backup has it.
  await eu.stopAgent()
  await regions.command('replication set shop --standbys none')
  await untilLeases(world, 'endless')
  await us.stopAgent()
  await regions.command('replication set shop --standbys eu')
  await eu.startAgent()
  await regions.stopServer('us')
  await regions.until('the region has lost its lease', async () => (await regionUs(regions)).status === 'silent')
  await regions.until('the takeover leaves the range', async () =>
    /endless\s+lease/.test(await regions.command('ops list --json')),
  )
  expect(await isKeptFromTakeover(regions)).toBe(true)
  expect(await eu.sql(`select from meridian.copy where document ->> 'state' = 'following'`)).toHaveLength(1)
  await us.sql(INSERT)
  await expect(eu.sql(INSERT)).rejects.toThrow('NOT_LEADER')
  expect(await regions.command('outage show us', [6])).toContain('may still write')
})
