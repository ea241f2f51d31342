import { RELEASE } from '@meridian/topology'
import { expect, it } from 'vitest'
import { leasesAt, unnoticed, untilLeases } from '../../support/postgres-leases.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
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
  await regions.command('range policy shop/ --failover auto')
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

it('goes on without Meridian while only one database has the rows, until that database restarts', async () => {
  await using stack = new AsyncDisposableStack()
  const world = await startReading(stack, servers, {
    database: 'alone',
    agent: () => ({ limits: { deleteAfterMs: 15_000 } }),
  })
  const { regions, connect } = world
  const { us, eu } = regions

  await regions.command('replication set shop --standbys none')
  await regions.until(
    'nothing is published',
    async () => (await us.sql(`select from meridian.filter where keys::text <> '[]'`)).length === 0,
  )
  await regions.until('the lease is endless', async () => {
    if ((await leasesAt(us)).join() !== 'endless') return false
    // The removed standby could take over for as long as it has kept its rows.
    expect(await eu.sql(`select from meridian.copy where document ->> 'state' <> 'void'`)).toEqual([])
    return true
  })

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
  await expect(us.sql(INSERT)).rejects.toThrow('NO_REGION_LEASE')

  await regions.startServer('us')
  await us.startAgent()
  await untilLeases(world, 'endless')
  await us.sql(INSERT)
})

it('plans no stop while a server of the release before may run', async () => {
  await using regions = await startPostgresRegions({ servers, release: { ...RELEASE, format: 5 } })
  await regions.open()
  await regions.settled()
  await regions.us.stopAgent('planned')
  expect(await leasesAt(regions.us)).toEqual(['ordinary'])
  expect(regions.log.findLast((line) => line.includes('no planned stop'))).toContain('meridian upgrade finalize')
})
