import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at } from '../../support/postgres-bank.ts'
import { AWAY, startPeople } from '../../support/postgres-people.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { dropSlots, nodeOf, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, Site } from '../../support/postgres-regions.ts'

const REUSE = 'its cascade has not ended'

/** Makes the sweeps of this database fail, as a trigger of the application can. @returns undoes that */
async function obstruct(site: Site): Promise<() => Promise<unknown>> {
  await site.sql(`create function refuse() returns trigger language plpgsql as $$ begin raise 'not now'; end $$;
    create trigger refuse before delete on badges for each row execute function refuse()`)
  return () => site.sql('drop function refuse cascade')
}

const remove = ({ until }: PostgresRegions, home: Site, user: number): Promise<unknown> =>
  until('the user is deleted', () => home.sql(`delete from users where id = ${user}`))

describe('the cascade of a deleted global row', () => {
  const servers = sharedServers(3)

  it('survives kills of the agents before, in and after the sweep', async () => {
    await using people = await startPeople(servers.slice(0, 2))
    const { regions } = people
    const { us, eu } = regions
    await eu.stopAgent()
    await remove(regions, us, 1)
    await people.arrived(eu, 1)
    await expect(us.sql('insert into users values (1)')).rejects.toThrow(REUSE)

    const holder = await eu.database.session('meridian')
    await holder.query('begin; select from tickets where author = 1 for update')
    const startUntilHalfSwept = async (): Promise<void> => {
      await eu.startAgent()
      await regions.settled()
      const [since] = await eu.sql('select now()::text')
      const waiting = `select from pg_stat_activity where wait_event_type = 'Lock' and query ~ 'meridian.sweep' and query_start > $1`
      await regions.until('the sweep is half done', async () => (await eu.sql(waiting, [since?.['now']])).length > 0)
    }
    await startUntilHalfSwept()
    await eu.stopAgent()
    await startUntilHalfSwept()
    await us.stopAgent()
    await holder.query('rollback')
    await people.swept([2, 3, 4, 5], regions.sites, 1)
    await us.startAgent()
    await people.swept([2, 3, 4, 5])
    expect(await regions.differences()).toEqual([])
  })

  it('is finished by the next owner of the tenant, and by the next home', async () => {
    await using people = await startPeople(servers)
    const { regions } = people
    const { us, eu } = regions
    await obstruct(eu)
    await remove(regions, us, 1)
    await regions.noted(eu, new RegExp(`tenant ${AWAY}: the cascade .* not now`))
    await regions.until('status names it', async () =>
      (await regions.command('status', [0, 6]))
        .replaceAll(/\s+/g, ' ')
        .includes(`tenant ${AWAY}: the cascade of a deleted global row fails: SQLSTATE P0001`),
    )
    const urls = regions.sites.map(({ database }) => database.url()).join(' ')
    expect(await regions.command(`postgres verify ${urls} --timeout 60s`, [6])).toMatch(
      /rows of public.members still refer to a deleted row of public.users .*not now/,
    )
    await regions.until('the home moves', () => regions.command('range transfer shop/ --to eu'), MOVE_ABORTED)
    await regions.settled()
    await expect(eu.sql('insert into users values (1)')).rejects.toThrow(REUSE)
    await regions.until('the tenant moves', () => regions.command(`range transfer ${at(AWAY)} --to ap`), MOVE_ABORTED)
    await people.swept([2, 3, 4, 5])
    expect(await regions.differences()).toEqual([])
  })

  it('is run again after a takeover that lost the sweep, and waits for the region that is down', async () => {
    await using people = await startPeople(servers.slice(0, 2))
    const { regions } = people
    const { us, eu } = regions
    const allow = await obstruct(eu)
    await remove(regions, us, 1)
    await regions.noted(eu, /not now/)
    regions.cutStreams('eu', true)
    await allow()
    await people.swept([2, 3, 4, 5], [eu], 1)
    regions.cutOff('eu', true)
    await regions.failOver('eu')
    await people.swept([2, 3, 4, 5], [us], 1)
    await regions.noted(us, /cannot be used again until eu-pg answers/)
    regions.cutOff('eu', false)
    await people.swept([2, 3, 4, 5])
    await regions.settled()
    expect(await regions.differences()).toEqual([])
  })

  it('goes on after a takeover of the home, and a lost delete sweeps nothing', async () => {
    await using people = await startPeople(servers.slice(0, 2))
    const { regions } = people
    const { us, eu } = regions
    const allow = await obstruct(eu)
    await remove(regions, us, 1)
    await people.arrived(eu, 1)
    regions.cutStreams('us', true)
    await remove(regions, us, 2)
    regions.cutOff('us', true)
    await regions.failOver('us')
    await allow()
    await people.swept([2, 3, 4, 5], [eu], 1)
    regions.cutOff('us', false)
    await people.swept([2, 3, 4, 5])
    await regions.settled()
    expect(await regions.differences()).toEqual([])
  })

  const BILLS = {
    schema:
      'create table users (id int primary key); create table bills (tenant bigint primary key, payer int references users)',
    tables: ['bills'],
    global: ['users'],
  }

  async function billsIn(regions: PostgresRegions, owners: Record<number, Site>): Promise<void> {
    await regions.open()
    await regions.settled()
    await regions.us.sql('insert into users values (1), (2), (3)')
    for (const [tenant, { name }] of Object.entries(owners))
      await regions.until('the move', () => regions.command(`tenant move shop/${tenant} --to ${name}`), MOVE_ABORTED)
    await regions.settled()
  }

  const onlyUsers = ({ until, sites }: PostgresRegions, ids: number[]): Promise<unknown> =>
    until('all have the same users', async () => {
      for (const site of sites)
        expect(await site.sql('select id from users order by 1')).toEqual(ids.map((id) => ({ id })))
      return true
    })

  it('is checked in a third region for a mixed transaction', async () => {
    await using stack = new AsyncDisposableStack()
    const regions = stack.use(
      await startPostgresRegions({
        ...BILLS,
        servers,
        database: 'third',
        agent: () => ({ limits: { deleteAfterMs: 1000, idleMs: 500 } }),
      }),
    )
    const [, eu, ap] = regions.sites as [Site, Site, Site]
    await billsIn(regions, { 57: eu, 77: ap })
    const app = await (await proxyOf(stack, regions, 'eu', 'third')).connect()
    stack.defer(() => app.end())
    const payAndDelete = async (user: number): Promise<void> => {
      for (const sql of ['begin', 'insert into bills values (57, 3)', `delete from users where id = ${user}`, 'commit'])
        await app.query(sql)
    }
    await regions.command(`replication set ${at(77)} --standbys none`)
    await regions.until('only ap has its bill', async () => {
      await ap.sql('insert into bills values (77, 1) on conflict (tenant) do update set payer = 1')
      return (await regions.us.sql('table bills')).length + (await eu.sql('table bills')).length === 0
    })
    await expect(payAndDelete(1)).rejects.toMatchObject({ code: '23503' })
    await payAndDelete(2)
    await onlyUsers(regions, [1, 3])
    expect(await ap.sql('select payer from bills where tenant = 77')).toEqual([{ payer: 1 }])
  })

  it('is checked by the standby for which its commit waits', async () => {
    const two = servers.slice(0, 2)
    for (const server of two) {
      const admin = await server.database('postgres').connect('postgres')
      await admin.query('grant alter system on parameter synchronous_standby_names to meridian')
    }
    await using regions = await startPostgresRegions({
      ...BILLS,
      servers: two,
      agent: (name) => ({ synchronousStandby: nodeOf(name === 'us' ? 'eu' : 'us'), isStrict: true }),
    })
    const { us, eu } = regions
    for (const { database } of regions.sites)
      await (await database.connect('postgres')).query('grant execute on function pg_reload_conf to meridian')
    await billsIn(regions, { 57: eu })
    await regions.until('commits wait for eu', () => us.positions().some(({ synchronous }) => synchronous))
    const app = await us.database.session()
    await app.query(`set application_name = 'meridian test'`)
    await app.query('delete from users where id = 2')
    await onlyUsers(regions, [1, 3])
    // The lock of the check would otherwise have ended only with the timeout of its idle transaction.
    expect(two[1]?.logs()).not.toContain('idle-in-transaction timeout')
  })

  it('reaches a tenant that the home lacks, through a new copy of the home', async () => {
    await using people = await startPeople(servers.slice(0, 2))
    const { regions } = people
    const { us, eu } = regions
    await regions.command(`replication set ${at(AWAY)} --standbys none`)
    await regions.until('the home lacks the tenant', async () => {
      return (
        (await us.sql(`select from members where tenant = ${AWAY} union select from tickets where tenant = ${AWAY}`))
          .length === 0
      )
    })
    // The home does not know this key, so it asks no other region, and the sweep meets an orphan.
    await eu.sql(`alter table bills add foreign key (payer) references users; insert into bills values (${AWAY}, 2)`)
    regions.cutStreams('us', true)
    await remove(regions, us, 1)
    await dropSlots(us, `slot_name !~ 'spare'`)
    regions.cutStreams('us', false)
    await people.swept([2, 3, 4, 5])

    await remove(regions, us, 2)
    await regions.noted(eu, /rows of public.bills refer to a deleted row of public.users/)
    await people.swept([3, 4, 5], regions.sites, 1)
    await eu.sql('delete from bills')
    await people.swept([3, 4, 5])
  })
})
