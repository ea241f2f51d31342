import { check, install, tablesFile } from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { RANGE_CHANGING } from '../../support/command-error.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const tables = ['events', 'notes']
const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables })
const schema = `create table events (tenant bigint, n int, primary key (tenant, n)) partition by range (n);
  create table notes (tenant bigint primary key)`

describe('rows that come by DDL', () => {
  const servers = sharedServers(2)

  it('hold transfers back, and are refused by check until the standby copies again', async () => {
    await using regions = await startPostgresRegions({
      servers,
      schema,
      tables,
      agent: () => ({ limits: { idleMs: 2_000 } }),
    })
    const { us, eu, sites } = regions
    const databases = await Promise.all(sites.map((site) => site.database.connect()))
    const refusals = async (): Promise<string[]> =>
      (await check(databases.slice(0, 1), file)).databases.flatMap(({ findings }) =>
        findings.flatMap(({ code, subject }) => (code === 'uncopied' ? subject : [])),
      )
    const installAll = async (): Promise<void> => {
      for (const db of databases) await install(db, file, { keyType: 'bigint' })
    }
    await regions.open()
    await regions.settled()

    for (const site of sites) await site.sql('create table first partition of events for values from (0) to (10)')
    await us.sql('insert into events values (1, 1)')
    await regions.noted(eu, /has a new partition/)
    expect(await refusals()).toEqual([])
    await installAll()
    await regions.until('no obstacle', () => eu.positions()[0]?.obstacle === undefined)

    for (const site of sites) await site.sql('create table loaded (like events including all)')
    await us.sql('insert into loaded values (1, 11)')
    for (const site of sites) await site.sql('alter table events attach partition loaded for values from (10) to (20)')
    await regions.noted(eu, /has a new partition/)
    await regions.command('range transfer shop/ --to eu --no-wait --operation early')
    await regions.until('the note', async () =>
      (await regions.command('ops show early --json')).includes('new partition'),
    )
    await regions.command('ops abort early')
    for (const site of sites) await site.sql('drop table notes cascade; create table notes (tenant bigint primary key)')
    await us.sql('insert into notes values (1)')
    expect(await refusals()).toEqual(['loaded', 'notes'])

    await regions.until('no standby', () => regions.command('range standbys shop/ --set none'), RANGE_CHANGING)
    await regions.until('no stream', async () => (await refusals()).length === 0)
    await installAll()
    await regions.command('range transfer shop/ --to eu')
    expect(await eu.sql('select n from events union all select 0 from notes order by 1')).toEqual(
      [0, 1, 11].map((n) => ({ n })),
    )
  }, 240_000)
})
