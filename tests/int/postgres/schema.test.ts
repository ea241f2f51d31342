import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'
import { startSchemaRegions } from '../../support/postgres-schemas.ts'

const hasColumn = async (site: Site, name: string): Promise<boolean> =>
  (await site.sql(`select from pg_attribute where attrelid = 'accounts'::regclass and attname = $1`, [name])).length > 0

// One cluster goes through all cases, under writes.
describe('a schema in three regions', () => {
  const servers = sharedServers(3, { settings: { wal_retrieve_retry_interval: '200ms' } })
  let shop: Awaited<ReturnType<typeof startSchemaRegions>>
  let copies: number[]
  const copiesNow = (): number[] => shop.regions.sites.map((site) => site.count('copy-rows'))
  beforeAll(async () => {
    shop = await startSchemaRegions({ servers })
    copies = copiesNow()
  }, 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  it('gets a column, a table and an index, also if an agent is killed right after a commit', async () => {
    const { us, eu, until } = shop.regions
    let killed: Promise<void> | undefined
    eu.after('schema expand', () => (killed = eu.stopAgent().then(() => eu.startAgent())))
    await shop.migrate(`alter table accounts add note text not null default 'none';
      create table cards (tenant bigint, id bigserial, primary key (tenant, id));
      create index accounts_note on accounts (note);`)
    await shop.comesTo('done')
    await killed
    expect([killed !== undefined, (await shop.ran(eu)).length]).toEqual([true, 3])
    for (const [site, tenant] of [
      [us, 1],
      [eu, 11],
    ] as const) {
      const sql = `update accounts set note = '12' where tenant = ${tenant}; insert into cards values (${tenant})`
      await until('the new column and table take writes', () => site.sql(sql))
    }
    await expect(eu.sql('insert into cards values (1)')).rejects.toThrow('NOT_LEADER')
    await shop.sound()
    expect(await us.sql('select distinct id from cards')).toHaveLength(2)
  })

  it('halts at a held lock while all streams run, and goes on with retry', async () => {
    const { us, eu } = shop.regions
    const holder = await eu.database.session()
    const admin = await eu.database.connect('postgres')
    await admin.query(`alter database ${eu.database.name} set meridian.lock_wait_ms = 1000`)
    await holder.query('begin; lock accounts in access share mode')
    await shop.migrate('alter table accounts add rank int default 7')
    expect((await shop.comesTo('halted')).note).toMatch(/process \d+ holds a lock on accounts/)
    expect([await hasColumn(us, 'rank'), await hasColumn(eu, 'rank')]).toEqual([true, false])
    await shop.writes()
    await expect(us.sql('update accounts set rank = 1 where tenant = 1')).rejects.toThrow('SCHEMA_NOT_ACTIVE')
    await us.sql(
      `update accounts set balance = balance + 3 - 2 * id where tenant = 1; insert into ledger values (1, 'canary', 1)`,
    )
    await shop.regions.until(
      'the row of the canary arrives',
      async () => (await eu.sql(`select from ledger where id = 'canary'`)).length > 0,
    )
    await holder.query('rollback')
    await admin.query(`alter database ${eu.database.name} reset meridian.lock_wait_ms`)
    await shop.steer('retryRollout')
    await shop.comesTo('done')
    await shop.sound()
  })

  it('is taken back everywhere if the data of one database breaks a new constraint', async () => {
    const { us, eu, sites, until } = shop.regions
    // The owner has no constraint yet when it writes the row, and the canary has.
    const holder = await eu.database.session()
    await holder.query('begin; lock accounts in access share mode')
    await shop.migrate(
      'alter table accounts add extra int; alter table accounts add constraint positive check (rank > 0)',
    )
    await until('the canary has the constraint', async () => (await shop.ran(us)).length === 2)
    await eu.sql('update accounts set rank = -1 where tenant = 11')
    await holder.query('rollback')
    await shop.comesTo('halted')
    await until(
      'the canary lets the row in',
      async () => (await us.sql('select from accounts where rank < 0')).length > 0,
    )
    await shop.steer('rollBackRollout')
    await shop.comesTo('aborted')
    for (const site of sites) expect(await hasColumn(site, 'extra')).toBe(false)
    await shop.writes()
    await shop.sound()
  })

  it('drops, renames and converts columns in one freeze, also if an agent is killed right after that commit', async () => {
    const { us, eu, sites } = shop.regions
    let killed: Promise<void> | undefined
    us.after('schema freeze', () => (killed = us.stopAgent().then(() => us.startAgent())))
    await shop.migrate(`alter table accounts drop rank; alter table accounts alter note drop default;
      alter table accounts alter note type int using note::int * 2; alter table accounts rename note to score;`)
    await shop.comesTo('done')
    await killed
    await shop.writes()
    await shop.sound()
    for (const site of sites) expect(await site.sql('select distinct score from accounts')).toEqual([{ score: 24 }])
    expect([killed !== undefined, await hasColumn(eu, 'rank')]).toEqual([true, false])
  })

  it(`gets Django's new field while an owner is late, and rows without it are on their way`, async () => {
    const { us, eu, sites } = shop.regions
    await shop.migrate('create table tasks (tenant bigint primary key)')
    await shop.comesTo('done')
    await shop.sound()
    const sql =
      'BEGIN; ALTER TABLE tasks ADD rank int DEFAULT 7 NOT NULL; ALTER TABLE tasks ALTER rank DROP DEFAULT; COMMIT;'
    await shop.migrateLate(sql, 'rows', async () => {
      await eu.sql('insert into tasks values (11)')
      await us.sql('insert into tasks values (1)')
    })
    await shop.comesTo('done')
    await shop.sound()
    for (const site of sites) expect(await site.sql('select rank from tasks')).toEqual([{ rank: 7 }, { rank: 7 }])
  })

  it('has lost no write and copied nothing again', async () => {
    expect(await shop.bank.missing()).toEqual([])
    expect(copiesNow()).toEqual(copies)
  })
})
