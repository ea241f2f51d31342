import { waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { quoteText } from '../db/quoting.ts'
import { startPostgres, TEST_PASSWORD } from '../testing/index.ts'
import { copiedShare, publishedRows } from './copy-progress.ts'

const SCHEMA = `create table "Done one" (tenant int primary key);
  create table held (tenant int primary key) partition by range (tenant);
  create table held_all partition of held default;`

it('reports the share of the published rows that a first copy has', async () => {
  // On a single server, the slot for one table's copy would wait for the other table's copy, which the test blocks.
  await using server = await startPostgres()
  await using other = await startPostgres()
  const [source, target] = [await server.createDatabase('a', SCHEMA), await other.createDatabase('b', SCHEMA)]
  const [from, to] = [await source.session('postgres'), await target.session('postgres')]
  await from.query(`insert into "Done one" select generate_series(1, 100); insert into held select generate_series(1, 5000);
    create publication some_rows for table "Done one", held where (tenant <= 900) with (publish_via_partition_root)`)
  await from.query(`select pg_create_logical_replication_slot('first', 'pgoutput')`)
  await to.query(`select pg_advisory_lock(1);
    create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return new; end';
    create trigger hold before insert on held for each row when (new.tenant = 301) execute function hold();
    alter table held enable always trigger hold`)
  const where = quoteText(`host=127.0.0.1 port=${server.port} dbname=a user=postgres password=${TEST_PASSWORD}`)
  await to.query(`create subscription first connection ${where} publication some_rows with (create_slot = false)`)

  const totals = await publishedRows(await source.connect(), ['some_rows'])
  expect(Object.fromEntries(totals)).toEqual({ 'public."Done one"': 100, 'public.held': 900 })
  const share = (wanted: number) =>
    waitFor(`${wanted}`, async () => (await copiedShare(to, 'first', totals)) === wanted, { timeoutMs: 30_000 })
  await share(0.4)
  await to.query('select pg_advisory_unlock(1)')
  await share(1)
})
