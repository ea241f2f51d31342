import { describe, expect, it } from 'vitest'
import { ledgerIds } from '../../support/postgres-bank.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { startSchemaRegions } from '../../support/postgres-schemas.ts'

describe('a change of the schema', () => {
  const servers = sharedServers(3, { settings: { wal_retrieve_retry_interval: '200ms' } })

  it('goes on without a region that is lost in the middle, which catches up when it returns', async () => {
    await using shop = await startSchemaRegions({ servers })
    const { regions, bank } = shop
    const { us, eu } = regions
    let isLost = false
    eu.after('schema expand', () => {
      isLost = true
      regions.cutOff('eu', true)
    })
    await shop.migrate('alter table accounts add a int default 1; alter table accounts add b int default 2', '10s')
    await regions.until('the region is lost', () => isLost)
    await regions.failOver('eu')
    await shop.comesTo('done')
    await shop.migrate('alter table accounts drop a', '10s')
    await shop.comesTo('done')
    await regions.until('the new column takes writes', () => us.sql('update accounts set b = 3 where tenant = 1'))
    regions.cutOff('eu', false)
    await shop.sound()
    // A takeover loses what had not left the region. All of it is listed.
    const missing = await bank.missing()
    expect(ledgerIds(await regions.lost())).toEqual(missing)
    expect(missing.filter((id) => bank.acknowledged.get(id) !== 'eu')).toEqual([])
  })

  it('renames and drops tables, adds a partition, and commits nowhere what fails in one database', async () => {
    await using shop = await startSchemaRegions({ servers })
    const { us, eu, sites, until } = shop.regions
    await shop.migrate(`create table cards (tenant bigint, id int, code text, primary key (tenant, id));
      create table events (tenant bigint, day int, primary key (tenant, day)) partition by range (day);
      create table drafts (tenant bigint primary key);`)
    await shop.comesTo('done')
    await until('a card', () => us.sql(`insert into cards values (1, 1, '5')`))
    await shop.migrate(`create table events_1 partition of events for values from (0) to (10);
      drop table drafts; alter table cards rename to passes;`)
    await shop.comesTo('done')
    await until('an event', () => eu.sql('insert into events values (11, 1)'))
    await shop.sound()

    // The trial cannot see this: the lock ends it.
    const holder = await eu.database.session()
    await eu.sql(`set local session_replication_role = replica; update passes set code = 'five'`)
    await holder.query('begin; lock passes in access share mode')
    await shop.migrate('alter table passes alter code type int using code::int')
    await shop.regions.noted(eu, /holds a lock on passes/)
    await holder.query('rollback')
    expect((await shop.comesTo('halted')).note).toContain('invalid input syntax')
    await shop.writes()
    for (const site of sites) expect(await shop.ran(site)).toEqual([])
    await eu.sql(`set local session_replication_role = replica; update passes set code = '5'`)
    await shop.steer('retryRollout')
    await shop.comesTo('done')
    await shop.sound()
    expect(await shop.bank.missing()).toEqual([])
  })

  it('thaws when an owner falls silent in the freeze, and ends when it is back', async () => {
    await using shop = await startSchemaRegions({ servers })
    const { regions, bank } = shop
    const { us, eu } = regions
    await shop.migrate('alter table accounts add a int')
    await shop.comesTo('done')
    let killed: Promise<void> | undefined
    eu.after('pause-writes', () => (killed = eu.stopAgent()))
    await shop.migrate('alter table accounts drop a')
    await regions.until('the agent is killed', () => killed !== undefined)
    await killed
    await regions.noted(us, /waits for the freeze/)
    await bank.wrote(us, 3, [1])
    await eu.startAgent()
    await shop.comesTo('done')
    await shop.writes()
    await shop.sound()
    expect(await bank.missing()).toEqual([])
  })
})
