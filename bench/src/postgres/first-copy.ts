import { quoteText, value } from '@meridian/postgres'
import type { RegionId } from '@meridian/topology'
import { residentBytes } from '../process-use.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { DOCUMENTS, keyOf, Shop, SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'

/** A row has 1,000 bytes. */
const FILL = `insert into public.documents
  select 0, id, left(repeat(md5(id::text), 31), 984) from generate_series(1, $1::integer * 1000) id`
/** The agent moves its spare slot over what was written before. That work belongs to neither copy. */
const BEHIND = `select true from pg_replication_slots where pg_current_wal_lsn() - confirmed_flush_lsn > 32e6`
/** What counts as flat: less than a heap varies by, MB. */
const GROWTH_MB_MAX = 32
const LOOK_EVERY_MS = 250

/** A range gets a standby, and the same rows are copied by a plain subscription between the same servers, over the same link. */
export async function runFirstCopy(options: ShopOptions & { readonly megabytes: number }): Promise<SpeedLine[]> {
  const { megabytes, clock, signal, progress } = options
  // The standby of the new keyspace has to leave before it can come as a new one.
  await using shop = await Shop.open(options, 1, { timing: { deleteAfter: '1s' } })
  const { cluster, owner, standby } = shop
  const { control } = cluster.client(owner.id)
  const { start } = await control.lookup(SHOP, keyOf(0), false, { signal })
  const setStandbys = (standbys: RegionId[]) =>
    control.assign(cluster.operation('standbys'), SHOP, [{ start, owner: owner.id, standbys }], [], { signal })
  const timed = async (work: () => Promise<void>): Promise<number> => {
    for (const admin of admins) {
      await shop.until('the slots', async () => !(await value(admin, BEHIND)))
      await admin.query('checkpoint')
    }
    const begunMs = clock.nowMs()
    await work()
    return (clock.nowMs() - begunMs) / 1000
  }
  const admins = await Promise.all([owner, standby].map((region) => shop.connect(region, { user: 'postgres' })))
  const link = await shop.link()
  progress('removing the standby')
  await setStandbys([])
  const atStandby = await shop.connect(standby)
  await shop.until(
    'an empty standby',
    async () => !(await value(atStandby, 'select true from meridian.copy where document is not null')),
  )

  progress(`writing ${megabytes} MB, twice`)
  for (const admin of admins) await admin.query('create database plain owner meridian')
  const [source, target] = [
    await shop.connect(owner, { database: 'plain' }),
    await shop.connect(standby, { database: 'plain', user: 'postgres' }),
  ]
  for (const db of [source, target]) await db.query(`set search_path = public; ${DOCUMENTS}`)
  await source.query('create publication plain for table documents')
  for (const db of [source, await shop.connect(owner)]) {
    await db.query(FILL, [megabytes])
    await db.query('vacuum public.documents')
  }

  progress('copying with a plain subscription')
  const plain = await timed(async () => {
    await target.query(`create subscription plain connection ${quoteText(`${link} dbname=plain`)} publication plain`)
    await shop.subscribed(target)
  })
  await target.query('drop subscription plain')

  progress('copying to a new standby')
  const agents = [owner, standby].map((region) => shop.pid(region, 'agent'))
  const before = await Promise.all(agents.map(residentBytes))
  let growth = 0
  const ours = await timed(async () => {
    await setStandbys([standby.id])
    const copied = shop.follows(standby).then(() => true)
    do
      for (const [at, pid] of agents.entries())
        growth = Math.max(growth, (await residentBytes(pid)) - (before[at] ?? 0))
    while (!(await Promise.race([copied, clock.sleep(LOOK_EVERY_MS).then(() => false)])))
  })
  const rows = Number(await value(atStandby, 'select count(*) from public.documents'))
  if (rows !== megabytes * 1000) throw new Error(`assertion: the copy counts as complete with ${rows} rows`)
  return [
    speedLine(`first copy of ${megabytes} MB`, 's', ours, { within: 1.2 }, ['CREATE SUBSCRIPTION', plain]),
    speedLine("first copy, growth of an agent's memory", 'MB', growth / 1e6, { most: GROWTH_MB_MAX }),
  ]
}
