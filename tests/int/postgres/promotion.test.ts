import { findPostgres } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'
import { expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { leaveBehind, runAsAdmin as run } from '../../support/physical-standby.ts'
import { startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

const others = sharedServers(2)
const MAY_LACK = expect.stringMatching(/us-pg was promoted without proof of a clean shutdown/)

/** A primary with a synchronous standby. */
async function startPair(
  stack: AsyncDisposableStack,
  failoverSlots: boolean,
): Promise<[PostgresServer, PostgresServer]> {
  const primary = stack.use(
    await startPostgres({ settings: failoverSlots ? { synchronized_standby_slots: 'second' } : {} }),
  )
  await run(primary, `select pg_create_physical_replication_slot('second', true)`)
  const settings = {
    cluster_name: 'second',
    primary_slot_name: 'second',
    hot_standby_feedback: 'on',
    ...(failoverSlots && { sync_replication_slots: 'on' }),
  }
  const standby = stack.use(await startPostgres({ standbyOf: primary, settings }))
  await run(primary, `alter system set synchronous_standby_names = 'second'`)
  await run(primary, 'select pg_reload_conf()')
  return [primary, standby]
}

it.skipIf(findPostgres()[0].major < 17)(
  'a transfer goes on with the failover slot when its source is promoted',
  async () => {
    await using stack = new AsyncDisposableStack()
    const [primary, standby] = await startPair(stack, true)
    await using regions = await startPostgresRegions({
      servers: [primary, ...others.slice(0, 1)],
      members: { us: [standby] },
    })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()
    await regions.until('the standby has the slot', async () => {
      await run(primary, 'select pg_log_standby_snapshot()')
      // It wakes the worker that copies slots.
      await run(standby, 'select pg_reload_conf()')
      return (await run(standby, 'select from pg_replication_slots where synced and not temporary')).length === 1
    })
    let killed: Promise<void> | undefined
    us.at('freeze-fence', () => (killed = primary.kill()))
    await regions.command('range transfer shop/ --to eu --no-wait')
    await regions.until('the source freezes', () => killed !== undefined)
    await killed
    await run(standby, 'select pg_promote()')
    // On a slow machine, the first one is aborted.
    await regions.until('the range has moved', async () => {
      await regions.command('range transfer shop/ --to eu').catch(() => {})
      return eu.positions()[0]?.role === 'serving'
    })
    await bank.wrote(eu)
    await regions.settled()
    expect(await bank.missing()).toEqual([])
    expect(await regions.lost()).toMatchObject([{ id: 'unlisted', document: { unlisted: MAY_LACK } }])
    expect(eu.count('copy-rows')).toBe(1)

    await run(standby, `select pg_create_physical_replication_slot('absent_replica')`)
    await run(standby, `alter system set synchronized_standby_slots = 'absent_replica'`)
    await run(standby, 'select pg_reload_conf()')
    await regions.until('status names the slot without a standby', async () =>
      (await regions.command('status', [0, 6])).includes('absent_replica'),
    )
  },
)

it('without failover slots, the standby copies again after a promotion of the owner, and not after its own', async () => {
  await using stack = new AsyncDisposableStack()
  const [[usFirst, usSecond], [euFirst, euSecond]] = await Promise.all([
    startPair(stack, false),
    startPair(stack, false),
  ])
  await using regions = await startPostgresRegions({
    servers: [usFirst, euFirst],
    members: { us: [usSecond], eu: [euSecond] },
  })
  const { us, eu } = regions
  await regions.open()
  await using bank = await startBank(regions, [1])
  await regions.settled()
  const epoch = us.positions()[0]?.promised?.epoch ?? 0n
  await usFirst.kill()
  await run(usSecond, 'select pg_promote()')
  await regions.until('the standby copies again', () => eu.count('copy-rows') > 1)
  await bank.wrote(us)
  await regions.settled()

  // The former primary confirms changes that the promoted server lacks.
  await run(euFirst, `alter system set synchronous_standby_names = ''`)
  await run(euFirst, 'select pg_reload_conf()')
  await leaveBehind(euFirst, euSecond, regions.until)
  await bank.wrote(us)
  const [{ lsn }] = await run(usSecond, 'select pg_current_wal_flush_lsn() as lsn')
  const confirmed = `select from pg_replication_slots where active and confirmed_flush_lsn >= '${String(lsn)}'`
  await regions.until('the slot has passed them', async () => (await run(usSecond, confirmed)).length > 0)
  const copies = eu.count('copy-rows')
  await euFirst.kill()
  await run(euSecond, 'select pg_promote()')
  await regions.until('the stream goes on', () => eu.count('rewind-stream') > 0)
  await bank.wrote(us)
  await regions.settled()
  expect(await regions.differences()).toEqual([])
  expect(eu.count('copy-rows')).toBe(copies)
  expect(us.positions()[0]?.promised?.epoch).toBeGreaterThan(epoch)
  expect(await regions.command('node list --region us --json')).toContain(`"127.0.0.1:${usSecond.port}"`)
  expect(await bank.missing()).toEqual([])
  // A database that owns nothing loses no write.
  expect(await eu.sql('select from meridian.lost')).toEqual([])
})

const SHOP = {
  schema: `create table users (id int primary key, name text);
    create table notes (tenant bigint, id int, body text, primary key (tenant, id))`,
  tables: ['notes'],
  global: ['users'],
}

interface Listed {
  readonly unlisted: string | null
  readonly document: { readonly changes?: readonly Record<string, never>[] }
}

it('calls the list complete after a switchover, and incomplete after a loss that no other region has seen', async () => {
  await using stack = new AsyncDisposableStack()
  const first = stack.use(await startPostgres())
  const second = stack.use(await startPostgres({ standbyOf: first }))
  const third = stack.use(await startPostgres({ standbyOf: second }))
  const servers = [first, ...others.slice(0, 1)]
  await using regions = await startPostgresRegions({ ...SHOP, servers, members: { us: [second, third] } })
  const { us, until, command } = regions
  const write = (id: number) =>
    until('us takes writes', () => us.sql(`insert into notes values (7, ${id})`).catch(() => undefined))
  await regions.open([])
  await write(1)
  await first.stop()
  await run(second, 'select pg_promote()')
  await write(2)
  expect(await regions.lost()).toEqual([])

  // The clean shutdown proves nothing to a standby that has not received it.
  await leaveBehind(second, third, until)
  await write(3)
  await second.stop()
  await run(third, 'select pg_promote()')
  await write(4)
  await us.stopAgent()
  await us.startAgent()
  expect(await regions.lost()).toMatchObject([{ id: 'unlisted', document: { unlisted: MAY_LACK } }])
  expect(await command('quarantine list shop', [6])).toContain('unlisted')
})

it.each(['runs on', 'starts anew'])(
  'takes the shutdown of a mere restart for no switchover, if the agent %s',
  async (agent) => {
    await using stack = new AsyncDisposableStack()
    const first = stack.use(await startPostgres())
    const second = stack.use(await startPostgres({ standbyOf: first }))
    const servers = [first, ...others.slice(0, 1)]
    await using regions = await startPostgresRegions({ ...SHOP, servers, members: { us: [second] } })
    const { us, until } = regions
    const write = (id: number) =>
      until('us takes writes', () => us.sql(`insert into notes values (7, ${id})`).catch(() => undefined))
    await regions.open([])
    await write(1)
    if (agent === 'starts anew') await us.stopAgent()
    await first.stop()
    await run(second, `alter system set primary_conninfo = ''`)
    await run(second, 'select pg_reload_conf()')
    await first.start()
    // Without an agent, it could take writes under the old lease, and nobody would know.
    if (agent === 'runs on') await until('the agent is back', () => us.count('set-standing') > 1).then(() => write(2))
    await first.kill()
    await run(second, 'select pg_promote()')
    if (agent === 'starts anew') await us.startAgent()
    await write(3)
    expect(await regions.lost()).toMatchObject([{ id: 'unlisted', document: { unlisted: MAY_LACK } }])
  },
)

it('generates no id of a lost commit again, and skips none in a switchover', async () => {
  await using stack = new AsyncDisposableStack()
  const first = stack.use(await startPostgres())
  const second = stack.use(await startPostgres({ standbyOf: first }))
  const third = stack.use(await startPostgres({ standbyOf: second }))
  const schema = `create table kinds (id smallserial primary key); create table uses (id int primary key, kind smallint references kinds);
    create sequence down increment -1;
    create table notes (tenant bigint, id bigserial, narrow serial, down bigint default nextval('down'), primary key (tenant, id))`
  await using regions = await startPostgresRegions({
    schema,
    tables: ['notes'],
    global: ['kinds', 'uses'],
    servers: [first, ...others.slice(0, 1)],
    members: { us: [second, third] },
  })
  const { us, eu, sites, until, command } = regions
  for (const [place, site] of sites.entries()) {
    for (const name of ['kinds_id_seq', 'notes_id_seq', 'notes_narrow_seq'])
      await site.sql(`alter sequence ${name} increment by 16 restart with ${16 + place}`)
    await site.sql(`alter sequence down increment by -16 restart with ${-16 - place}`)
  }
  await regions.open()
  await regions.settled()
  await until('the restriction', () => command('tenant restrict shop/7 --to us'), MOVE_ABORTED)
  await regions.settled(0)
  const insert = `with notes as (insert into notes (tenant) select 7 from generate_series(1, $1::int) returning *),
      kinds as (insert into kinds select from generate_series(1, least($1, 300)) returning id)
    select array[max(id), max(narrow), -min(down), (select max(id) from kinds)]::float8[] as ids from notes`
  const draw = async (count: number): Promise<number[]> =>
    (await until('us takes writes', () => us.sql<{ ids: number[] }>(insert, [count]).catch(() => undefined)))[0].ids
  const before = await draw(1)
  await first.stop()
  await run(second, 'select pg_promote()')
  // A sequence logs 32 values ahead, and each refused insert uses one.
  for (const [at, id] of (await draw(1)).entries()) expect(id - before[at]).toBeLessThan(16 * 1_000)

  // Only the rows of `kinds` reach eu. They are more than a smallint can afford to skip unseen.
  await until('eu follows again', async () => (await eu.sql('select from kinds')).length === 2)
  await regions.settled(0)
  await leaveBehind(second, third, until)
  const lost = await draw(5_000)
  await until('eu has the rows', async () => (await eu.sql(`select from kinds where id = ${lost[3]}`))[0])
  await second.kill()
  await run(third, 'select pg_promote()')
  const after = await draw(1)
  expect(after.map((id, at) => id > lost[at] && id % 16 === 0)).toEqual([true, true, true, true])
  expect(after[1]).toBeLessThan(2 ** 31 / 50)
})

it('after a lossy promotion, the standbys list exactly what they had received, and follow again by themselves', async () => {
  await using stack = new AsyncDisposableStack()
  const first = stack.use(await startPostgres())
  const second = stack.use(await startPostgres({ standbyOf: first }))
  await using regions = await startPostgresRegions({ ...SHOP, servers: [first, ...others], members: { us: [second] } })
  const { us, eu, sites, until, command } = regions
  await regions.open()
  await regions.settled()
  await until('the move', () => command('tenant move shop/42 --to eu'), MOVE_ABORTED)
  await regions.settled()
  await us.sql(
    `insert into users values (1, 'kept'); insert into notes select 7, n, 'old' from generate_series(1, 4) n`,
  )
  await leaveBehind(first, second, until)

  await us.sql(`insert into users values (2, 'lost'); insert into notes values (7, 5, 'lost')`)
  await us.sql(`update notes set body = 'lost' where id = 1`)
  await eu.sql(`insert into notes values (42, 1, 'of another owner')`)
  await us.sql('delete from notes where tenant = 7 and id = 2')
  const notesAt = async (site: Site): Promise<string[]> =>
    (await site.sql('select id, body from notes where tenant = 7 order by id')).map(({ id, body }) => `${id} ${body}`)
  for (const site of sites)
    await until(`${site.name} has the writes`, async () => !(await notesAt(site)).includes('2 old'))

  // The promoted server takes writes before the standbys notice, and none of these may count as lost.
  const standbys = sites.slice(1)
  await Promise.all(standbys.map((site) => site.stopAgent()))
  await first.kill()
  await run(second, 'select pg_promote()')
  const writes = `update notes set body = 'new' where tenant = 7 and id = 3; delete from notes where tenant = 7 and id = 4;
    insert into notes values (7, 6, 'new')`
  await until('the promoted server takes writes', () => us.sql(writes).catch(() => undefined))
  await Promise.all(standbys.map((site) => site.startAgent()))
  for (const site of sites)
    await until(`${site.name} follows`, async () => (await notesAt(site)).join() === '1 old,2 old,3 new,6 new')
  await regions.settled()

  const list = async (): Promise<Listed[]> =>
    await until('the list is complete', async () => {
      const { complete, transactions } = JSON.parse(await command('quarantine list shop --json', [0, 6]))
      return complete && transactions
    })
  const { notices = [], listed = [] } = Object.groupBy(await list(), ({ unlisted }) =>
    unlisted ? 'notices' : 'listed',
  )
  expect(listed.map(({ document }) => document.changes)).toMatchObject([
    [
      { operation: 'insert', table: 'users', new: { id: '2' } },
      { operation: 'insert', table: 'notes', new: { id: '5' } },
    ],
    [{ operation: 'update', table: 'notes', new: { id: '1', body: 'lost' } }],
    [{ operation: 'delete', table: 'notes', key: { id: '2' } }],
  ])
  expect(notices.map(({ unlisted }) => unlisted)).toEqual(
    sites.map(() => expect.stringMatching(/those that had reached no other region cannot be listed\.$/)),
  )

  // A transaction that came twice would fail at its primary key.
  await us.sql(await command('quarantine list shop --sql', [6]))
  expect(await notesAt(us)).toEqual(['1 lost', '3 new', '5 lost', '6 new'])
  await command('quarantine drop shop --yes')
  expect(await list()).toEqual([])
  expect(await regions.differences()).toEqual([])
})
