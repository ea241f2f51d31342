import { systemClock } from '@meridian/loop'
import { EVERY_KEY, nodeId, spanOfTenant } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { minus, overlapping } from '../db/key-sets.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { keysInMaterializedViews } from '../stored/materialized-views.ts'
import { purge } from '../streams/steps/purge.ts'
import { startPostgres } from '../testing/index.ts'
import { MaterializedViewWatch } from './materialized-views.ts'

const NEVER = new AbortController().signal
const SCHEMA = `
  create table sales (tenant bigint primary key, cents int, at timestamptz default '2030-01-01 23:00Z');
  insert into sales values (1, 1), (2, 0), (42, 10);
  create table jobs (id int);
  create view all_sales as table sales;
  create function sum_of_sales() returns bigint language plpgsql set search_path = public as 'begin return sum(cents) from sales; end';
  create materialized view totals as select tenant, cents, at::date::text as day from all_sales;
  create unique index on totals (tenant);
  create materialized view nested as select sum(cents) as cents from totals;
  create materialized view called as select sum_of_sales() as cents;
  create materialized view queued as select count(*) as cents from jobs;
  create materialized view unused as table sales with no data;
  analyze totals`
const TABLES = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['sales'], local: ['jobs'] })
const TENANT = spanOfTenant('bigint', '42')
const OTHERS = minus([EVERY_KEY], [TENANT])

describe.each(findPostgres())('materialized views on PostgreSQL $major', (programs) => {
  let server, us, eu
  /** Starts a database with a watch. The test simulates replication. */
  async function startSite(name: string, state: string, peer?) {
    const database = await server.createDatabase(name, SCHEMA)
    const [db, admin] = [await database.connect(), await database.session('postgres')]
    await install(db, TABLES, { keyType: 'bigint' })
    await admin.query(
      `set session_replication_role = replica; set meridian.ddl = 'on'; alter database ${name} set timezone = 'Asia/Tokyo'`,
    )
    const site = {
      db,
      admin,
      address: database.address(),
      forSteps: { use: (work) => work(db) },
      state: { keyType: 'bigint', unclaimed: [], copies: [{ ...EVERY_KEY, state }] },
      hold: (keys, as = 'leading') => void (site.state.copies = keys.map((each) => ({ ...each, state: as }))),
      sum: (view = 'totals') => value(admin, `select sum(cents)::int from ${view}`),
      sums: async () => [await site.sum(), await site.sum('nested'), await site.sum('called')],
      hasTenant: async () => overlapping(await keysInMaterializedViews(db, 'bigint'), TENANT).length > 0,
      /** Each poll has a new watch, as after a restart of the agent. */
      async poll() {
        const peers = new Map(peer ? [[nodeId('us-pg'), peer]] : [])
        const assignments = () => site.state.copies
        const watch = new MaterializedViewWatch({
          session: site,
          address: site.address,
          peers,
          assignments,
          clock: systemClock,
        })
        await watch.poll(NEVER)
        return watch.notes
      },
    }
    expect(await site.poll()).toEqual([])
    return site
  }
  beforeAll(async () => {
    server = await startPostgres({ programs, settings: { autovacuum: 'off' } })
    us = await startSite('us', 'leading')
    eu = await startSite('eu', 'following', us)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  // The tests build on each other.
  it.each([
    ['', 11],
    ['concurrently', 111],
  ])('repeat a refresh %s at the home, and stay as they are until then', async (how, before) => {
    for (const site of [us, eu]) await site.admin.query('update sales set cents = cents + 100 where tenant = 1')
    expect([await us.poll(), await eu.poll(), await us.sum(), await eu.sum()]).toEqual([[], [], before, before])
    await us.admin.query(`refresh materialized view ${how} totals`)
    expect([await eu.poll(), await eu.sums()]).toEqual([[], [before + 100, 11, 11]])
  })

  it('are refreshed in the time zone of the application', async () => {
    expect(await value(eu.admin, 'select min(day) from totals')).toBe('2030-01-02')
  })

  it('are refreshed in a new home, unless they are local or unpopulated', async () => {
    await eu.admin.query('insert into jobs values (1)')
    eu.hold([EVERY_KEY])
    expect([await eu.poll(), await eu.sums(), await eu.sum('queued')]).toEqual([[], [211, 211, 211], 0])
    await expect(eu.sum('unused')).rejects.toThrow('has not been populated')
  })

  it('lose the rows and statistics of a purged tenant', async () => {
    await purge(eu.db, [TENANT])
    for (const view of ['totals', 'nested', 'called'])
      await expect(eu.sum(view)).rejects.toThrow('has not been populated')
    eu.hold(OTHERS)
    expect([await eu.poll(), await eu.sums(), await eu.hasTenant()]).toEqual([[], [201, 201, 201], false])
    const bounds = `select histogram_bounds::text from pg_stats where (tablename, attname) = ('totals', 'tenant')`
    expect(await value(eu.admin, bounds)).toBe('{1,2}')
  })

  it('gain the rows of a tenant when its copy is complete', async () => {
    eu.hold([EVERY_KEY], 'copying')
    await eu.admin.query('insert into sales values (42, 10)')
    expect([await eu.poll(), await eu.sum()]).toEqual([[], 201])
    eu.hold([EVERY_KEY])
    expect([await eu.poll(), await eu.sums()]).toEqual([[], [211, 211, 211]])
  })

  it('count as a copy of a purged tenant while a reader prevents the refresh', async () => {
    await eu.admin.query('begin; table totals')
    await purge(eu.db, [TENANT])
    eu.hold(OTHERS)
    await eu.poll()
    expect(await eu.hasTenant()).toBe(true)
    await eu.admin.query('commit')
    expect([await eu.poll(), await eu.sums(), await eu.hasTenant()]).toEqual([[], [201, 201, 201], false])
  })

  // On PostgreSQL 15 the agent is a superuser.
  it.runIf(programs.major > 15)('are reported with a working remedy if the agent may not refresh them', async () => {
    await us.admin.query('alter materialized view called owner to app')
    await purge(us.db, [TENANT])
    us.hold(OTHERS)
    const notes = await us.poll()
    expect([notes, await us.hasTenant()]).toEqual([[expect.stringContaining('view called is outdated')], true])
    await us.admin.query(notes[0].split('Run: ')[1])
    expect([await us.poll(), await us.sums(), await us.hasTenant()]).toEqual([[], [201, 201, 201], false])
  })
})
