import { uninstallObjections } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { MOVE_ABORTED, RANGE_CHANGING } from '../../support/command-error.ts'
import { at, startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'

const served = (site: Site): number => site.positions().filter(({ role }) => role === 'serving').length

describe('ranges in PostgreSQL servers that demand TLS', () => {
  const servers = sharedServers(3, { tls: true })

  it('are split and moved while they take writes, and each standby copies only once', async () => {
    await using regions = await startPostgresRegions({ servers, agent: () => ({ limits: { settleMs: 60_000 } }) })
    const { us, eu, sites } = regions
    await regions.open()
    await using bank = await startBank(regions, [1, 42])
    await regions.settled()
    // The stream takes this standby through both splits without its agent.
    await eu.stopAgent()
    await regions.command(`shard split ${at(42)}`)
    await regions.until('the second split', () => regions.command(`shard split ${at(43)}`), RANGE_CHANGING)
    await eu.startAgent()
    await regions.settled()
    for (const site of [eu, us]) {
      await regions.until(
        'the transfer',
        () => regions.command(`range transfer ${at(42)} --to ${site.name}`),
        MOVE_ABORTED,
      )
      await bank.wrote(site, 3, [42])
      await regions.settled()
    }
    await bank.wrote(us)
    expect(await bank.missing()).toEqual([])
    expect(sites.map((site) => site.count('copy-rows'))).toEqual([0, 1, 1])
    expect(await regions.lost()).toEqual([])
  })

  it('move with keys of every type, foreign keys, identity columns and partitions', async () => {
    for (const [column, keyType, stays, moves, bound] of [
      ['integer', 'bigint', '9', '10', '10'],
      ['uuid', 'uuid', `7${'f'.repeat(31)}`, `8${'0'.repeat(31)}`, '8'],
      // In English, B comes after a.
      ['text collate "und-x-icu"', 'text', 'B', 'a', 'a'],
    ] as const) {
      const schema = `
        create table customers (tenant ${column}, id int generated always as identity, primary key (tenant, id));
        create table orders (tenant ${column}, customer int, day int, primary key (tenant, customer, day),
          foreign key (tenant, customer) references customers on delete cascade) partition by range (day);
        create table early partition of orders for values from (0) to (5);
        create table late partition of orders default`
      const tables = ['customers', 'orders']
      await using regions = await startPostgresRegions({
        servers: servers.slice(0, 2),
        schema,
        tables,
        keyType,
        adopt: 'us',
      })
      const { us, eu } = regions
      await eu.sql('alter table customers alter id restart 1000')
      const order = (site: Site, tenant: string): Promise<unknown> =>
        site.sql(
          `with made as (insert into customers values ($1) returning *)
           insert into orders select tenant, id, day from made, unnest(array[1, 9]) day`,
          [tenant],
        )
      for (const tenant of [stays, moves]) await order(us, tenant)
      await regions.open()
      await regions.settled()
      await regions.until('the split', () => regions.command(`shard split shop/${bound}`), RANGE_CHANGING)
      await regions.until('the transfer', () => regions.command(`range transfer shop/${bound} --to eu`), MOVE_ABORTED)
      await regions.until('the new owner takes writes', () => order(eu, moves))
      await regions.until('the old one keeps its part', () => order(us, stays))
      const refusal = await regions.until('the old one has heard of the commit', async () => {
        const outcome = await order(us, moves).then(() => 'written', String)
        return !outcome.includes('RANGE_FROZEN') && outcome
      })
      expect(refusal).toContain('NOT_LEADER')
      await expect(order(eu, stays)).rejects.toThrow('NOT_LEADER')
      // Rows change their partition, and a delete cascades.
      await regions.until('the new owner changes rows', () =>
        eu.sql('update orders set day = 7 where day = 1 and customer >= 1000; delete from customers where id = 2'),
      )
      await regions.settled()
      expect(await regions.differences()).toEqual([])
      const days = await us.sql('select array_agg(day order by day) as days from orders')
      expect(days).toEqual([{ days: [1, 1, 7, 9, 9, 9] }])
    }
  })

  it('open the parts of a split while an older transaction runs, and the streams survive its commit', async () => {
    await using regions = await startPostgresRegions({ servers: servers.slice(0, 2) })
    const { us } = regions
    await regions.open()
    await using bank = await startBank(regions, [1, 42])
    await regions.until('the split', () => regions.command(`shard split ${at(42)}`), RANGE_CHANGING)
    await regions.until('both parts are open', () => served(us) === 2)
    await regions.settled()
    // It writes to another shard before the split, and commits after it.
    const old = await us.database.session()
    await old.query('begin; insert into accounts values (1, 3, 0)')
    await regions.until('the second split', () => regions.command(`shard split ${at(43)}`), RANGE_CHANGING)
    await regions.until('all parts are open', () => served(us) === 3)
    await bank.wrote(us)
    await old.query('delete from accounts where id = 3; commit')
    await regions.settled()
    expect(await bank.missing()).toEqual([])
  })

  it('are deleted where they are not followed, with their slots, and no delete reaches another region', async () => {
    await using regions = await startPostgresRegions({
      servers,
      unfollowGraceMs: 0,
      agent: (name) => ({ limits: { idleMs: 2_000, ...(name === 'us' && { deleteAfterMs: 0 }) } }),
    })
    const {
      us,
      eu,
      sites: [, , ap = expect.unreachable()],
    } = regions
    await regions.open()
    await regions.until('the range takes writes', () => us.sql('insert into accounts values (1, 1, 0), (2, 1, 0)'))
    await regions.settled()
    const counts = (): Promise<number[]> =>
      Promise.all(regions.sites.map(async (site) => (await site.sql('select from accounts')).length))
    // So nobody drops its subscription to the old owner.
    await ap.stopAgent()
    await regions.until('the transfer', () => regions.command('range transfer shop/ --to eu'), MOVE_ABORTED)
    await regions.command('range standbys shop/ --set ap')
    await regions.until('the rows are deleted', () => us.count('delete-rows') === 1)
    await regions.until('the old owner has no streams', () => us.agent.status().streams === 0)
    expect(await counts()).toEqual([0, 2, 2])
    await ap.startAgent()
    await regions.settled(1)

    // The stream of a removed standby ends long before its rows are deleted. Then the owner may leave.
    const owner = await eu.database.connect()
    expect(await uninstallObjections(owner)).toEqual([expect.stringContaining('stream')])
    await regions.command('range standbys shop/ --set none')
    await regions.until('the owner may leave', async () => (await uninstallObjections(owner)).length === 0)
    expect(await counts()).toEqual([0, 2, 2])
  })

  it('come together by the commands that uninstall prints, although a tenant is restricted', async () => {
    await using regions = await startPostgresRegions({
      servers: servers.slice(0, 2),
      unfollowGraceMs: 0,
      agent: () => ({ limits: { idleMs: 2_000 } }),
    })
    const run = (line: string) => regions.until(line, () => regions.command(line), MOVE_ABORTED)
    await regions.open()
    await regions.settled()
    await run('tenant restrict shop/57 --to eu --force')
    const home = await regions.us.database.connect()
    const [objection = ''] = await uninstallObjections(home)
    const [show = '', lift = '', remove = ''] = objection.match(/(?<=`meridian ).*?(?=`)/g) ?? []
    expect(await regions.command(show)).toContain('57')
    await expect(regions.command('tenant move shop/57 --to us')).rejects.toThrow(/residency/i)
    for (const line of [lift.replace('TENANT', '57'), 'tenant move shop/57 --to us', remove]) await run(line)
    await regions.until('the home may leave', async () => (await uninstallObjections(home)).length === 0)
  })
})
