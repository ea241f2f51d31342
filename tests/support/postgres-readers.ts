import type { PostgresServer } from '@meridian/postgres/testing'
import { MOVE_ABORTED } from './command-error.ts'
import { startReading } from './postgres-reads.ts'
import type { Site } from './postgres-regions.ts'

/** Three regions that all read global rows. The home is `us`, tenant 57 is in `eu`, and tenant 90 is in `ap`. */
export async function startWithReaders(stack: AsyncDisposableStack, servers: readonly PostgresServer[]) {
  const { regions, startProxy } = await startReading(stack, servers, { database: 'readers' })
  const { until, command } = regions
  const [us, eu, ap] = regions.sites
  for (const move of ['57 --to eu', '90 --to ap'])
    await until('the move', () => command(`tenant move shop/${move}`), MOVE_ABORTED)
  await regions.settled()
  await Promise.all([regions.fenceOpen(eu, 57), regions.fenceOpen(ap, 90)])
  const { connect } = await startProxy('eu')
  // A session of tenant 57 would try its insert in `eu` first, where `holdStream` would block it.
  const writer = await connect('shop/1')
  let lastId = 100

  const mayRead = async (site: Site) =>
    (await site.sql(`select where (meridian.global_right() -> 'globalRightMs')::int > 0`)).length > 0
  const awaitedBy = async (home: Site) =>
    (await home.sql<{ awaited: string[] }>('select awaited from meridian.reader_list'))[0]?.awaited
  /** Until the home waits for both others, and they may read. */
  const allListed = (home = us) =>
    until('all regions are listed', async () => {
      const rights = await Promise.all(regions.sites.map(mayRead))
      return rights.every(Boolean) && (await awaitedBy(home))?.length === 2
    })

  /** Inserts a person from `eu`, and returns the id. */
  async function signUp(): Promise<number> {
    const id = ++lastId
    await writer.query(`insert into people values (${id})`)
    return id
  }

  /** Keeps a region from applying new people, which its sessions can still read. */
  async function holdStream(site: Site): Promise<AsyncDisposable> {
    const holder = await site.database.connect('postgres')
    await holder.query(`set application_name = 'meridian test'; begin; lock public.people in share mode`)
    return { [Symbol.asyncDispose]: () => holder.on('error', () => {}).end() }
  }

  await allListed()
  return { ...regions, ap, connect, startProxy, mayRead, awaitedBy, allListed, signUp, holdStream }
}
