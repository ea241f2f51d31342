import { TEST_PASSWORD } from '@meridian/postgres/testing'
import pg from 'pg'
import { describe, expect, it } from 'vitest'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { ledgerIds, startBank } from '../../support/postgres-bank.ts'
import { startReading } from '../../support/postgres-reads.ts'
import { nodeOf, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, Site } from '../../support/postgres-regions.ts'
import { run } from '../../support/run-command.ts'

const forceOpen = async (regions: PostgresRegions, ...sites: Site[]) => {
  const urls = sites.map(({ database }) => database.url()).join(' ')
  return JSON.parse(await regions.command(`postgres force-open ${urls} --for 1h --reason outage --json`))
}
const isForced = async (site: Site) => (await site.sql('select from meridian.forced where ended_ms is null')).length > 0

/** Stops the agent, and spares the test the wait for the end of its lease. */
async function abandon(site: Site): Promise<void> {
  await site.stopAgent()
  await site.sql(
    `select setval('meridian.calm', 0, false), setval('meridian.lease_' || n, 1) from generate_series(1, 32) n`,
  )
}

describe('the emergency exit', () => {
  const servers = sharedServers(2)

  it('serves through a proxy without any agent, is loud, and ends when the agent is back', async () => {
    await using stack = new AsyncDisposableStack()
    const { regions, connect } = await startReading(stack, servers)
    const { us, eu } = regions
    await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
    await regions.settled()
    const { port } = await connect()
    await eu.stopAgent()
    await abandon(us)
    await expect(us.sql('update accounts set balance = 1 where tenant = 1')).rejects.toThrow('NO_REGION_LEASE')
    expect((await run('127.0.0.1:1', `postgres force-open ${us.database.url()} --for 1h`)).exit).toBe(2)
    const { stdout } = await run('127.0.0.1:1', `postgres force-open ${us.database.url()} --for 1h --reason outage`)
    expect(stdout).toMatch(/is forced open until 20.*No other database was checked/s)

    const warningsAtLogin = async () => {
      const warnings: unknown[] = []
      const client = new pg.Client({
        host: '127.0.0.1',
        port,
        user: 'app',
        password: TEST_PASSWORD,
        database: 'shop/1',
      })
      await client.on('notice', ({ message }) => warnings.push(message)).connect()
      await client.end()
      return warnings
    }
    await regions.until('the proxy has looked', async () => (await warningsAtLogin()).length > 0)
    expect(await warningsAtLogin()).toEqual([expect.stringMatching(/forced open until .*: outage/)])
    const [tenant, app] = [await connect('shop/1'), await connect()]
    expect(await failure(tenant, 'update accounts set balance = 5 where tenant = 1')).toBe('none')
    expect(await one(app, 'select balance from accounts where tenant = 1')).toBe(5)
    expect(await failure(app, 'insert into people values (3)')).toBe('none')
    expect(await failure(app, 'insert into members values (1, 3)')).toBe('none')
    expect(await failure(app, 'delete from people where id = 1')).toBe('none')
    expect(await one(app, 'select count(*)::int from people')).toBe(2)
    await app.query(`set meridian.max_age = '1h'`)
    expect(await one(app, 'select sum(balance)::int from accounts')).toBe(1005)
    await expect(us.sql('update accounts set balance = 1 where tenant = 57')).rejects.toThrow('NOT_LEADER')

    // Only the other database's agent can tell.
    await eu.startAgent()
    await regions.until('status tells', async () =>
      /us-pg is forced open/.test(await regions.command('status', [0, 6])),
    )
    await regions.command('status', [6])

    await us.startAgent()
    await regions.until('the order ends', async () => !(await isForced(us)))
    await regions.settled()
    expect(await one(tenant, 'update accounts set balance = 6 where tenant = 1 returning balance')).toBe(6)
    await regions.until('status is silent', async () => !/forced open/.test(await regions.command('status', [0, 6])))
    expect(await warningsAtLogin()).toEqual([])
    const events = await regions.until('both events', async () => {
      const told = await regions.command('events --type database.* --json')
      return told.includes('database.forced_ended') && told
    })
    expect(events.match(/the database of us-pg was forced open from .*? as meridian: outage/g)).toHaveLength(1)
    expect(await regions.command('audit log --json', [0, 6])).toContain('/forced-open/us-pg')
    await regions.until('all rows arrive', async () => (await regions.differences()).length === 0)
  })

  it('frees the commits of a synchronous owner beside its agent, and keeps the standby from taking over', async () => {
    for (const server of servers) {
      const admin = await server.database('postgres').connect('postgres')
      await admin.query('grant alter system on parameter synchronous_standby_names to meridian')
    }
    await using regions = await startPostgresRegions({
      servers,
      agent: (name) => (name === 'us' ? { synchronousStandby: nodeOf('eu'), isStrict: true } : {}),
    })
    const { us, eu } = regions
    await (await us.database.connect('postgres')).query('grant execute on function pg_reload_conf to meridian')
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.command('range policy shop/ --failover auto')
    const forecast = (verdict: RegExp) =>
      regions.until(`what-if says ${verdict}`, async () =>
        verdict.test(JSON.parse(await regions.command('region what-if us --json', [0, 6])).ranges[0].why),
      )
    await forecast(/^its synchronous standby$/)
    await regions.command('takeovers pause --for 1h --reason test')
    regions.cutOff('us', true)
    await regions.noted(us, /no valid region lease/)
    expect(await forceOpen(regions, us, eu)).toMatchObject({ endedSessions: 1, shards: [{ state: 'open' }] })
    await bank.wrote(us)

    regions.cutStreams('us', false)
    await regions.until('the standby has read the order', async () =>
      /us-pg is forced open/.test(await regions.command('status', [0, 6])),
    )
    // It remembers. The forecast makes the server ask it.
    regions.cutStreams('us', true)
    await regions.command('region what-if us', [0, 6])
    await regions.command('takeovers resume')
    await regions.until('the takeover has judged the range', async () =>
      /1 left: eu sees that/.test(await regions.command('ops list --json')),
    )
    await bank.wrote(us)

    regions.cutOff('us', false)
    await regions.until('the order ends', async () => !(await isForced(us)))
    await forecast(/^its synchronous standby$/)
    await bank.wrote(us)
    expect(new Set(bank.acknowledged.values())).toEqual(new Set(['us']))
    expect(await bank.missing()).toEqual([])
  })

  it('lists exactly the forced transactions after a takeover, across a crash', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await regions.settled()
    const write = (site: Site, id: string) => site.sql('insert into ledger values (1, $1)', [id])
    await regions.until('a write', () => write(us, 'kept'))
    await regions.until('it arrives', async () => (await eu.sql('select from ledger')).length === 1)
    regions.cutOff('us', true)
    await abandon(us)
    await regions.failOver('us')
    await regions.until('eu writes', () => write(eu, 'new'))
    const both = `${us.database.url()} ${eu.database.url()}`
    expect(await regions.command(`postgres force-open ${both} --for 1h --reason outage`, [2])).toContain(
      'taken the ranges over',
    )

    await forceOpen(regions, us)
    await write(us, 'a')
    await servers[0].kill()
    await servers[0].start()
    await forceOpen(regions, us)
    await regions.until('a write after the crash', () => write(us, 'b'))
    await us.startAgent()
    await regions.noted(us, /forced open until/)
    await write(us, 'c')

    regions.cutOff('us', false)
    expect(ledgerIds(await regions.lost())).toEqual(['a', 'b', 'c'])
    await expect(write(us, 'd')).rejects.toThrow('NOT_LEADER')
    await regions.until('the order ends', async () => !(await isForced(us)))
    expect(await regions.command(`postgres force-close ${us.database.url()}`)).toContain('Nothing to do')
  })
})
