import { systemClock } from '@meridian/loop'
import { MigrationLogin, splitStatements } from '@meridian/postgres/migrations'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MigrationListener } from '../../../packages/postgres-proxy/src/migration/listener.ts'
import { errorIn, queryOf } from '../../../packages/postgres/src/schema/run/wire.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startLoginRegions } from '../../support/postgres-login.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { RoundTrips } from '../../support/round-trips.ts'
import { run as runCommand } from '../../support/run-command.ts'

const CARDS_OF_2 = 'select count(*) from cards where tenant = 2'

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

  /** A login in this process, for which the database of `eu` is near and that of `us` is far. */
  async function loginNearEu(trips: RoundTrips, onStep = (_step: string) => Promise.resolve()) {
    const { us, eu } = shop.regions
    const login = await MigrationLogin.open({
      keyspace: 'shop',
      addresses: [await trips.to(us.address, 'far'), await trips.to(eu.address, 'near')],
      pauseMs: 150_000,
      chosenKinds: {},
      clock: systemClock,
      note: () => {},
      beforeChanges: (hold) => hold(),
      onStep,
    })
    const session = await login.session(new Map())
    const run = async (sql: string): Promise<Buffer[]> => {
      const answer: Buffer[] = []
      for (const statement of splitStatements(sql)) answer.push(...(await session.run(statement, queryOf, true)))
      expect(errorIn(answer)).toBeUndefined()
      return answer
    }
    const migrate = async (sql: string): Promise<void> => {
      await run(sql)
      expect(errorIn(await session.sync())).toBeUndefined()
    }
    /** The round trips to `us`, from the request that pauses writes to the answer that they go on. */
    const tripsInPause = async (sql: string): Promise<number> => {
      await trips.during('insert into meridian.migration', () => migrate(sql))
      return trips.count
    }
    return { login, session, run, migrate, tripsInPause, [Symbol.dispose]: () => login[Symbol.dispose]() }
  }

  it('pauses nothing and makes no version if the tool only reads, and exits as the tool does', async () => {
    const report =
      await shop.psql(`begin; select count(*) from users; commit; select 'accounts', count(*) from accounts;
      create table if not exists users (id int); select 1 / 0;`)
    expect(report).toMatchObject({ exit: 3, version: null, pauses: [] })
    expect(report.stderr).toMatch(/pauses all writes to shop for up to 60.0 s[^]*accounts\|4[^]*division by zero/)
  })

  it('limits a pause to ten seconds by default', async () => {
    const { stderr } = await runCommand(shop.regions.serverOf('ap'), `schema run shop ${shop.databases} -- true`)
    expect(stderr).toContain('pauses all writes to shop for up to 10.0 s')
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

  it.each([
    ['migration-statement', { text: 'prepare w as delete from users' }],
    ['migration-copy', { text: 'copy users from stdin', queryMode: 'extended' }],
    ['migration-encoding', { text: 'set client_encoding = latin1' }],
  ])('names the refusal %s in the detail of its error', async (name, statement) => {
    using trips = new RoundTrips()
    using near = await loginNearEu(trips)
    await using listener = await MigrationListener.start(near.login)
    const { host, port, password } = listener
    const tool = new pg.Client({ host, port, password, user: 'tool', database: 'shop' }).on('error', () => {})
    await tool.connect()
    await expect(tool.query(statement)).rejects.toMatchObject({ code: '0A000', detail: `Reason: ${name}.` })
  })

  it('leads from the near database, needs few round trips to the far one, and reads only what it writes', async () => {
    using trips = new RoundTrips()
    let read: unknown[] = []
    const READ = `select to_json(pg_stat_get_xact_tuples_returned(oid) + pg_stat_get_xact_tuples_fetched(oid)) from pg_class where relname = 'big'`
    using near = await loginNearEu(trips, async (step) => {
      if (step === 'compared' && read.length === 0) read = await readNow()
    })
    const { login, session, run, migrate, tripsInPause } = near
    expect(login.databases.members.map(({ node }) => node)).toEqual(['eu-pg', 'us-pg'])
    const readNow = async (): Promise<number[]> => [
      Number((await run(READ))[1]?.toString('utf8', 11)),
      Number(await login.databases.members[1]?.follower?.ask(READ)),
    ]
    /** The most that one database has read of the table. A session's counts may include its earlier transactions. */
    const rowsReadBy = async (sql: string): Promise<number> => {
      await run('select pg_stat_force_next_flush()')
      await session.sync()
      await login.databases.members[1]?.follower?.run('select pg_stat_force_next_flush()')
      read = []
      await migrate(sql)
      return Math.max(...read.map(Number))
    }
    await migrate(`create table big (tenant bigint, id uuid default gen_random_uuid(), n int, at timestamptz, primary key (tenant, id));
      create index on big (n); insert into big select 1 + n % 2 * 10, md5(n::text)::uuid, n from generate_series(1, 10000) n`)

    expect(await tripsInPause('alter table big add note text')).toBe(7)

    expect(await rowsReadBy(`update big set note = 'seen' where n = 1`)).toBeLessThan(20)
    expect(
      await rowsReadBy(`update big set at = clock_timestamp() where n = 2; alter table big add more int; delete from big where n = 3;
        insert into big (tenant, n) values (1, 0); update big set more = random() * 1e9 where n in (0, 2)`),
    ).toBeLessThan(100)
    expect(
      await rowsReadBy(`create table parts (tenant bigint not null, big uuid, foreign key (tenant, big) references big);
        create table tags (name text primary key)`),
    ).toBe(0)
    await migrate(`create table decks (id int primary key, card bigint not null references cards);
      insert into decks select tenant, min(id) from cards group by tenant`)
    const slots =
      'create table slots (id serial primary key, deck int not null references decks, owner int references users)'
    expect(await tripsInPause(slots)).toBeLessThan(14)
    await migrate('insert into slots (deck) values (1), (11)')
    expect(await shop.everywhere('select count(*) from slots where tenant = deck')).toEqual(['2', '2'])
    // Each database chooses other rows, so the whole table is compared.
    expect(await rowsReadBy(`update big set note = 'chosen' where random() < 0.01`)).toBeGreaterThan(20_000)
    await session.close()
    const [ours, theirs] = await shop.everywhere(`select md5(string_agg(big::text, '' order by n)) from big`)
    expect(theirs).toBe(ours)
    expect(await shop.everywhere('select count(more) from big')).toEqual(['2', '2'])
  })

  it('interleaves sequences of no column, also if they descend, cycle or get a new increment', async () => {
    await shop.migrate(`begin; create sequence numbers; create sequence down increment -1;
      create sequence wheel maxvalue 64 cycle; commit;`)
    const generate = async (name: string, count: number): Promise<unknown[]> =>
      (await shop.everywhere(`select string_agg(nextval('${name}')::text, ' ') from generate_series(1, ${count})`))
        .map(String)
        .toSorted()
    expect(await generate('down', 2)).toEqual(['-32 -48', '-47 -63'])
    expect(await generate('wheel', 4)).toEqual(['32 48 64 16', '33 49 1 17'])
    await shop.regions.us.sql(`select nextval('numbers') from generate_series(1, 500)`)
    await shop.migrate(`begin; alter sequence numbers increment 50; alter sequence down restart; commit;`)
    expect(await generate('numbers', 1)).toEqual(['8976', '9027'])
    expect(await generate('down', 1)).toEqual(['-64', '-79'])
    expect((await shop.psql('create sequence tiny maxvalue 4 cycle;')).stderr).toContain('too few values to share')
  })

  it('has left the sequences of the fence alone', async () => {
    const altered = `select count(*) from pg_sequences where schemaname = 'meridian' and increment_by <> 1`
    expect(await shop.everywhere(altered)).toEqual(['0', '0'])
  })

  it('has copied nothing again, and lost no write', async () => {
    await shop.sound()
    expect(copiesNow()).toEqual(copies)
    expect(await shop.bank.missing()).toEqual([])
  })

  it('needs few round trips to a far lead too, because the near database plans', async () => {
    const { us, until, command, settled } = shop.regions
    await us.sql('insert into cards (tenant) values (2)')
    await until('tenant 2 is only in us', () => command('tenant restrict shop/2 --to us'), MOVE_ABORTED)
    await settled(0)
    await until('eu has deleted the rows', async () => (await shop.everywhere(CARDS_OF_2)).join() === '1,0')
    using trips = new RoundTrips()
    using far = await loginNearEu(trips)
    const { login, session, run, migrate, tripsInPause } = far
    const { members, nearest } = login.databases
    expect([members[0].node, nearest.node]).toEqual(['us-pg', 'eu-pg'])

    expect(await tripsInPause('alter table cards add note text')).toBe(8)
    expect(await tripsInPause('create table hands (tenant bigint not null, id int primary key)')).toBe(9)
    await migrate('alter table plans add tenant bigint')
    expect(login.decisions).toMatchObject([{ name: 'hands', kind: 'tenant' }])

    // The near database does not see what DDL does in the lead alone.
    await migrate('create table days (tenant bigint, day int, primary key (tenant, day)) partition by list (day)')
    for (const table of ['lonely (id int)', 'lonely partition of days default']) {
      await run(`do $$ begin if (${CARDS_OF_2}) > 0 then create table ${table}; end if; end $$`)
      expect(errorIn(await session.sync())?.message).toContain('lonely: it would exist in some databases only')
    }
    await session.close()
    expect(await shop.everywhere(`select to_regclass('public.lonely')`)).toEqual([null, null])
    await us.sql('insert into hands values (1, 1)')
    await until(
      'the row is streamed',
      async () => (await shop.everywhere('select count(*) from hands')).join() === '1,1',
    )
    await expect(us.sql('insert into hands values (11, 2)')).rejects.toThrow('NOT_LEADER')
  })
})
