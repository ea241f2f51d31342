import { describe, expect, it } from 'vitest'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const SCHEMA = `create extension ltree;
  create table things (tenant bigint, path ltree, n bigint generated always as identity, note text, span int4range, body json,
    loud text generated always as (upper(note)) stored, primary key (tenant, path));
  create table log (tenant bigint not null, line text, n int); alter table log replica identity full;
  create function refuse() returns trigger language plpgsql as $$ begin raise 'no: %', old; end $$`

/** What is changed at the standby, what the owner then writes, what the agent says, and what undoes the change. */
const CASES: readonly (readonly [string, string, RegExp, string])[] = [
  [
    'alter table things alter note set not null',
    `update things set note = null where path = 'a'; update things set note = 'secret' where path = 'a'`,
    /\(1, a\) of things: null value in column "note"/,
    'alter table things alter note drop not null',
  ],
  [
    'alter table things add constraint apart exclude using gist (span with &&)',
    `update things set span = '[1,9)' where path = 'a'`,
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
    /\(tenant\)=\(2\) of log: the standby refuses one of its values with SQLSTATE 22001/,
    'alter table log alter line type text',
  ],
  [
    'create trigger refuse before delete on log for each row execute function refuse(); alter table log enable always trigger refuse',
    'delete from log where tenant = 2',
    /\(tenant\)=\(2\) of log: a trigger or function at the standby fails/,
    'alter table log enable trigger refuse',
  ],
  [
    'alter table log rename n to m',
    'insert into log values (3)',
    /\(3\) of log: column "n"/,
    'alter table log rename m to n',
  ],
]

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
      await until('the obstacle is gone', () => !note.test(notes()))
      expect(await regions.differences()).toEqual([])
    }
    await us.stopAgent()
    await regions.noted(eu, /has applied nothing for more than 10 s/)
    await us.startAgent()
    await until('the obstacle is gone', () => !notes().includes('has applied nothing'))
  })
})
