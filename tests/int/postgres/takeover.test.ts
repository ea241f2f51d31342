import { describe, expect, it } from 'vitest'
import { RANGE_CHANGING } from '../../support/command-error.ts'
import { at, ledgerIds, startBank } from '../../support/postgres-bank.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

describe('a takeover', () => {
  const servers = sharedServers(2)

  it('needs no person, and the old owner lists exactly what was lost, also before a split', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await regions.command('range policy shop/ --max-lag any')
    await using bank = await startBank(regions, [1, 42])
    await regions.settled()
    await bank.wrote(us)
    regions.cutStreams('us', true)
    await bank.wrote(us)
    await regions.command(`shard split ${at(42)}`)
    await regions.until(
      'both parts are open',
      () => us.positions().filter(({ role }) => role === 'serving').length === 2,
    )
    await bank.wrote(us)
    regions.cutOff('us', true)
    await bank.wrote(eu)
    expect(JSON.parse(await regions.command('quarantine list --json', [6]))).toMatchObject({ complete: false })
    regions.cutOff('us', false)
    await regions.settled()
    const missing = await bank.missing()
    expect(missing.length).toBeGreaterThanOrEqual(12)
    expect(ledgerIds(await regions.lost())).toEqual(missing)
    // The old owner fenced itself before the new one began.
    expect([...bank.acknowledged.values()].join('')).toMatch(/^(us)+(eu)+$/)
  })

  it('never opens an incomplete copy, and gets the rows when the old owner is back', async () => {
    await using regions = await startPostgresRegions({ servers })
    const { us, eu } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()
    await bank.wrote(us)
    await bank.stop()
    // Without that stream, the old owner would have to copy.
    const steady = `select from meridian.stream where document ->> 'kind' = 'steady'`
    await regions.until('us reads from eu', async () => (await us.sql(steady)).length === 1)
    regions.cutOff('us', true)
    // The control plane refuses such a standby once it knows. Here it learns it too late.
    let stopped: Promise<void> | undefined
    eu.at('seal-copy', () => (stopped = eu.stopAgent()))
    await regions.failOver('us')
    await regions.until('the standby seals', () => stopped !== undefined)
    await stopped
    await eu.sql(`set local session_replication_role = replica; delete from ledger;
                  update meridian.copy set document = replace(document::text, '"following"', '"copying"')::json`)
    await eu.startAgent()
    await regions.noted(eu, /the range stays closed/)
    await expect(eu.sql('insert into accounts values (1, 3, 0)')).rejects.toThrow('NOT_LEADER')
    regions.cutOff('us', false)
    await regions.settled()
    expect(await bank.missing()).toEqual([])
    expect(await regions.lost()).toEqual([])
    expect(us.count('copy-rows')).toBe(0)
  })

  it('keeps the old rows if the slot was dropped for its WAL, until a person drops the quarantine', async () => {
    await using regions = await startPostgresRegions({ servers, agent: () => ({ limits: { slotBytesMax: 8e6 } }) })
    const { us } = regions
    await regions.open()
    await using bank = await startBank(regions, [1])
    await regions.settled()
    regions.cutStreams('us', true)
    await bank.wrote(us)
    await bank.stop()
    await us.sql(`select pg_logical_emit_message(true, 'filler', repeat('x', 9000000))`)
    await regions.until('the slot is dropped', () =>
      regions.log.some((line) => /warn us-pg .*drop-slot.*limit/.test(line)),
    )
    regions.cutOff('us', true)
    await regions.failOver('us')
    regions.cutOff('us', false)
    const [entry, ...more] = await regions.lost()
    expect([entry?.document.unlisted, more]).toEqual([expect.stringContaining('limit of WAL'), []])
    await regions.noted(us, /old rows are kept/)
    expect(await us.sql('select id from ledger')).toHaveLength(bank.acknowledged.size)
    expect(await regions.command('quarantine list shop/1 --sql', [6])).toMatch(/^-- us: .*limit of WAL/m)
    // The kept rows are those of all tenants.
    await regions.command('quarantine drop shop/1 --yes', [6])
    expect(await regions.lost()).toHaveLength(1)
    await regions.command('quarantine drop shop --yes')
    await regions.settled()
    expect(await bank.missing()).not.toEqual([])
  })
})

describe('the SQL of the lost transactions', () => {
  const servers = sharedServers(2)
  const schema = `
    create table "we""ird; t" (tenant text collate "und-x-icu", id int generated always as identity, "a b" text, doc json,
      bytes bytea, span interval, at timestamptz, real float8, twice int generated always as (id * 2) stored, primary key (tenant, id));
    create table whole (tenant varchar(20) not null, n int, note text);
    alter table whole replica identity full;
    create table big (tenant text, id int, flag bool, body text, primary key (tenant, id));
    alter table big alter body set storage external;`
  const weird = '"we""ird; t"'

  it('brings the new owner to the rows of the old one', async () => {
    await using regions = await startPostgresRegions({
      servers,
      schema,
      tables: ['we"ird; t', 'whole', 'big'],
      keyType: 'text',
    })
    const { us, eu } = regions
    await regions.open()
    await regions.until('the range takes writes', () =>
      us.sql(
        `insert into big values ('B', 1, false, repeat('x', 9000)); insert into whole values ('a', 1, null), ('a', 2, null)`,
      ),
    )
    // In English, B comes after a. Keys have the order of their bytes.
    await regions.until('the split', () => regions.command('shard split shop/a'), RANGE_CHANGING)
    await regions.settled()
    regions.cutStreams('us', true)
    await us.sql(
      `insert into ${weird} (tenant, "a b", doc, bytes, span, at, real)
       select tenant, $1, '{"a": "\\\\"}', '\\x00ff', '-1 day 2 hours', now(), 0.1::float8 + 0.2 from unnest(array['B', 'o''x', '']) tenant`,
      ["it's \\ \n\t\u001b[2J \u202E 😀 '); drop table whole; --"],
    )
    await us.sql(`update ${weird} set "a b" = null where tenant = ''; delete from ${weird} where tenant = 'B'`)
    await us.sql(
      `update big set flag = true, id = 2; update whole set note = 'x' where n = 1; delete from whole where n = 2`,
    )
    // The last row needs several messages, which end inside its characters.
    await us.sql(`insert into big select 'z', n, null, repeat('y', 1000) from generate_series(1, 1200) n;
                  insert into big values ('z', 0, null, repeat(E'€😀é\\n', 400000))`)
    const read = `select ${[weird, 'whole', 'big'].map((table) => `(select md5(string_agg(t::text, '' order by t::text collate "C")) from ${table} t)`).join(' || ')} as rows`
    const expected = await us.sql(read)
    regions.cutOff('us', true)
    await regions.failOver('us')
    regions.cutOff('us', false)
    await regions.settled()
    expect(await us.sql(read)).not.toEqual(expected)
    const lost = await regions.lost()
    expect(new Set(lost.map(({ id }) => id)).size).toBe(4)
    const list = (args: string) =>
      regions.until('a complete list', () => regions.command(`quarantine list ${args}`), ['FINDINGS'])
    const sql = await list('shop --sql')
    expect(sql.match(/^BEGIN;$/gm)).toHaveLength(4)
    expect(JSON.parse(await list('shop/other --json')).transactions).toEqual([])
    await eu.sql(sql)
    expect(await eu.sql(read)).toEqual(expected)
  })

  it('has the transactions of a tenant or an outage whole and in order, and a tenant drops only its own', async () => {
    const seats = 'create table seats (tenant bigint, id int, seat int unique, primary key (tenant, id))'
    await using regions = await startPostgresRegions({ servers, schema: seats, tables: ['seats'] })
    const { us, eu } = regions
    await regions.open()
    await regions.until('the range takes writes', () => us.sql('insert into seats values (1, 1, 1), (42, 1, 2)'))
    await regions.until('the split', () => regions.command(`shard split ${at(42)}`), RANGE_CHANGING)
    await regions.settled()
    regions.cutStreams('us', true)
    const seat = (tenant: number, n: number) => `update seats set seat = ${n} where tenant = ${tenant} and id = 1`
    await us.sql('insert into seats values (42, 2, 3)')
    // Shard by shard, this swap would break the unique index.
    await us.sql([seat(1, 9), seat(42, 1), seat(1, 2)].join(';'))
    await us.sql('insert into seats values (1, 2, 4)')
    await us.sql('insert into seats values (42, 3, 5)')
    const read = 'select * from seats order by tenant, id'
    const expected = await us.sql(read)
    regions.cutOff('us', true)
    await regions.failOver('us')
    expect(await regions.command('quarantine list shop/42 --timeout 3s', [6])).toContain('not known yet')
    regions.cutOff('us', false)
    await regions.settled()
    await regions.lost()

    // A list is incomplete again while an agent registers anew.
    const complete = (line: string) => regions.until(line, () => regions.command(`quarantine ${line}`), ['FINDINGS'])
    const tenantsIn = async (line: string, exits = [0]) => {
      const told = await (line.includes('--yes')
        ? regions.command(`quarantine ${line} --json`, exits)
        : complete(`${line} --json`))
      return (JSON.parse(told) as { transactions: { tenants: string[] }[] }).transactions.map(({ tenants }) =>
        tenants.join(),
      )
    }
    const all = ['42', '1,42', '1', '42']
    expect(await tenantsIn('list --outage us')).toEqual(all)
    expect(await tenantsIn('list shop/042')).toEqual(['42', '1,42', '42'])
    expect(await tenantsIn('list shop/7')).toEqual([])
    expect(await tenantsIn('list shop --owner us')).toEqual([])
    await eu.sql(await complete('list --outage us --sql --owner eu'))
    expect(await eu.sql(read)).toEqual(expected)

    expect(await regions.command('quarantine drop shop/42', [2])).toContain('2 transactions in us of shop will be')
    await regions.command('quarantine drop shop/ --yes', [2])
    expect(await tenantsIn('drop --outage us --dry-run')).toEqual(all)
    expect(await tenantsIn('drop shop/42 --yes', [6])).toEqual(['42', '42'])
    expect(await tenantsIn('list shop')).toEqual(['1,42', '1'])
    expect(await tenantsIn('drop shop/42 shop/1 --yes')).toEqual(['1,42', '1'])
    expect(await regions.lost()).toEqual([])
  })
})
