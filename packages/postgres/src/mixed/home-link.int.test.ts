import { randomUUID } from 'node:crypto'
import { systemClock } from '@meridian/loop'
import { rangeId, shardId, spanOfTenant, token } from '@meridian/topology'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { CLAIMS_ON } from '../stored/claims/settings.ts'
import { openShard } from '../stored/fence/fence.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { isBusy } from './home-calls.ts'
import { HomeLink } from './home-link.ts'
import { createSecret } from './requests.ts'
import type { Request } from './requests.ts'

// One database is the home. The tests stand in for an origin that owns the tenants 57 and 58.

const PLACES = 64
const LEFT_TO_OTHERS = 8
/** Counts that no load can raise. */
const BUDGETS = { statements: 5, roundTrips: 2, connections: 4 }

const ended = new AbortController()
let server: PostgresServer, home: Database, link: HomeLink, otherLink: HomeLink
beforeAll(async () => {
  server = await startPostgres({ settings: { max_prepared_transactions: String(PLACES) } })
  const schema =
    'create table plans (id int primary key); create table events (tenant bigint not null, slug text unique)'
  const database = await server.createDatabase('shop', schema)
  home = await database.connect()
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['events'], global: ['plans'] })
  await install(home, file, { keyType: 'bigint', adopt: true, claims: CLAIMS_ON })
  await createSecret(home)
  const shard = { id: shardId(rangeId(1), 0), range: spanOfTenant('bigint', '0'), token: token(1, 1) }
  await openShard(home, shard, () => 600_000)
  const peer = { address: database.address(), silence: new AbortController().signal }
  link = new HomeLink('eu-pg', peer, systemClock, ended.signal)
  otherLink = new HomeLink('ap-pg', peer, systemClock, ended.signal)
})
afterAll(() => (ended.abort(), server[Symbol.asyncDispose]()))

/** A request that gives a claim to `holder`, or frees it, from an origin whose copy lacks the claim. */
function requestOf(hash: string, holder: string | null, writers = [holder]): Request {
  const key = { index_name: 'events_slug_key', hash }
  const images =
    holder === null ? { old: key, new: null } : { old: null, new: { ...key, tenant: holder, stamp: randomUUID() } }
  const document = JSON.stringify({ changes: [{ schema: 'meridian', table: 'claim', ...images, writers }] })
  return { id: randomUUID(), document, tenant: '57', hasOnlyClaims: true, isMerged: true } as Request
}
const prepare = (request: Request, through = link) => through.prepare(request, false)
const holderOf = (hash: string) => value(home, 'select tenant from meridian.claim where hash = $1', [hash])

/** Returns the outcome, or the SQLSTATE of the refusal. */
async function commit(request: Request): Promise<string> {
  const answer = await prepare(request)
  return typeof answer === 'string' ? await link.finish(request, answer, 'commit') : answer.code
}

it('commits a claim within its budget of statements and round trips', async () => {
  await commit(requestOf(randomUUID(), '57'))
  const client = pg.Client.prototype as unknown as { query: (...given: unknown[]) => Promise<unknown> }
  const { query } = client
  let [outstanding, roundTrips] = [0, 0]
  using queries = vi.spyOn(client, 'query').mockImplementation(function (this: unknown, ...given) {
    if (outstanding++ === 0) roundTrips++
    return Reflect.apply(query, this, given).finally(() => outstanding--)
  })
  expect(await commit(requestOf(randomUUID(), '57'))).toBe('replicated')
  expect(BUDGETS).toMatchObject({ statements: queries.mock.calls.length, roundTrips })
})

it('prepares as many requests as the home allows over a few connections, and refuses further ones', async () => {
  const prepareMany = (length: number, through: HomeLink) =>
    Promise.all(
      Array.from({ length }, async () => {
        const request = requestOf(randomUUID(), '57')
        const gid = (await prepare(request, through)) as string
        return () => through.finish(request, gid, 'commit')
      }),
    )
  const commits = await prepareMany(PLACES - LEFT_TO_OTHERS, link)
  const connections = `select count(*)::int from pg_stat_activity where application_name = 'meridian peer'`
  expect(await value(home, connections)).toBeLessThanOrEqual(BUDGETS.connections)
  // The first link has counted its own transactions. The other learns from the home that it is full.
  expect(await prepare(requestOf(randomUUID(), '57'), link)).toMatchObject({ code: '53400' })
  commits.push(...(await prepareMany(LEFT_TO_OTHERS, otherLink)))
  expect(await value(home, 'select count(*)::int from pg_prepared_xacts')).toBe(PLACES)
  expect(await prepare(requestOf(randomUUID(), '57'), otherLink)).toMatchObject({ code: '53400' })
  expect(new Set(await Promise.all(commits.map((each) => each())))).toEqual(new Set(['replicated']))
})

it('fails only the duplicate and the locked one among requests that share a connection', async () => {
  const [taken, locked] = [randomUUID(), randomUUID()]
  await home.query(`insert into meridian.claim values ('events_slug_key', $1, 1)`, [taken])
  await home.query(`begin; insert into meridian.claim values ('events_slug_key', '${locked}', 1)`)
  const hashes = [randomUUID(), taken, randomUUID(), locked, randomUUID()]
  const outcomes = await Promise.all(hashes.map((hash) => commit(requestOf(hash, '57'))))
  await home.query('rollback')
  expect(outcomes).toEqual(['replicated', '23505', 'replicated', '40001', 'replicated'])
})

it('replaces and frees only the claim of a writer, and not before an earlier request has ended', async () => {
  const hash = randomUUID()
  const [first, freeing] = [requestOf(hash, '57'), requestOf(hash, null, ['57'])]
  const gid = await prepare(first)
  expect(await prepare(freeing)).toSatisfy(isBusy)
  await link.finish(first, gid, 'commit')
  for (const [request, outcome, holder] of [
    [requestOf(hash, '58'), '23505', '57'],
    [requestOf(hash, null, ['58']), 'replicated', '57'],
    [requestOf(hash, '58', ['57', '58']), 'replicated', '58'],
    [requestOf(hash, null, ['58']), 'replicated', undefined],
    [requestOf(hash, null, ['58']), 'replicated', undefined],
  ] as const)
    expect([await commit(request), await holderOf(hash)]).toEqual([outcome, holder])
})

it('reports a prepared transaction that somebody else has ended by its receipt, and replaces a broken connection', async () => {
  for (const [decision, outcome] of [
    ['commit', 'replicated'],
    ['rollback', 'aborted'],
  ]) {
    const request = requestOf(randomUUID(), '57')
    const gid = (await prepare(request)) as string
    await home.query(`${decision} prepared '${gid}'`)
    await home.query(
      `select pg_terminate_backend(pid, 10000) from pg_stat_activity where application_name = 'meridian peer'`,
    )
    await expect.poll(() => link.finish(request, gid, 'commit')).toBe(outcome)
  }
})
