import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { arrived, expectHealed, told } from '../../support/postgres-stalls.ts'

const PEOPLE = {
  tables: ['people'],
  schema: `create table people (tenant bigint, id int, mail text, age int, primary key (tenant, id));
    create unique index one_mail on people (lower(mail))`,
}

describe('the agent', () => {
  const servers = sharedServers(2)

  it('sets both tenants of a duplicate between regions aside, and one remedy heals both', async () => {
    await using regions = await startPostgresRegions({ servers, ...PEOPLE })
    const { us, eu, until } = regions
    await regions.open()
    await regions.settled()
    await regions.command(`shard split ${at(50)}`)
    await until('the transfer', () => regions.command(`range transfer ${at(50)} --to eu`), MOVE_ABORTED)
    await regions.settled()
    regions.cutStreams('eu', true)
    await until('a write in us', () => us.sql(`insert into people values (1, 1, 'bo'), (1, 2, 'Secret'), (2, 1, 'di')`))
    await until('a write in eu', () =>
      eu.sql(`insert into people values (60, 3, 'cy'); update people set mail = 'secret' where id = 3`),
    )
    regions.cutStreams('eu', false)
    const obstacles = [
      await told(
        regions,
        eu,
        'tenant 1 is set aside, and the others go on. Its copy stands still at the row (tenant, id)=(1, 2) of people: it conflicts in one_mail',
      ),
      await told(regions, us, 'stands still at the row (tenant, id)=(60, 3) of people: it conflicts in one_mail'),
    ]
    expect(JSON.stringify([obstacles, regions.log])).not.toMatch(/secret/i)
    await until('more writes', () => us.sql('insert into people values (1, 3), (2, 2)'))
    await until('more writes', () => eu.sql('insert into people values (61, 1)'))
    await arrived(regions, eu, 'people where tenant = 2 and id = 2')
    await arrived(regions, us, 'people where tenant = 61')
    expect(await eu.sql('select from people where tenant = 1')).toEqual([])
    expect(eu.agent.status().badRows).toEqual([obstacles[0]])
    await until('status names it', async () =>
      (await regions.command('status', [0, 6])).replaceAll(/\s+/g, ' ').includes(obstacles[0]),
    )
    expect(
      await regions.command(`postgres verify ${us.database.url()} ${eu.database.url()} --timeout 60s`, [6]),
    ).toMatch(/NOT complete, 2 rows.*not checked: .*tenant 1 is set aside/s)

    const neighbour = 'select xmin from people where tenant = 2'
    const before = await eu.sql(neighbour)
    const [, row] = /with the row (.*)\. Give the latter another value, at its owner/.exec(obstacles[0]) ?? []
    await until('the remedy', () => eu.sql(`update people set mail = id where ${row}`))
    await expectHealed(regions)
    expect(await eu.sql(neighbour)).toEqual(before)
    await until(
      'the copies of slots are gone',
      async () => (await us.sql('select from pg_replication_slots where temporary')).length === 0,
    )
  })

  it('sets a tenant aside in a first copy, keeps a stray row for a person, and names a lock on a row that it skips', async () => {
    await using regions = await startPostgresRegions({ servers, ...PEOPLE, adopt: 'us' })
    const { us, eu, until } = regions
    await us.sql('insert into people select n % 2, n, n, case n when 4321 then -1 end from generate_series(1, 5000) n')
    await eu.sql('alter table people add constraint born check (age >= 0)')
    await regions.open()
    expect(await told(regions, eu, 'Its copy stands still at the row (tenant, id)=(1, 4321) of people')).toMatch(
      /"born"\. Make the table at the standby as it is at the owner/,
    )
    await until('a write', () => us.sql('insert into people values (0, 0)'))
    await arrived(regions, eu, 'people having count(*) = 2501')
    await until('the remedy', () => us.sql('update people set age = 1 where id = 4321'))
    await expectHealed(regions)

    await eu.sql('set local session_replication_role = replica; insert into people values (2, 1)')
    await until('a write', () => us.sql(`insert into people values (2, 1, 'ann')`))
    const obstacle = await told(regions, eu, 'in people_pkey with the row (tenant, id)=(2, 1) that the standby has')

    const holder = await eu.database.session()
    await holder.query('begin')
    const { rows } = await holder.query<{ pid: number }>(
      'select pg_backend_pid() as pid from people where tenant = 2 for update',
    )
    await until('a write', () => us.sql('update people set age = 1 where tenant = 2; insert into people values (3, 1)'))
    await told(regions, eu, `waits for a lock that process ${rows[0]?.pid} holds at the standby, and so do all`)
    await holder.end()
    await arrived(regions, eu, 'people where tenant = 3')
    expect(await eu.sql('select mail, age from people where tenant = 2')).toEqual([{ mail: null, age: null }])
    await regions.command(`${/`meridian (.*)`/.exec(obstacle)?.[1]?.replace('URL', eu.database.url())} --yes`)
    await until('it copies again', () => eu.count('copy-rows') === 3)
    await expectHealed(regions)
  })

  it('gives new partitions their replica identity, and names a partition that the standby lacks', async () => {
    const tables = ['whole', 'indexed', 'keyless']
    const columns = 'tenant bigint not null, id int, day int, state text'
    const schema = `create table whole (${columns}, primary key (id, day)) partition by list (day);
      create table indexed (${columns}, primary key (id, day), constraint own unique (tenant, id, day)) partition by list (day);
      create table keyless (${columns}) partition by list (day);
      alter table whole replica identity full; alter table keyless replica identity full;
      alter table indexed replica identity using index own`
    await using regions = await startPostgresRegions({ servers, tables, schema })
    const { us, eu, until } = regions
    await regions.open()
    await regions.settled()
    const each = (sql: string): string => tables.map((table) => sql.replaceAll('@', table)).join(';')
    const create = each(`create table @_1 partition of @ for values in (1) partition by list (id);
      create table @_1_all partition of @_1 default;
      create table @_2 (like @); alter table @ attach partition @_2 for values in (2)`)
    await us.sql(create)
    await until('the writes', () =>
      us.sql(
        each(
          `insert into @ values (5, 1, 1), (5, 2, 1), (5, 1, 2), (5, 2, 2); update @ set state = 'done'; delete from @ where id = 2`,
        ),
      ),
    )
    await regions.noted(
      eu,
      /all tenants from us-pg wait: .*\(tenant, id, day\)=\(5, 1, 1\) of whole: the standby has no partition for it/,
    )
    await eu.sql(create)
    expect(await regions.differences()).toEqual([])
    expect(await eu.sql('select state from indexed')).toEqual([{ state: 'done' }, { state: 'done' }])
  })
})
