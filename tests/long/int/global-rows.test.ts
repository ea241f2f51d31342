import { setTimeout as delay } from 'node:timers/promises'
import { homeTenant, install, tablesFile, withDatabase } from '@meridian/postgres'
import { codeOf, messageOf } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED, RANGE_CHANGING } from '../../support/command-error.ts'
import { knownStep } from '../../support/agent-steps.ts'
import { at, reconnecting } from '../../support/postgres-bank.ts'
import { connectWriter, dropSlots, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { Name, PostgresRegions, Site } from '../../support/postgres-regions.ts'
import { arrived, expectHealed, told } from '../../support/postgres-stalls.ts'
import { usersSchema } from '../../support/postgres-users.ts'

/** Runs a statement again and again as the application. `stop` gives the errors other than refusals of the fence. */
function repeat(site: Site, next: (sql: Site['sql']) => Promise<unknown>) {
  const sessions = reconnecting(() => connectWriter(site))
  const stopped = new AbortController()
  const errors: string[] = []
  const running = (async () => {
    for (; !stopped.signal.aborted; await delay(10))
      await next(sessions.sql).catch((error: unknown) => codeOf(error) === '40001' || errors.push(messageOf(error)))
    await sessions.end()
  })()
  const stop = async (): Promise<string[]> => {
    stopped.abort()
    await running
    return errors
  }
  return { stop, [Symbol.asyncDispose]: async () => void (await stop()) }
}

/** The first thousand users are always there, and tenant 60 can refer to them. */
const watch = (site: Site) =>
  repeat(site, async (sql) => {
    const [seen] = await sql<{ count: number }>(
      'select (select count(*)::int from users where id <= 1000) + (select count(*)::int from tags where id = 1) as count',
    )
    if (seen?.count !== 1001) throw new Error(`${site.name} has ${seen?.count} global rows`)
    await sql('insert into members values (60, 1); delete from members where tenant = 60 and user_id = 1')
  })

/** `us` is the home, with a thousand users. This region gets the tenants from 50 on. */
async function spread(regions: PostgresRegions, to: Name): Promise<void> {
  await regions.open()
  await regions.until('the users', () =>
    regions.us.sql(
      `insert into users select n, n from generate_series(1, 1000) n; insert into tags values (1, null, 'a')`,
    ),
  )
  await regions.settled()
  await regions.command(`shard split ${at(50)}`)
  await move(regions, at(50), to)
  await regions.settled()
}

const move = ({ until, command }: PostgresRegions, range: string, to: Name): Promise<string> =>
  until(`${range} moves to ${to}`, () => command(`range transfer ${range} --to ${to}`), MOVE_ABORTED)

/** What `region failover` would do, on one line. */
const failoverPlan = async ({ command }: PostgresRegions, lost: Name): Promise<string> =>
  (await command(`region failover ${lost} --dry-run --even-alive`, [0, 6])).replaceAll(/\s+/g, ' ')

function third({ sites }: PostgresRegions): Site {
  if (sites[2] === undefined) throw new Error('three servers are needed')
  return sites[2]
}

describe('the home', () => {
  const servers = sharedServers(3)
  const two = () => servers.slice(0, 2)

  it.each([
    ['bigint', '50', '60'],
    ['uuid', '50000000-0000-0000-0000-000000000000', '60000000-0000-0000-0000-000000000000'],
    ['text', 'm', 'x'],
  ] as const)('has the global rows with keys of the type %s, and lists those that are lost', async (type, cut, far) => {
    await using regions = await startPostgresRegions({ servers: two(), ...usersSchema(type), adopt: 'us' })
    const { us, eu, until } = regions
    await us.sql(`insert into users values (1, 'ann'); insert into members values ('${homeTenant(type)}', 1), ('${far}', 1);
      insert into tags values (1, null, 'a'), (2, '${far}', 'b')`)
    await regions.open()
    await regions.settled()
    await regions.command(`shard split shop/${cut}`)
    await move(regions, `shop/${cut}`, 'eu')
    await regions.settled()
    expect(await regions.differences()).toEqual([])
    await expect(eu.sql(`insert into tags values (3, null, 'c')`)).rejects.toThrow('NOT_HOME')
    regions.cutStreams('us', true)
    await until('a write', () => us.sql(`insert into users values (2, 'bo'); update tags set name = 'c' where id = 1`))
    regions.cutOff('us', true)
    await regions.failOver('us')
    regions.cutOff('us', false)
    await regions.settled()
    const lost = await regions.lost()
    expect(lost.map(({ document }) => document.changes?.map(({ table }) => table))).toEqual([['users', 'tags']])
    const script = await regions.command(`quarantine list --shard ${lost[0]?.shardId} --sql`)
    await until('the script', () => eu.sql(script))
    await arrived(regions, us, `tags where name = 'c'`)
    expect(await regions.differences()).toEqual([])
  })

  it('moves under writes, and so do tenants that refer to the newest users', async () => {
    await using regions = await startPostgresRegions({ servers, ...usersSchema() })
    const { us, sites, until } = regions
    await spread(regions, 'eu')
    await using stack = new AsyncDisposableStack()
    const acknowledged: [number, Name][] = []
    let last = 1000
    const signUp = (site: Site) =>
      repeat(site, async (sql) => {
        const id = ++last
        await sql('insert into users values ($1)', [id])
        acknowledged.push([id, site.name])
      })
    const join = (site: Site) =>
      repeat(site, async (sql) => {
        const [seen] = await sql<{ orphans: number }>(
          `with joined as (insert into members select 60, max(id) from users on conflict (tenant, user_id) do update set tenant = 60)
           select count(*)::int as orphans from members left join users on id = user_id where id is null`,
        )
        if (seen?.orphans !== 0) throw new Error(`${site.name} serves members without their users`)
      })
    const writers = [...sites.map(signUp), ...sites.map(join)].map((each) => stack.use(each))
    const copies = sites.map((site) => site.count('copy-rows'))
    // The home is a third database, the target, and the source.
    for (const to of ['ap', 'us', 'eu'] as const) await move(regions, at(50), to)
    for (const to of ['ap', 'eu', 'us'] as const) {
      await move(regions, 'shop/', to)
      await until(`${to} writes users`, () => acknowledged.at(-1)?.[1] === to)
    }
    // A freeze may end a session, and then its write is not acknowledged.
    const errors = (await Promise.all(writers.map(({ stop }) => stop()))).flat()
    expect(errors.filter((text) => !text.includes('terminat'))).toEqual([])
    await regions.settled()
    expect(await regions.differences()).toEqual([])
    const ids = acknowledged.map(([id]) => id)
    expect(await us.sql('select unnest($1::int[]) except select id from users', [ids])).toEqual([])
    expect(sites.map((site) => site.count('copy-rows'))).toEqual(copies)
  })

  it('holds a move back until its stream has brought the target what the source had', async () => {
    await using regions = await startPostgresRegions({ servers, ...usersSchema() })
    const [{ us, eu, until }, ap] = [regions, third(regions)]
    await spread(regions, 'eu')
    // Both streams stop between the same two marks, so the transfer gets as far as its barrier.
    const blockers = await Promise.all([ap, eu].map(({ database }) => database.session('meridian')))
    for (const [id, blocker] of blockers.entries())
      await blocker.query(`begin; select from users where id = ${id + 2} for update`)
    await us.sql(`update users set mail = 'x' where id = 2; insert into users values (2000); commit;
      update users set mail = 'y' where id = 3`)
    await arrived(regions, eu, 'users where id = 2000')
    await until('a member', () => eu.sql('insert into members values (60, 2000)'))
    const moved = move(regions, at(50), 'ap')
    await until('the transfer has frozen and thawed', () => {
      const frozenAt = eu.steps.indexOf(knownStep('freeze-fence'))
      return frozenAt >= 0 && eu.steps.includes(knownStep('open-fence'), frozenAt)
    })
    await expect(ap.sql('insert into members values (60, 1)')).rejects.toThrow('NOT_LEADER')
    for (const blocker of blockers) await blocker.query('rollback')
    await moved
    expect(await ap.sql('select from users where id = 2000')).toHaveLength(1)
  })

  it('does not keep tenants from moving between two databases that have the same of it, while it is away', async () => {
    await using regions = await startPostgresRegions({ servers, ...usersSchema() })
    const [{ us, eu, until }, ap] = [regions, third(regions)]
    await spread(regions, 'eu')
    await us.stopAgent()
    await until('both have its last mark', async () => {
      const [last] = await us.sql(`select n, boot from meridian.mark where term = ''`)
      const seen = [eu, ap].map((site) =>
        site.sql('select from meridian.mark where (n, boot) = ($1, $2)', [last?.['n'], last?.['boot']]),
      )
      return (await Promise.all(seen)).every((found) => found.length > 0)
    })
    regions.cutStreams('us', true)
    await move(regions, at(50), 'ap')
    await until('the tenant is served', () => ap.sql('insert into members values (60, 1)'))
  })

  it('is copied again without a gap for tenants, after a lost slot and after `recopy`', async () => {
    await using regions = await startPostgresRegions({ servers: two(), ...usersSchema() })
    const { us, eu, until } = regions
    await spread(regions, 'eu')
    await using watcher = watch(eu)
    const untouched = 'select xmin from users where id = 500'
    const before = await eu.sql(untouched)
    await us.sql(`insert into users values (1001, 'gone'); insert into tags values (2, null, 'gone')`)
    await arrived(regions, eu, 'users where id = 1001')
    regions.cutStreams('us', true)
    await dropSlots(us, `slot_name !~ 'spare'`)
    await us.sql(`update users set mail = null where id = 2; update users set mail = 2 where id = 3; update users set mail = 3 where id = 2;
      delete from users where id = 1001; insert into users values (1002, 'gone'); delete from tags where id = 2`)
    regions.cutStreams('us', false)
    await arrived(regions, eu, 'users where id = 1002')
    await regions.settled()
    expect(await regions.differences()).toEqual([])

    await eu.sql(`set local session_replication_role = replica; update users set mail = 'wrong' where id = 1`)
    // The agent dies between the slot and the commit.
    const blocker = await eu.database.session('meridian')
    await eu.sql(`set local session_replication_role = replica; insert into tags values (3, null, 'extra')`)
    await blocker.query('begin; select from tags where id = 3 for update')
    await regions.command(`postgres recopy ${eu.database.url()} --shard ${us.positions()[0]?.shardId} --yes`)
    await arrived(regions, eu, `meridian.stream where document ? 'isFilling'`)
    await eu.stopAgent()
    await blocker.query('rollback')
    await eu.startAgent()
    await until('the row is right', async () => (await eu.sql(`select from users where mail = 'wrong'`)).length === 0)
    await regions.settled()
    expect(await regions.differences()).toEqual([])
    expect(await eu.sql(`select from meridian.stream where document ? 'isFilling'`)).toEqual([])
    expect(await watcher.stop()).toEqual([])
    expect(await eu.sql(untouched)).toEqual(before)
  })

  it('is lost with its region: tenants go on, a third database goes back without a gap, and orphans are named', async () => {
    await using regions = await startPostgresRegions({ servers, ...usersSchema() })
    const [{ us, eu, until }, ap] = [regions, third(regions)]
    await spread(regions, 'ap')
    await regions.command(`shard split ${at(20)}`)
    await regions.command('range standbys shop/ --set eu,ap')
    await regions.settled()
    await regions.command(`range standbys ${at(20)} --set eu`)
    await regions.command(`range policy ${at(20)} --max-lag any`)
    await regions.settled(1)
    await using watcher = watch(ap)
    regions.cutStreams('eu', true)
    await until('a user', () => us.sql('insert into users values (2000)'))
    await arrived(regions, ap, 'users where id = 2000')
    await until('a member', () => ap.sql('insert into members values (61, 2000)'))
    // The plan compares heartbeats, and the next one may be 200 ms away.
    const [{ ms }] = await us.sql('select meridian.now_ms()::float8 as ms')
    await until('ap has a later heartbeat', () => ap.positions().some(({ globalRows }) => globalRows?.wallMs > ms))
    regions.cutOff('us', true)
    regions.cutStreams('eu', false)
    // The tenants first, while there is no home.
    await until('a tenant is served', () => eu.sql('insert into members values (20, 1)'))
    await until('the plan prefers the newer global rows', async () => {
      const plan = await failoverPlan(regions, 'us')
      expect(plan).toMatch(/ap +chosen.*has the newest global rows.*eu +possible.*has older global rows than ap/)
      return true
    })
    await regions.failOver('us', 'eu')
    await until('the new home takes writes', () => eu.sql('insert into users values (2001)'))
    await arrived(regions, ap, 'users where id = 2001')
    regions.cutOff('us', false)
    await until('two standbys again', () => regions.command(`range standbys ${at(20)} --set us,ap`), RANGE_CHANGING)
    await regions.settled()
    expect(await regions.differences()).toEqual(['members (tenant, user_id)=(61, 2000) orphan'])
    await ap.sql('create table stray ()')
    const urls = regions.sites.map(({ database }) => database.url()).join(' ')
    expect(await regions.command(`postgres verify ${urls} --timeout 60s`, [6])).toMatch(
      /\(61, 2000\) of members refers to a row of users that is gone.*the table stray is of no kind/s,
    )
    await until('the list is exact', async () => (await regions.lost()).length === 1)
    const [lost] = await regions.lost()
    await eu.sql(await regions.command(`quarantine list --shard ${lost?.shardId} --sql`))
    expect(await regions.differences()).toEqual([])
    expect(await watcher.stop()).toEqual([])
  })

  it('is missing in a database that had tenants before the first global table: they stay closed there until it has a copy', async () => {
    const agent = () => ({ limits: { idleMs: 1_000, deleteAfterMs: 1_500 } })
    const schema = `create table users (id int primary key); create table notes (tenant bigint primary key)`
    await using regions = await startPostgresRegions({ servers, schema, tables: ['notes'], agent })
    const [{ us, eu, until, command }, ap] = [regions, third(regions)]
    await regions.open(['eu'])
    await regions.settled(1)
    await command(`shard split ${at(50)}`)
    await move(regions, at(50), 'eu')
    await command(`range standbys ${at(50)} --set ap`)
    await arrived(regions, ap, `meridian.copy where document ->> 'state' = 'following'`)
    await us.sql('insert into users values (1)')
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], global: ['users'] })
    for (const { address } of regions.sites)
      await withDatabase(address, (db) => install(db, file, { keyType: 'bigint' }))
    await arrived(regions, eu, 'users')
    await regions.noted(ap, /no standby of the home.*meridian replication set shop\/ --standbys/)
    expect(await command(`range transfer ${at(50)} --to ap`, [1, 2, 4])).toMatch(
      /no standby of the home|no copy of the global rows/,
    )

    await until('ap could take over', () =>
      ap.positions().every(({ installing, obstacle }) => !installing && !obstacle),
    )
    regions.cutOff('eu', true)
    expect(await failoverPlan(regions, 'eu')).toContain('lacks the global rows')
    await regions.failOver('eu')
    await regions.noted(ap, /stays closed without the global rows/)
    await expect(ap.sql('insert into notes values (60)')).rejects.toThrow('NOT_LEADER')
    await command('replication set shop/ --standbys eu,ap')
    expect(await until('the tenant is served', () => ap.sql('insert into notes values (60); table users'))).toEqual([
      { id: 1 },
    ])

    regions.cutOff('eu', false)
    await until('eu leaves the tenants', () => command(`range standbys ${at(50)} --set us`), RANGE_CHANGING)
    await until('eu leaves the home', () => command('range standbys shop/ --set ap'), RANGE_CHANGING)
    await until('its global rows are deleted', async () => (await eu.sql('select from users')).length === 0)
  })

  it('is set aside at a global row that a standby refuses, and copied again after the remedy', async () => {
    await using regions = await startPostgresRegions({ servers: two(), ...usersSchema() })
    const { us, eu } = regions
    await spread(regions, 'eu')
    await eu.sql(`alter table users add constraint polite check (mail <> 'rude')`)
    await using watcher = watch(eu)
    await us.sql(`insert into users values (2000, 'rude')`)
    expect(await told(regions, eu, 'the row (id)=(2000) of users')).toContain(
      'tenant 0, which has the global rows, is set aside',
    )
    const followsHome = (): boolean => eu.positions().some(({ globalRows }) => globalRows?.following === true)
    expect(followsHome()).toBe(false)
    await us.sql(`update users set mail = 'kind' where id = 2000`)
    await expectHealed(regions)

    await eu.sql(`alter table tags add constraint polite check (name <> 'rude')`)
    await regions.until('a write', () => us.sql(`insert into tags values (2, 5, 'rude')`))
    await told(regions, eu, 'tenant 5 is set aside')
    await regions.until('the global rows follow without that tenant', followsHome)
    expect(await watcher.stop()).toEqual([])
  })
})
