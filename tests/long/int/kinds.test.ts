import { check, install, tablesFile, uninstall } from '@meridian/postgres'
import type { Finding } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { arrived } from '../../support/postgres-stalls.ts'

const SCHEMA = `create table people (id int primary key, name text); insert into people values (1, 'ann'), (2, 'bo');
  create table sessions (id text primary key);
  create table orders (tenant bigint, id int unique, person int references people on delete cascade, primary key (tenant, id));
  create table lines (id int primary key, order_id int not null references orders (id), n int)`
const NAMES = { keyspace: 'shop', column: 'tenant' }
const BEFORE = tablesFile.parse({ ...NAMES, tables: ['orders'], shared: ['people'], local: ['sessions', 'lines'] })
const AFTER = tablesFile.parse({
  ...NAMES,
  tables: ['orders', { name: 'lines', via: 'order_id' }],
  global: ['people', 'sessions'],
})

describe('tables that change their kind', () => {
  const servers = sharedServers(2)

  it('join running streams by the advice of check, move with their tenant, and leave again', async () => {
    await using regions = await startPostgresRegions({
      servers,
      schema: SCHEMA,
      async prepare(databases) {
        for (const each of databases) await install(await each.connect(), BEFORE, { keyType: 'bigint' })
      },
    })
    const { us, eu, until } = regions
    await regions.open()
    await regions.settled()
    await regions.command(`shard split ${at(50)}`)
    await until('the transfer', () => regions.command(`range transfer ${at(50)} --to eu`), MOVE_ABORTED)
    for (const [site, n] of [
      [us, 1],
      [eu, 60],
    ] as const) {
      await until('an order', () =>
        site.sql(
          `insert into orders values (${n}, ${n}, 1); insert into lines values (${n}, ${n}); insert into sessions values ('${site.name}')`,
        ),
      )
    }
    await regions.settled()

    const [home, other] = [await us.database.connect(), await eu.database.connect()]
    const refusals = async (): Promise<Finding[][]> =>
      (await check([home, other], AFTER)).databases.map(({ findings }) =>
        findings.filter(({ severity }) => severity === 'refused'),
      )
    expect(await refusals()).toMatchObject([
      [],
      [
        { subject: 'people', fixNeeds: ['review'] },
        { subject: 'sessions', fix: [] },
      ],
    ])
    await us.sql(`insert into sessions values ('eu')`)
    for (const line of (await refusals())[1]?.flatMap(({ fix }) => fix) ?? []) await other.query(line)
    expect(await refusals()).toEqual([[], []])
    for (const db of [other, home]) await install(db, AFTER, { keyType: 'bigint' })
    await install(await us.database.connect('postgres'), AFTER, { keyType: 'bigint' })
    await arrived(regions, eu, 'people having count(*) = 2')
    await arrived(regions, eu, 'sessions having count(*) = 2')
    await arrived(regions, us, 'lines join orders o using (tenant) where tenant = 60')
    await regions.settled()
    expect(await regions.differences()).toEqual([])
    const hand = await us.database.session('meridian')
    await expect(hand.query('alter table lines drop n')).rejects.toThrow('could stop its streams')

    await until('the transfer back', () => regions.command(`range transfer ${at(50)} --to us`), MOVE_ABORTED)
    await until('a line', () => us.sql('insert into lines values (61, 60); update lines set n = 1'))
    await arrived(regions, eu, 'lines having sum(n) = 3')
    await regions.settled()
    expect(await regions.differences()).toEqual([])

    const local = { ...AFTER, global: [], local: AFTER.global ?? [] }
    const codes = async (): Promise<string[]> =>
      (await check([home], local)).databases.flatMap(({ findings }) =>
        findings.flatMap(({ severity, code }) => (severity === 'refused' ? code : [])),
      )
    expect(await codes()).toEqual(['installed', 'installed'])
    await us.stopAgent()
    await uninstall(home)
    await hand.query('insert into lines values (62, 60, 1); update lines set n = 2')
    expect((await hand.query('select * from lines where id = 60')).rows).toEqual([{ id: 60, order_id: 60, n: 2 }])
    expect(await codes()).toEqual([])
    await install(home, local, { keyType: 'bigint' })
    await hand.query(`insert into sessions values ('local')`)
    expect((await hand.query('select tenant::int from lines where id = 62')).rows).toEqual([{ tenant: 60 }])
  })
})
