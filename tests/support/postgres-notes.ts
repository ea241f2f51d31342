import type { PostgresServer } from '@meridian/postgres/testing'
import { startPostgresRegions } from './postgres-regions.ts'
import type { RegionsOptions, Site } from './postgres-regions.ts'

/** Regions whose one range has the note 1, and is followed by all. */
export async function startNotes(servers: readonly PostgresServer[], more: Partial<RegionsOptions> = {}) {
  const schema = 'create table notes (tenant bigint, id int, body text, primary key (tenant, id))'
  const agent = () => ({ limits: { idleMs: 2_000 } })
  await using stack = new AsyncDisposableStack()
  const regions = stack.use(await startPostgresRegions({ servers, schema, tables: ['notes'], agent, ...more }))
  const ids = async (site: Site) =>
    (await site.sql<{ id: number }>('select id from notes order by 1')).map(({ id }) => id)
  const has = (site: Site, wanted: number[]) =>
    regions.until(`${site.name} has ${wanted.join()}`, async () => (await ids(site)).join() === wanted.join())
  /** Until these standbys have the note, and a mark after it. */
  const write = async (site: Site, id: number, standbys = regions.sites.filter((each) => each !== site)) => {
    await regions.until('the write', () => site.sql('insert into notes values (1, $1) on conflict do nothing', [id]))
    const marked = `select from notes, meridian.copy join meridian.mark on term = split_part(stream, '_', 2)
      where id = $1 and wall_ms > ${Date.now()}`
    for (const standby of standbys) await regions.until('it arrives', async () => (await standby.sql(marked, [id]))[0])
  }
  /** Until no slot of this owner can send what it has written so far. */
  const confirmed = async (site: Site) => {
    const [now] = await site.sql('select pg_current_wal_lsn() as lsn')
    const sql = `select from pg_replication_slots
      where database = current_database() and slot_name !~ 'spare' and confirmed_flush_lsn < $1`
    await regions.until('it is confirmed', async () => (await site.sql(sql, [now?.['lsn']])).length === 0)
  }
  await regions.open()
  await regions.settled()
  await write(regions.us, 1)
  stack.move()
  return { ...regions, ids, has, write, confirmed }
}
