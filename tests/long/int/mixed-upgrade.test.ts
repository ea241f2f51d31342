import { join } from 'node:path'
import * as present from '@meridian/postgres'
import { describe, expect, it } from 'vitest'
import { failure } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { listedName, namesIn, PUBLIC_FUNCTIONS } from '../../../packages/postgres/src/stored/privileges.ts'
import { MISSING_GUARDS } from '../../../packages/postgres/src/stored/table-guards.ts'
import { startMixed } from '../../support/postgres-mixed.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'
import { previousRelease, whyNoPreviousRelease } from '../../support/previous-release.ts'

// Upgrades one region after the other while tenant 57 commits global rows and unique values. The home is `us`, and `eu` owns 57.

const missing = await whyNoPreviousRelease()
const SCHEMA = `create table public.codes (tenant bigint, id int, code text unique, primary key (tenant, id));
  create table public.teams (id int, region text, primary key (id, region));
  create table public.tokens (id int primary key, team int, region text, foreign key (team, region) references public.teams);
  create table public.authors (id int primary key);
  create table public.notes (tenant bigint, author int references public.authors, primary key (tenant, author));
  alter default privileges grant select on tables to reporter; alter default privileges grant all on tables to editor`
const FILE = {
  keyspace: 'shop',
  column: 'tenant',
  tables: ['seats', 'codes', 'notes'],
  global: ['users', 'counters', 'teams', 'tokens', 'authors'],
  local: ['jobs'],
}
const ROLES = `do $$ begin create role reporter; create role editor; create role backup; exception when duplicate_object then null; end $$`
/** The grants that `check` prints for a backup role. */
const FOR_BACKUP = ['tables', 'sequences']
  .map(
    (kind) =>
      `grant select on all ${kind} in schema meridian to backup; alter default privileges in schema meridian grant select on ${kind} to backup`,
  )
  .join(';')

async function startOld(servers: ReturnType<typeof sharedServers>) {
  const home = await previousRelease()
  const [old, proxy, { RELEASE }] = await Promise.all(
    ['postgres', 'postgres-proxy', 'topology'].map((name) => import(join(home, `packages/${name}/src/index.ts`))),
  )
  return startMixed({
    servers,
    release: RELEASE,
    firstAgent: old.PostgresAgent,
    firstProxy: proxy,
    async prepare(databases) {
      for (const database of databases) {
        await (await database.connect('postgres')).query(ROLES)
        const db = await database.connect()
        await db.query(SCHEMA)
        await old.install(db, old.tablesFile.parse(FILE), { keyType: 'bigint', claims: old.CLAIMS_ON })
        await db.query(FOR_BACKUP)
      }
    },
  })
}

const keysOf = async (site: Site): Promise<string[]> =>
  (await site.sql(`select encode(secret, 'hex') as keys from meridian.mixed_secret`))[0]?.keys?.match(/.{64}/g) ?? []

async function expectNewPrivileges(site: Site): Promise<void> {
  const names = async (sql: string): Promise<string[]> =>
    (await site.sql<{ name: string }>(sql)).map(({ name }) => name)
  const tables = `select relname::text as name from pg_class where relnamespace = 'meridian'::regnamespace and relkind in ('r', 'S')`
  const executable = `select distinct ${listedName('proname')} as name from pg_proc
    where pronamespace = 'meridian'::regnamespace and has_function_privilege('app', oid, 'execute') order by 1`
  // Only a database with child tables has follow_parent.
  expect([...(await names(executable)), 'follow_parent'].toSorted()).toEqual(
    namesIn(...Object.values(PUBLIC_FUNCTIONS)).toSorted(),
  )
  expect(await names(`${tables} and relacl::text ~ 'reporter|editor'`)).toEqual([])
  expect(await names(`${tables} and not has_table_privilege('backup', oid, 'select')`)).toEqual([])
  expect(await names(MISSING_GUARDS)).toEqual([])
}

describe.skipIf(missing !== '')(`databases of the previous release${missing}`, () => {
  const servers = sharedServers(2)

  it.each([
    ['home', 'us', 'eu'],
    ['origin', 'eu', 'us'],
  ] as const)(
    'commit global rows and unique values together while the %s is upgraded first',
    async (_, early, late) => {
      await using regions = await startOld(servers)
      const { us, eu, sites, until } = regions
      await regions.works()
      const isFilled = async (site: Site) =>
        (await site.sql('select from meridian.claimed_index where is_filled')).length === 1
      for (const site of sites) await until('the index is claimed', () => isFilled(site))
      const oldKeys = await Promise.all(sites.map(keysOf))

      // One writer commits a user with a seat, another only a claimed value, and a third deletes global rows at the home.
      let [isWriting, serial] = [true, 0]
      const results = { mixed: [] as unknown[], claim: [] as unknown[], delete: [] as unknown[] }
      const claimer = await regions.connect()
      const deleter = await us.database.session('meridian')
      const insertCode = (tenant: number, id: number): string =>
        `insert into codes values (${tenant}, ${id}, 'code ${id}')`
      const keepWriting = async (kind: keyof typeof results, write: () => Promise<unknown>): Promise<void> => {
        for (;;) {
          if (!isWriting) return
          results[kind].push(await write())
        }
      }
      const writers = Promise.all([
        keepWriting('mixed', async () => (await regions.signUp()).answer),
        keepWriting('claim', () => claimer.query(insertCode(57, ++serial)).then(() => 'committed', String)),
        keepWriting('delete', async () => {
          const id = ++serial
          const sql = `insert into authors values (${id}); delete from authors where id = ${id}`
          return await deleter.query(sql).then(() => 'committed', String)
        }),
      ])
      await using _writers = {
        [Symbol.asyncDispose]: async () => void ((isWriting = false), await writers, await claimer.end()),
      }

      /** All kinds commit, and the home refuses what only it can know of. */
      async function expectCommits(stage: string): Promise<void> {
        for (const list of Object.values(results)) {
          const before = list.length
          await until(
            `commits with ${stage}`,
            () => list.slice(before).filter((each) => each === 'committed').length >= 3,
          )
        }
        const id = ++serial
        await us.sql(`insert into teams values (${id}, 'a'), (${id}, 'b')`)
        await until('the teams arrive', async () => (await eu.sql(`select from teams where id = ${id}`)).length === 2)
        await using app = await regions.connect()
        const addToken = async (region: string): Promise<void> => {
          const next = ++serial
          await app.query(`begin; ${insertCode(57, next)}`)
          await app.query(`insert into tokens values (${next}, ${id}, '${region}')`)
        }
        await addToken('a')
        await app.query('commit')

        // This transaction has locked the parent in `eu`, so the delete at the home cannot arrive there before its commit.
        await addToken('b')
        await us.sql(`delete from teams where id = ${id} and region = 'b'`)
        expect(await failure(app, 'commit'), stage).toMatch(/^40001 .*referenced global row/)

        // The origin has no claim of the value yet when the transaction writes it.
        await app.query(`begin; ${insertCode(57, id)}`)
        await us.sql(insertCode(1, id))
        expect(await failure(app, 'commit'), stage).toMatch(/^23505 .*codes_code_key/)

        // Only the authors without a note can be deleted, at the home and by a mixed transaction.
        const [kept, atHome, away] = [++serial, ++serial, ++serial]
        await us.sql(`insert into authors values (${kept}), (${atHome}), (${away})`)
        await regions.arrived(eu, 'authors', kept)
        await eu.sql(`insert into notes values (57, ${kept})`)
        await until(
          'the note arrives',
          async () => (await us.sql(`select from notes where author = ${kept}`)).length > 0,
        )
        await expect(us.sql(`delete from authors where id = ${kept}`), stage).rejects.toThrow(/notes_author_fkey/)
        await us.sql(`delete from authors where id = ${atHome}`)
        await app.query(`begin; ${insertCode(57, away)}`)
        await app.query(`delete from authors where id = ${away}`)
        await app.query('commit')
        for (const site of sites)
          await until(`the deletes arrive with ${stage}`, async () => {
            const left = await site.sql('select id from authors where id = any($1)', [[kept, atHome, away]])
            return (expect(left).toEqual([{ id: kept }]), true)
          })
      }

      await expectCommits('the previous release alone')
      for (const site of [regions[early], regions[late]]) {
        await present.install(await site.database.connect(), present.tablesFile.parse(FILE), { keyType: 'bigint' })
        await expectCommits(`the new schema in ${site.name}`)
        await site.stopAgent('planned')
        await site.startAgent()
        await until('the key is replaced', async () => (await keysOf(site)).length > 1)
        await expectCommits(`the new agent in ${site.name}`)
      }
      isWriting = false
      await writers
      expect(
        Object.values(results)
          .flat()
          .filter((each) => each !== 'committed'),
      ).toEqual([])

      await regions.restartProxy()
      const { answer } = await regions.signUpUntil('requested', async () => {
        const requests = await eu.sql('select document::text from meridian.mixed_request where outcome is null')
        expect(requests).toEqual([{ document: expect.not.stringMatching(/select|parents/) }])
      })
      expect(await answer).toBe('committed')
      await regions.expectAtomic()
      const counts = `select (select count(*) from codes) - (select count(*) from meridian.claim where index_name <> '') as unclaimed`
      for (const [at, site] of sites.entries()) {
        await until('each value has its claim', async () => Number((await site.sql(counts))[0]?.unclaimed) === 0)
        await expectNewPrivileges(site)
        expect((await keysOf(site)).slice(1)).toEqual(oldKeys[at])
      }
    },
  )
})
