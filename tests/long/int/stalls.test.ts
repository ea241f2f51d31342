import { describe, expect, it } from 'vitest'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import { startSchemaRegions } from '../../support/postgres-schemas.ts'
import { arrived, expectHealed, told } from '../../support/postgres-stalls.ts'

const SCHEMA = `create extension ltree;
  create table things (tenant bigint, path ltree, n bigint generated always as identity, note text, span int4range, body json,
    loud text generated always as (upper(note)) stored, primary key (tenant, path));
  create table log (tenant bigint not null, line text, n int); alter table log replica identity full;
  create function refuse() returns trigger language plpgsql as $$ begin raise 'no: %', old; end $$`

/** What is changed at the standby, what the owner then writes, what the agent says, and what undoes the change. */
const CASES: readonly (readonly [string, string, RegExp, string])[] = [
  [
    'alter table things alter note set not null',
    `update things set note = null, body = '"secret"' where path = 'a'`,
    /set aside.*\(1, a\) of things: null value in column "note"/,
    'alter table things alter note drop not null',
  ],
  [
    'alter table things add constraint apart exclude using gist (span with &&)',
    `update things set span = '[1,9)', note = 'secret' where path = 'a'`,
    /\(1, a\) of things: it conflicts in apart with the row \(tenant, path\)=\(1, b\)/,
    'alter table things drop constraint apart',
  ],
  [
    'create unique index once on things (loud) where n > 0',
    `insert into log select 1, 'x', n from generate_series(1, 20000) n; update things set note = 'Secret' where path = 'b'`,
    /\(1, b\) of things: it conflicts in once with the row \(tenant, path\)=\(1, a\)/,
    'drop index once',
  ],
  [
    'alter table log alter line type varchar(1)',
    `insert into log values (2, 'secret')`,
    /all tenants.*\(tenant\)=\(2\) of log: the standby refuses one of its values with SQLSTATE 22001/,
    'alter table log alter line type text',
  ],
  [
    'create trigger refuse before delete on log for each row execute function refuse(); alter table log enable always trigger refuse',
    'delete from log where tenant = 2',
    /set aside.*\(tenant\)=\(2\) of log: a trigger or function at the standby fails/,
    'alter table log enable trigger refuse',
  ],
  [
    'alter table log rename n to m',
    'insert into log values (3)',
    /all tenants.*\(3\) of log: column "n"/,
    'alter table log rename m to n',
  ],
]

const PEOPLE = {
  tables: ['people'],
  schema: `create type mood as enum ('calm');
    create table people (tenant text, id int, age int, mood mood, mail text unique, primary key (tenant, id))`,
  keyType: 'text',
  adopt: 'us',
} as const
const BORN = 'alter table people add constraint born check (age >= 0)'

describe('the agent', () => {
  const servers = sharedServers(2)

  it('names each kind of row that a standby refuses, without its values, and tells of a stream that is silent', async () => {
    await using regions = await startPostgresRegions({
      servers,
      schema: SCHEMA,
      tables: ['things', 'log'],
      adopt: 'us',
    })
    const { us, eu, until } = regions
    const notes = (): string => eu.agent.status().notes.join('\n')
    await us.sql(
      `insert into things (tenant, path, note, span, body) values (1, 'a', 'a', '[1,2)', '{}'), (1, 'b', 'b', '[5,6)', '{}')`,
    )
    await regions.open()
    await regions.settled()
    for (const [change, write, note, undo] of CASES) {
      await eu.sql(change)
      await until('the write', () => us.sql(write))
      await regions.noted(eu, note)
      expect(notes()).not.toMatch(/secret/i)
      await eu.sql(undo)
      await expectHealed(regions)
    }
    await us.stopAgent()
    await regions.noted(eu, /has applied nothing for more than 10 s/)
    await us.startAgent()
    await until('the obstacle is gone', () => !notes().includes('has applied nothing'))
  })

  it('leaves a value that the standby lacks out of a first copy, and stops all tenants for it in a stream', async () => {
    await using regions = await startPostgresRegions({ servers, ...PEOPLE })
    const { us, eu, until } = regions
    await us.sql(`alter type mood add value 'glad'; alter type mood add value 'sad'`)
    await us.sql(`insert into people values ('o''ä', 1, 1, 'glad'), ('o''äa', 1, 1, 'calm')`)
    await regions.open()
    expect(await told(regions, eu, "tenant o'ä is set aside")).toContain('lacks the value of mood')
    await arrived(regions, eu, `people where mood = 'calm'`)
    await eu.sql(`alter type mood add value 'glad'`)
    await expectHealed(regions)
    await until('a write', () => us.sql(`update people set mood = 'sad'`))
    expect(await told(regions, eu, 'all tenants from us-pg wait')).toContain('lacks the value of mood')
    await eu.sql(`alter type mood add value 'sad'`)
    await expectHealed(regions)
  })

  it('takes a version back whose constraint refuses a row, and sets no tenant aside for that', async () => {
    await using shop = await startSchemaRegions({ servers })
    const { us, eu, until, log } = shop.regions
    await shop.bank.stop()
    await eu.sql('insert into audit.hold values (0)')
    await shop.migrate('alter table accounts add constraint positive check (id > 0)')
    await until('the canary has the constraint', async () => (await shop.ran(us)).length > 0)
    await until('a write', () => eu.sql('insert into accounts values (11, -1, 0)'))
    await arrived(shop.regions, us, 'accounts where id < 0')
    await shop.comesTo('halted')
    expect(log.join()).not.toContain('set aside')
  })

  it('finds a row that was written during the first copy of its table', async () => {
    await using regions = await startPostgresRegions({ servers, ...PEOPLE })
    const { us, eu, until } = regions
    await us.sql(`insert into people values ('a', 1)`)
    // By its name, the trigger runs after the guard, and so not in the steady stream.
    await eu.sql(`${BORN}; select pg_advisory_lock(1);
      create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock_shared(1); return new; end';
      create trigger wait before insert on people for each row execute function hold(); alter table people enable replica trigger wait`)
    await regions.open()
    await told(regions, eu, 'waits for a lock')
    await until('a write', () => us.sql(`insert into people values ('b', 1, -1), ('c', 1, 1)`))
    const [{ n }] = await us.sql(`select n from meridian.mark where term = ''`)
    await arrived(regions, eu, `meridian.mark where term <> '' and n > ${n} having count(*) = 2`)
    await eu.sql('select pg_advisory_unlock(1)')
    await told(regions, eu, 'tenant b is set aside')
    await arrived(regions, eu, `people where tenant = 'c'`)
  })

  it('sets at most 20 tenants aside for one table, and heals those whose old rows are in the way of each other', async () => {
    await using regions = await startPostgresRegions({ servers, ...PEOPLE })
    const { us, eu, until } = regions
    await us.sql('insert into people select n, 1, 1, null, n from generate_series(1, 30) n')
    await eu.sql(BORN)
    await regions.open()
    await regions.settled()
    await until('the writes', () =>
      us.sql(`update people set age = -1, mail = null where tenant::int <= 20;
      update people set mail = 21 - tenant::int where age < 0; insert into people values ('good', 1)`),
    )
    await arrived(regions, eu, `people where tenant = 'good'`)
    await eu.stopAgent()
    await until('a write', () => us.sql(`update people set age = -1 where tenant = '21'`))
    await eu.startAgent()
    expect(await told(regions, eu, 'all tenants from us-pg wait')).toContain('more than 20 tenants')
    expect([eu.agent.status().badRows.length, eu.count('copy-rows')]).toEqual([21, 1])
    await eu.sql('alter table people drop constraint born')
    await expectHealed(regions)
  })

  it('moves the neighbour of a tenant that is set aside, and takes that tenant over with an exact list', async () => {
    await using regions = await startPostgresRegions({ servers, ...PEOPLE })
    const { us, eu, until } = regions
    await eu.sql(BORN)
    await regions.open()
    await regions.settled()
    for (const values of [`('a', 1, 1)`, `('a', 2, -1), ('b', 3, 1)`, `('a', 4, 1)`, `('b', 5, 1)`])
      await until('a write', () => us.sql(`insert into people values ${values}`))
    await arrived(regions, eu, 'people where id = 5')
    await regions.command('tenant move shop/b --to eu')
    regions.cutOff('us', true)
    await regions.failOver('us')
    await until('the tenant takes writes', () => eu.sql(`insert into people values ('a', 6)`))
    regions.cutOff('us', false)
    expect(await regions.lost()).toMatchObject(['2', '4'].map((id) => ({ document: { changes: [{ new: { id } }] } })))
    await expectHealed(regions)
    expect(await us.sql('select array_agg(id order by id) as ids from people')).toEqual([{ ids: [1, 3, 5, 6] }])
  })
})
