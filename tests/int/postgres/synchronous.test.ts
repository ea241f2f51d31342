import { COPY_LEASE, value } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { setSynchronous } from '../../../packages/postgres/src/streams/steps/synchronize.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at, ledgerIds, startBank } from '../../support/postgres-bank.ts'
import { nodeOf, sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, Site } from '../../support/postgres-regions.ts'

describe('the synchronous mode', () => {
  const servers = sharedServers(2)

  async function start(synchronousWaitMs: number, isStrict = false): Promise<PostgresRegions> {
    for (const server of servers) {
      const admin = await server.database('postgres').connect('postgres')
      await admin.query('grant alter system on parameter synchronous_standby_names to meridian')
    }
    const regions = await startPostgresRegions({
      servers,
      agent: (name) => ({
        synchronousStandby: nodeOf(name === 'us' ? 'eu' : 'us'),
        isStrict,
        limits: { synchronousWaitMs },
      }),
    })
    if ((servers[0]?.programs.major ?? 0) >= 16)
      await regions.noted(regions.us, /may not set synchronous_standby_names/)
    for (const { database } of regions.sites)
      await (await database.connect('postgres')).query('grant execute on function pg_reload_conf to meridian')
    await regions.open()
    return regions
  }
  const awaited = (regions: PostgresRegions, site: Site, shards: number): Promise<unknown> =>
    regions.until(
      `commits wait for ${site.name}`,
      () => site.positions().filter(({ synchronous }) => synchronous).length === shards,
    )
  /** What a takeover without an operator would do to the range of `us`. */
  const forecast = (regions: PostgresRegions, verdict: RegExp): Promise<unknown> =>
    regions.until(`what-if says ${verdict}`, async () => {
      const { ranges } = JSON.parse(await regions.command('region what-if us --json', [0, 6]))
      return verdict.test(ranges[0].why)
    })
  const waiting = `select from pg_stat_activity where usename = 'app' and wait_event = 'SyncRep'`

  it('loses no acknowledged transaction with its region, also right after a split and a transfer', async () => {
    await using regions = await start(100_000)
    const { us, eu } = regions
    await using bank = await startBank(regions, [1, 42])
    await awaited(regions, eu, 1)
    await regions.command(`shard split ${at(42)}`)
    await awaited(regions, eu, 2)
    // Now each database waits for the other.
    await regions.until('the transfer', () => regions.command(`range transfer ${at(42)} --to eu`), MOVE_ABORTED)
    await bank.wrote(eu, 3, [42])
    await regions.until('the transfer', () => regions.command(`range transfer ${at(42)} --to us`), MOVE_ABORTED)
    await bank.wrote(us, 1)
    regions.cutOff('us', true)
    const admin = await us.database.connect('postgres')
    await regions.until('both writers wait', async () => (await admin.query(waiting)).rowCount === 2)
    // A step that was planned before the database owned any range must not release these commits.
    const lateStep = { kind: 'set-synchronous', names: '', assignments: [] } as const
    await expect(setSynchronous({ db: admin }, lateStep)).rejects.toThrow(/commits go on waiting/)
    const earlier = new Set(bank.unknown)
    await regions.failOver('us')
    await bank.wrote(eu)
    regions.cutOff('us', false)
    await regions.settled()
    expect(await bank.missing()).toEqual([])
    // Those that waited were never acknowledged. Each is listed, unless the cut took only the standby's confirmation.
    const unknown = [...bank.unknown.difference(earlier)]
    const arrived = await eu.sql<{ id: string }>('select id from ledger where id = any($1)', [unknown])
    const found = [...ledgerIds(await regions.lost()), ...arrived.map(({ id }) => id)]
    expect(found).toHaveLength(2)
    expect(unknown).toEqual(expect.arrayContaining(found))
  })

  it('goes on without a standby that is gone, and lets that take over by itself only when it is in step again', async () => {
    await using regions = await start(2_000)
    const { us, eu } = regions
    await using bank = await startBank(regions, [1])
    await awaited(regions, eu, 1)
    const price = await regions.until('tax shows the price', async () =>
      /commit in shop.*/.exec(await regions.command('tax')),
    )
    expect(price[0]).toMatch(/\bus\b.*\beu\b/)
    // A proxy needs no privilege to see how far the standby has confirmed.
    const app = await us.database.connect('app')
    const { flushedLsn, isSynchronous } = await value(app, COPY_LEASE.progressSql)
    expect(isSynchronous).toBe(true)
    await regions.until(
      'it confirms',
      async () => (await value(app, COPY_LEASE.progressSql)).confirmedLsn >= flushedLsn,
    )
    await app.end()
    await regions.command('range policy shop/ --failover auto')
    await forecast(regions, /^its synchronous standby$/)
    regions.cutStreams('eu', true)
    await regions.noted(us, /commits of 1 shard do not wait for eu-pg/)
    await bank.wrote(us)
    await awaited(regions, eu, 0)
    expect(await regions.command('status', [0, 6])).toContain('eu-pg is not in step')

    // The owner is lost too. Its lease is revoked, and the stale standby gets nothing.
    regions.cutOff('us', true)
    await regions.until('the takeover has judged the range', async () =>
      /1 left: eu may lack acknowledged writes/.test(await regions.command('ops list --json')),
    )
    expect(JSON.parse(await regions.command('range list shop --json')).ranges).toMatchObject([{ owner: 'us' }])
    const plan = 'region failover us --even-alive --dry-run --to eu'
    expect(await regions.command(plan, [0, 6])).toMatch(/eu +(chosen|excluded) .*may lack acknowledged writes/)
    expect(JSON.parse(await regions.command(`${plan} --json`, [0, 6])).takes).toMatchObject([
      { candidates: [{ region: 'eu', synchronous: false }] },
    ])

    regions.cutOff('us', false)
    regions.cutStreams('eu', false)
    await forecast(regions, /^its synchronous standby$/)
    regions.cutOff('us', true)
    await bank.wrote(eu)
    expect(await bank.missing([eu])).toEqual([])
  })

  it('acknowledges nothing without the standby in strict mode, also when the slot is lost', async () => {
    await using regions = await start(2_000, true)
    const { us, eu } = regions
    await using bank = await startBank(regions, [1])
    await awaited(regions, eu, 1)
    const admin = await us.database.connect('postgres')
    regions.cutStreams('eu', true)
    await regions.until('the slot is dropped', () =>
      admin.query(
        `select pg_drop_replication_slot(substring(current_setting('synchronous_standby_names'), 'meridian_\\w+'))`,
      ),
    )
    await regions.noted(us, /in strict mode it takes no writes until commits wait for eu-pg/)
    await regions.until('no commit waits', async () => (await admin.query(waiting)).rowCount === 0)
    await expect(us.sql(`insert into ledger values (1, 'alone', 1)`)).rejects.toThrow(/RANGE_FROZEN|NOT_LEADER/)
    const atStandby = new Set((await eu.sql<{ id: string }>('select id from ledger')).map(({ id }) => id))
    expect([...bank.acknowledged.keys()].filter((id) => !atStandby.has(id))).toEqual([])

    regions.cutStreams('eu', false)
    await bank.wrote(us)
    await awaited(regions, eu, 1)
    expect(await bank.missing()).toEqual([])
  })
})
