import { afterAll, beforeAll, expect, it } from 'vitest'
import { leasesAt, unnoticed, untilLeases } from '../../support/postgres-leases.ts'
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

it('keeps an endless lease for a range without a copy, and shortens it before it publishes the range', async () => {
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

    await us.sql(`create function public.refuse_endless() returns trigger language plpgsql as $$ begin
        if new.keys::text <> '[]' and exists (select from meridian.shard where meridian.lease_end(lease) > meridian.now_ms() + 9000)
          then raise exception 'published under an endless lease'; end if;
        return new; end $$;
      create trigger refuse_endless before insert or update on meridian.filter for each row execute function public.refuse_endless()`)
    await regions.command('replication set shop --standbys eu')
    await regions.until(
      'it is published',
      async () => (await us.sql(`select from meridian.filter where keys::text <> '[]'`)).length > 0,
    )
    expect(regions.log.filter((line) => line.includes('published under'))).toEqual([])
    expect(await leasesAt(us)).toEqual(['ordinary'])
    await us.sql('drop function public.refuse_endless cascade')
  })
  await regions.settled()
})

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
