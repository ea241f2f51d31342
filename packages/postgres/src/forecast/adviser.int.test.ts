import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { Analyzer } from '../statements/analyzer.ts'
import { UNLISTED_CATALOG_SQL } from '../statements/catalog-sql.ts'
import { parseCatalog } from '../statements/catalog.ts'
import { startPostgres } from '../testing/postgres-server.ts'
import type { Remedy } from './remedies.ts'
import { SeenStatements } from './seen.ts'

const SCHEMA = `
  create table users (id bigserial primary key);
  create table orgs (id bigserial primary key, slug text unique, is_public boolean, status int);
  create table members (org_id bigint not null references orgs, user_id bigint references users);
  create table teams (id bigserial primary key, org_id bigint not null references orgs, name text);
  create table "Team keys" (team_id bigint not null references teams, org_id bigint not null, token text);
  create table posts (id bigserial primary key, org_id bigint not null references orgs, parent_id bigint, title text, body text);
  create table comments (org_id bigint not null, post_id bigint, first_post_id bigint, about bigint, body text);
  create table files (org_id bigint not null, post_id bigint, post_type text);
  create table pins (org_id bigint, post_id bigint references posts, user_id bigint);
  create table login_client (id text primary key, org_id bigint not null);
  create table scopes (org_id bigint not null, client_id text references login_client);
  create table consents (org_id bigint not null, client_id text);
  create view memberships as select * from members`
const tenantTable = (name: string) => ({ schema: 'public', name, column: name === 'orgs' ? 'id' : 'org_id' })
const LISTED = [
  { schema: 'public', name: 'users', column: '' },
  ...['orgs', 'members', 'teams', 'posts', 'comments', 'files', 'pins', 'login_client', 'scopes', 'consents'].map(
    tenantTable,
  ),
  { ...tenantTable('Team keys'), via: ['team_id'] },
]
const FORWARDED = { outcome: 'forwarded', reason: 'needs-complete-copy', why: '' } as const

let server, admin, json: string
async function catalogWith(remedies: readonly Remedy[] = []): Promise<string> {
  const directory = remedies.flatMap(({ tables }) => tables.map(({ name }) => name))
  const listed = LISTED.map((each) =>
    directory.includes(each.name)
      ? { ...each, column: '' }
      : { ...each, ...remedies.find(({ child }) => child?.name === each.name)?.child },
  )
  return JSON.stringify({ ...JSON.parse((await value<string>(admin, UNLISTED_CATALOG_SQL)) ?? ''), listed })
}
beforeAll(async () => {
  server = await startPostgres()
  admin = await (await server.createDatabase('shop', SCHEMA)).connect('postgres')
  json = await catalogWith()
})
afterAll(() => server[Symbol.asyncDispose]())

const analyze = (sql: string) => new Analyzer(parseCatalog(json)).analyze(sql).analysis

async function seenAfter(sql: string): Promise<SeenStatements> {
  const seen = new SeenStatements()
  seen.useCatalog(json)
  seen.note(analyze(sql))
  seen.cross(analyze(sql), FORWARDED, 5)
  await seen.advise()
  return seen
}

const PUBLIC_POSTS = 'select from posts p join orgs o on o.id = p.org_id where o.is_public or o.id in (1, 2)'

it.each([
  ['select from members where user_id = 7', ['directory members']],
  ['select from memberships where user_id = 7', ['directory members']],
  ['select from orgs o join members m on m.org_id = o.id where m.user_id = 7', ['directory members']],
  [PUBLIC_POSTS, ['directory orgs']],
  ['select from posts where id in (select post_id from pins where user_id = 7)', ['directory pins']],
  [`select from orgs where slug = 'acme'`, ['directory orgs']],
  [`select from teams where name = 'a'`, ['directory Team keys,teams']],
  ['delete from posts where org_id in (select org_id from members where user_id = 7)', ['directory members']],
  ['select from comments where post_id = 7', ['foreign-key comments.post_id to posts']],
  [`delete from consents where client_id = 'c1'`, ['foreign-key consents.client_id to login_client']],
  ['select from pins where post_id = 7', ['parent pins.post_id to posts']],
  ['select from comments where first_post_id = 7', ['foreign-key comments.first_post_id to posts']],
  ['select from posts where parent_id = 7 for update', ['foreign-key posts.parent_id to posts']],
  ['select from comments c join posts p on p.id = c.about where p.org_id = 1', ['foreign-key comments.about to posts']],
  [`select from orgs where upper(slug) = upper('a')`, ['index']],
  // A foreign key would refuse the files of other types, and a written table is no candidate for the directory.
  [`delete from files where post_id = 7 and post_type = 'Post'`, ['tenant-condition files.org_id']],
  ['select from posts where id = 7', ['none']],
  [`select from login_client where id = 'c1'`, ['none']],
])('advises on %s, and forgets the statement once the advice is followed', async (sql, expected) => {
  const seen = await seenAfter(sql)
  const [{ remedies }] = seen.crossings()
  const named = remedies.map(({ kind, text, tables }) =>
    `${kind} ${tables.map(({ name }) => name).join() || (/\w+\.\w+(?: to \w+)?/.exec(text)?.[0] ?? '')}`.trim(),
  )
  expect(named).toEqual(expected)

  await admin.query('begin')
  for (const remedy of remedies) if (remedy.sql !== '') await admin.query(remedy.sql)
  seen.useCatalog(await catalogWith(remedies))
  await admin.query('rollback')
  await seen.advise()
  const calls = ['tenant-condition', 'none'].includes(remedies[0].kind) ? 1 : 0
  expect(new Set([...seen.crossings(), ...seen.list()].map((each) => each.calls))).toEqual(new Set([calls]))
})

it('names the columns that would leave the region, and no value', async () => {
  const seen = await seenAfter(`select 'secret' from members /* secret */ where user_id = 987654`)
  const remedies = [{ tables: [{ name: 'members', columns: ['org_id', 'user_id'] }] }]
  expect(seen.crossings()).toMatchObject([{ calls: 1, totalMs: 5, remedies }])
  expect(seen.list()).toMatchObject([{ need: 'complete-copy', remedies }])
  expect(JSON.stringify([seen.list(), seen.crossings()].flat().map((each) => ({ ...each, agoMs: 0 })))).not.toMatch(
    /secret|987654/,
  )
})

it.each(['select from posts where id in (7, 8)', 'select from posts where org_id in (1, 2)'])(
  'does not call %s harmless once it has been refused',
  async (sql) => {
    const seen = new SeenStatements()
    seen.useCatalog(json)
    seen.cross(analyze(sql), { outcome: 'refused', reason: 'no-complete-copy', why: '' })
    await seen.advise()
    expect(seen.crossings()).toMatchObject([{ remedies: [{ text: expect.stringMatching(/several owners/) }] }])

    const [{ remedies }] = seen.crossings()
    expect(remedies).toMatchObject([{ kind: 'directory', tables: [{ name: 'posts' }] }])
    seen.useCatalog(await catalogWith(remedies))
    await seen.advise()
    expect(seen.crossings()).toMatchObject([{ calls: 0 }])
  },
)

it('advises no directory table for a refused statement that locks it', async () => {
  const seen = new SeenStatements()
  seen.useCatalog(json)
  const refused = { outcome: 'refused', reason: 'no-complete-copy', why: '' } as const
  seen.cross(analyze('select from posts where id in (7, 8) for update'), refused)
  await seen.advise()
  expect(seen.crossings()).toMatchObject([
    { remedies: [{ kind: 'other', text: expect.stringMatching(/several owners/) }] },
  ])
})

it('counts the cursors that a driver numbers as one statement', () => {
  const seen = new SeenStatements()
  for (const n of [1, 2]) seen.cross(analyze(`declare "_curs_13996_${n}" cursor for select from posts`), FORWARDED)
  expect(seen.crossings()).toMatchObject([{ text: 'declare ? cursor for select from posts', calls: 2 }])
})

it.each([
  ['select count(*) from posts', undefined],
  ['delete from posts', undefined],
  ['select from posts for update', undefined],
  [`delete from posts where title = 'a'`, true],
  [PUBLIC_POSTS, true],
])('tells whether only its rows decide if %s fails', async (sql, dependsOnRows) => {
  expect((await seenAfter(sql)).list().map((each) => each.dependsOnRows)).toEqual([dependsOnRows])
})
