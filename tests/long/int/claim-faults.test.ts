import { startPostgres } from '@meridian/postgres/testing'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { leaveBehind, runAsAdmin } from '../../support/physical-standby.ts'
import { FINISHING, interceptQueries, STEPS } from '../../support/postgres-mixed.ts'
import { SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { nodeOf, sharedServers } from '../../support/postgres-regions.ts'
import type { RegionsOptions, Site } from '../../support/postgres-regions.ts'

// Tenant 57 is in `eu`. The home and all other tenants begin in `us`.

const DUPLICATE = { code: '23505', constraint: 'one_slug' }
/** The query of the agents' regular repair, which would sooner or later claim every value. */
const REPAIR = /declare differences/
const take = (tenant: number, slug: string) => `insert into events values (${tenant}, '${slug}')`
const claimants = async (site: Site) =>
  (await site.sql(`select tenant::int from meridian.claim where index_name = 'one_slug' order by 1`)).map(
    ({ tenant }) => tenant,
  )

let databases = 0

async function start(
  stack: AsyncDisposableStack,
  { servers, ...options }: Pick<RegionsOptions, 'servers' | 'agent' | 'members'>,
) {
  const schema = `${SCHEMA}; create table events (tenant bigint, slug text constraint one_slug unique, primary key (tenant, slug))`
  const tables = ['accounts', 'members', 'events']
  const started = await startReading(stack, servers, { ...options, database: `claims_${++databases}`, schema, tables })
  const { until, command, sites, settled } = started.regions
  await until('the move', () => command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  const claims = `postgres claims ${sites.map(({ database }) => database.url()).join(' ')}`
  await command(`${claims} --on`)
  await until(
    'the claims are filled',
    async () => (await command(claims)).match(/one_slug is claimed/g)?.length === sites.length,
  )
  await settled()
  return { ...started, faults: interceptQueries(stack), eu: await (await started.startProxy('eu')).connect('shop/57') }
}

describe('a takeover', () => {
  const servers = sharedServers(3)

  it.each(['its requests', 'its rows'])(
    'of the home gets a lost claim back from %s, and waits for that',
    async (source) => {
      await using stack = new AsyncDisposableStack()
      const { regions, startProxy, faults, eu } = await start(stack, { servers })
      const { until, command } = regions
      const [, , ap] = regions.sites
      await until('the restriction', () => command('tenant restrict shop/57 --to eu --force'), MOVE_ABORTED)
      await until(
        'the copy is deleted',
        async () => (await ap.sql('select from accounts where tenant = 57')).length === 0,
      )
      regions.cutStreams('ap', true)
      await eu.query(take(57, 'summit'))
      if (source === 'its rows')
        await regions.eu.sql(
          `delete from meridian.mixed_request; select setval('meridian.mixed_forgotten', meridian.now_ms())`,
        )
      regions.cutOff('us', true)
      regions.cutStreams('ap', false)

      faults.failing = new RegExp(`${REPAIR.source}|jsonb_populate_recordset\\(null::meridian.claim`)
      await regions.failOver('us', 'ap')
      for (const tenant of [0, 1]) await regions.fenceOpen(ap, tenant)
      expect(await claimants(ap)).toEqual([])
      await expect(ap.sql(take(1, 'summit'))).rejects.toThrow('CLAIMS_IN_DOUBT')
      const held = (await (await startProxy('ap')).connect('shop/1'))
        .query(take(1, 'summit'))
        .catch((error: unknown) => error)
      await regions.noted(ap, /accepts no new unique values until/)
      faults.failing = source === 'its rows' ? REPAIR : new RegExp(`${REPAIR.source}|declare claims`)
      expect(await held).toMatchObject(DUPLICATE)
      await eu.query(take(57, 'next'))
      expect(await claimants(ap)).toEqual([57, 57])
    },
  )

  it('of the home gives a claim to the tenant that has the row, in whichever order the outcomes have arrived', async () => {
    await using stack = new AsyncDisposableStack()
    const { regions, startProxy, faults, eu } = await start(stack, { servers })
    const { until, command } = regions
    const [, , ap] = regions.sites
    await until('the second move', () => command('tenant move shop/58 --to eu'), MOVE_ABORTED)
    for (const tenant of [57, 58]) {
      await until('the restriction', () => command(`tenant restrict shop/${tenant} --to eu --force`), MOVE_ABORTED)
      await regions.settled(0)
    }
    const earlier = await (await startProxy('eu')).connect('shop/58')
    await earlier.query(take(58, 'summit'))
    await until('ap has the claim', async () => (await claimants(ap)).join() === '58')
    regions.cutStreams('ap', true)
    await earlier.query('delete from events where tenant = 58')
    await eu.query(take(57, 'summit'))
    await regions.eu.sql(
      `update meridian.mixed_request set at_ms = meridian.now_ms() where document @> '{"changes": [{"new": null}]}'`,
    )
    regions.cutOff('us', true)
    regions.cutStreams('ap', false)

    faults.failing = REPAIR
    await regions.failOver('us', 'ap')
    await regions.fenceOpen(ap, 0)
    await until('the doubt has ended', async () => (await ap.sql('table meridian.claim_doubt')).length === 0)
    expect(await claimants(ap)).toEqual([57])
  })

  it('of the home makes the former home copy its global rows again, if it has lost only a claim', async () => {
    await using stack = new AsyncDisposableStack()
    const { regions, faults } = await start(stack, { servers: servers.slice(0, 2) })
    const { us, eu, until } = regions
    const claim = (tenant: number) => `insert into meridian.claim values ('one_slug', md5('summit')::uuid, ${tenant})`
    faults.failing = REPAIR
    regions.cutStreams('us', true)
    await us.sql(claim(1))
    regions.cutOff('us', true)
    await regions.failOver('us')
    await regions.fenceOpen(eu, 0)
    await eu.sql(claim(57))
    regions.cutOff('us', false)
    await until('the former home has the claim of the new one', async () => (await claimants(us)).join() === '57')
    expect(regions.log.filter((line) => line.includes('set aside'))).toEqual([])
  })

  it('that loses the freeing of a value which another tenant has taken is reported as a duplicate', async () => {
    await using stack = new AsyncDisposableStack()
    const { regions, connect, eu } = await start(stack, { servers })
    const { us, until } = regions
    const [, , ap] = regions.sites
    const hasRow = async (site: Site) => (await site.sql('select from events where tenant = 57')).length > 0
    await eu.query(take(57, 'summit'))
    await until('ap has the row', () => hasRow(ap))
    regions.cutStreams('ap', true)
    await eu.query('delete from events')
    await until('us has the deletion', async () => !(await hasRow(us)))
    await (await connect('shop/1')).query(take(1, 'summit'))
    regions.cutOff('eu', true)
    regions.cutStreams('ap', false)
    await regions.failOver('eu', 'ap')
    await regions.noted(ap, /one_slug has 1 value that another region has too, such as one of tenant 57 and tenant 1/)
  })

  it('of the origin keeps the claim of a row that has survived, although its prepared transaction is rolled back', async () => {
    await using stack = new AsyncDisposableStack()
    const { regions, faults, eu } = await start(stack, { servers: servers.slice(0, 2) })
    const { us, until } = regions
    faults.failing = new RegExp(`${REPAIR.source}|${FINISHING.source}`)
    eu.query(take(57, 'summit')).catch(() => {})
    await until('the row has arrived', async () => (await us.sql('select from events')).length === 1)
    regions.cutOff('eu', true)
    await regions.failOver('eu')
    await until('the value is claimed', async () => (await claimants(us)).join() === '57')
  })
})

describe('a promotion of the home', () => {
  const others = sharedServers(1)

  it('waits for a silent database whose claim it has lost', async () => {
    await using stack = new AsyncDisposableStack()
    const first = stack.use(await startPostgres())
    const second = stack.use(await startPostgres({ standbyOf: first }))
    const { regions, faults, eu } = await start(stack, { servers: [first, ...others], members: { us: [second] } })
    const { us, until } = regions
    faults.failing = REPAIR
    await leaveBehind(first, second, until)
    await eu.query(take(57, 'summit'))
    regions.cutStreams('eu', true)
    await first.kill()
    await runAsAdmin(second, 'select pg_promote()')
    await regions.fenceOpen(us, 1)
    await regions.noted(us, /accepts no new unique values until .* it waits for an answer or a takeover of eu-pg/)
    const refusal = await us.sql(take(1, 'summit')).catch((error: unknown) => error)
    regions.cutStreams('eu', false)
    expect(refusal).toMatchObject({ message: 'meridian: CLAIMS_IN_DOUBT' })
    await until('the value is claimed', async () => (await claimants(us)).join() === '57')
  })
})

describe('synchronous mode', () => {
  const servers = sharedServers(2)

  it('gives a value to one of two regions that wait for each other, in either order', async () => {
    await using stack = new AsyncDisposableStack()
    for (const server of servers) {
      const admin = await server.database('template1').connect('postgres')
      await admin.query(`grant alter system on parameter synchronous_standby_names to meridian;
        grant execute on function pg_reload_conf to meridian`)
      await admin.end()
    }
    const agent = (name: string) => ({ synchronousStandby: nodeOf(name === 'us' ? 'eu' : 'us') })
    const { regions, connect, faults, eu } = await start(stack, { servers, agent })
    const { until, sites } = regions
    const us = await connect('shop/1')
    const isWaiting = async (site: Site) =>
      (await site.sql(`select where current_setting('synchronous_standby_names') <> ''`)).length > 0
    for (const site of sites) await until(`commits of ${site.name} wait`, () => isWaiting(site))
    await until(
      'the home knows',
      async () => (await regions.us.sql('table meridian.has_synchronous'))[0].last_value === '1',
    )
    faults.failing = REPAIR

    await eu.query(take(57, 'plain'))
    expect(await claimants(regions.us)).toEqual([57])

    // A home that was taken over never gets a confirmation, so the prepared transaction must end without one.
    const holder = await regions.eu.database.connect('postgres')
    await holder.query(`set application_name = 'meridian check'; begin; lock meridian.claim in share mode`)
    const unconfirmed = eu.query(take(57, 'unconfirmed'))
    await until('the claim has committed', async () => (await claimants(regions.us)).length === 2)
    expect(await isWaiting(regions.us)).toBe(true)
    await holder.end()
    await unconfirmed

    // The commit at the home waits for the apply worker of eu, and that for the open transaction.
    await eu.query(`begin; ${take(57, 'first')}`)
    const first = us.query(take(1, 'first'))
    const blocked = `select from pg_stat_subscription where pg_blocking_pids(pid) <> '{}'`
    await until('the apply worker waits', async () => (await regions.eu.sql(blocked)).length > 0)
    await expect(eu.query('commit')).rejects.toMatchObject({ code: expect.stringMatching(/23505|40001/) })
    await first

    // The commit in eu waits for the apply worker of the home, and that for a writer who waits for the prepared claim.
    let second: Promise<unknown> | undefined
    const action = async () => {
      second = us.query(take(1, 'second')).catch((error: unknown) => error)
      const waiting = `select from pg_locks where not granted and 0 = any(pg_blocking_pids(pid))`
      await until('the writer waits', async () => (await regions.us.sql(waiting)).length > 0)
    }
    faults.held = { query: STEPS.prepared, earlier: [], action }
    await eu.query(take(57, 'second'))
    expect(await second).toMatchObject(DUPLICATE)

    for (let round = 0; round < 10; round++) {
      const results = await Promise.allSettled([
        us.query(take(1, `race ${round}`)),
        eu.query(take(57, `race ${round}`)),
      ])
      expect(results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))).toMatchObject([
        DUPLICATE,
      ])
    }
    expect(regions.log.filter((line) => line.includes('has held up a stream'))).toEqual([])
  })
})
