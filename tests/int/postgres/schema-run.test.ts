import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startLoginRegions } from '../../support/postgres-login.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// One cluster goes through all cases, under writes.
describe('schema run', () => {
  const servers = sharedServers(2)
  let shop: Awaited<ReturnType<typeof startLoginRegions>>
  let copies: number[]
  const copiesNow = (): number[] => shop.regions.sites.map((site) => site.count('copy-rows'))
  beforeAll(async () => {
    shop = await startLoginRegions({ servers })
    copies = copiesNow()
  }, 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  it('pauses nothing and makes no version if the tool only reads, and exits as the tool does', async () => {
    const report =
      await shop.psql(`begin; select count(*) from users; commit; select 'accounts', count(*) from accounts;
      create table if not exists users (id int); select 1 / 0;`)
    expect(report).toMatchObject({ exit: 3, version: null, pauses: [] })
    expect(report.stderr).toMatch(/pauses all writes to shop for up to 10.0 s[^]*accounts\|4[^]*division by zero/)
  })

  it('backfills, gives new tables their kinds, and is a version', async () => {
    const { us, eu, command, until } = shop.regions
    const report = await shop.migrate(`begin;
      create table schema_migrations (version text primary key, at timestamptz default now());
      alter table accounts add token uuid, add opened timestamptz not null default now();
      update accounts set token = gen_random_uuid();
      create table cards (id bigserial primary key, tenant bigint not null);
      insert into cards (tenant) values (1), (11);
      create table plans (id serial primary key, name text);
      insert into plans (name) values ('free');
      insert into users (mail) values ('ann');
      insert into jobs (task) values ('welcome');
      insert into schema_migrations values ('1');
      commit;
      create index concurrently accounts_token on accounts (token);`)
    expect(report).toMatchObject({ version: { number: 2 }, pauses: [{ outcome: 'committed' }] })
    expect(report.tables.map(({ name, kind }) => `${name} ${kind}`)).toEqual([
      'schema_migrations shared',
      'cards tenant',
      'plans global',
    ])
    await us.sql(`insert into cards (tenant) values (1); insert into plans (name) values ('pro')`)
    await eu.sql('insert into cards (tenant) values (11); update cards set id = id where tenant = 11')
    await expect(eu.sql(`insert into plans (name) values ('own')`)).rejects.toThrow('NOT_HOME')
    await until('the new rows are streamed', async () =>
      (await shop.everywhere('select (select count(*) from cards) + count(*) from plans')).every(
        (count) => count === '6',
      ),
    )
    await shop.sound()
    expect(await command('schema history shop')).toMatch(/run-2.*schema run: psql/)
    expect(await command('schema diff shop')).toMatch(/accounts_token[^]*cards/)
  })

  it('changes nothing if a statement fails in one region', async () => {
    await shop.regions.eu.sql(`insert into jobs (task) values (null)`)
    const report = await shop.psql(
      'begin; alter table accounts drop token; alter table jobs alter task set not null; commit;',
    )
    expect(report).toMatchObject({ exit: 3, version: null, pauses: [{ outcome: 'rolled back' }] })
    expect(report.stderr).toContain('a statement fails in eu-pg, but not in us-pg')
    expect(await shop.everywhere('select count(token) from accounts')).toEqual(['4', '4'])
  })

  it('lets pg_dump prepare its queries, and refuses to prepare a write', async () => {
    const flags = '--schema-only --no-publications --no-subscriptions --exclude-schema=meridian'
    const dump = await shop.command(`${servers[0]?.programs.bin}/pg_dump ${flags}`)
    expect(dump).toMatchObject({ exit: 0, pauses: [], stderr: expect.stringContaining('CREATE TABLE public.cards') })
    const report = await shop.psql(`prepare q (int) as select 'got', $1 + count(*) from users; execute q (6);
      deallocate q; prepare q as select 'again'; execute q; prepare w as delete from users;`)
    expect(report).toMatchObject({ exit: 3, pauses: [] })
    expect(report.stderr).toMatch(/got\|7\nagain\n.*PREPARE and EXECUTE of what may write/)
  })

  it('says what to do about a procedure that commits, and keeps nothing of it', async () => {
    const report = await shop.psql(`do $$ begin insert into users (mail) values ('bob'); commit; end $$`)
    expect(report).toMatchObject({ exit: 3, version: null, pauses: [{ outcome: 'rolled back' }] })
    expect(report.stderr).toMatch(/cannot commit or roll back in a migration.*SELECT partman.run_maintenance\(\)/)
    expect(await shop.everywhere('select count(*) from users')).toEqual(['1', '1'])
  })

  it('has copied nothing again, and lost no write', async () => {
    await shop.sound()
    expect(copiesNow()).toEqual(copies)
    expect(await shop.bank.missing()).toEqual([])
  })
})
