import { nodeId } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { isKeptFromTakeover, leasesAt, unnoticed, untilLeases } from '../../support/postgres-leases.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// tests/long/int/leases.test.ts lets the leases run out.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let world: Awaited<ReturnType<typeof startReading>>
beforeAll(async () => void (world = await startReading(stack, servers, { standbys: [] })))
afterAll(() => stack.disposeAsync())

const PLANNED = /planned stop: the database of us-pg may write until \d{4}-/
const isPlanned = async (): Promise<boolean> =>
  PLANNED.test((await world.regions.command('region list --json', [0, 6])).replaceAll(/\s+/g, ' '))

it('keeps an endless lease for a range without a standby, and shortens it before a standby may take over', async () => {
  const { regions } = world
  const { us } = regions
  await unnoticed(world, async () => {
    await untilLeases(world, 'endless')

    // The next agent needs no word from the other database.
    regions.cutStreams('eu', true)
    await us.stopAgent()
    await us.startAgent()
    await regions.settled(0)
    expect(await leasesAt(us)).toEqual(['endless'])
    regions.cutStreams('eu', false)

    await us.stopAgent()
    await regions.command('replication set shop --standbys eu')
    await regions.until('no takeover is allowed', () => isKeptFromTakeover(regions))
    expect(await leasesAt(us)).toEqual(['endless'])
    await us.startAgent()
    await regions.until('a takeover is allowed', async () => !(await isKeptFromTakeover(regions)))
    expect(await leasesAt(us)).toEqual(['ordinary'])
  })
  await regions.settled()
})

it('takes other peers without failing a write', () =>
  unnoticed(world, async () => {
    const { regions } = world
    const { us } = regions
    // Its URL leads to the wrong database, which only an agent that reads it can tell.
    us.agent.reconfigure({ ...us.config, peers: new Map([...us.config.peers, [nodeId('ap-pg'), us.address]]) })
    await regions.until('it reads the new peer', () => regions.log.some((line) => /does not answer.*ap-pg/.test(line)))
    const sessions = (): number => regions.log.filter((line) => line.includes('session with the database begun')).length
    const before = sessions()
    us.agent.reconfigure(us.config)
    await regions.until('it has the former peers again', () => sessions() > before)
    await regions.settled()
    await untilLeases(world, 'ordinary')
    await regions.until('no stop is left', async () => !(await isPlanned()))
  }))

it.each([
  ['its agent', ['agent']],
  ['its last server', ['server']],
  ['both at once', ['agent', 'server']],
])('buys time when %s stops, and gives it up afterwards', (_, stopped) =>
  unnoticed(world, async () => {
    const { regions } = world
    const { us } = regions
    await Promise.all(
      stopped.map((it) => (it === 'agent' ? us.stopAgent('planned') : regions.stopServer('us', 'planned'))),
    )
    expect(await leasesAt(us)).toEqual(['stop'])
    await regions.until('another region shows the stop', isPlanned)

    await Promise.all(stopped.map((it) => (it === 'agent' ? us.startAgent() : regions.startServer('us'))))
    await regions.until('the stop has ended', async () => !(await isPlanned()))
    expect(await leasesAt(us)).toEqual(['ordinary'])
  }),
)
