// Runs real PostgreSQL clients, such as psql and pgbench, through a proxy while their tenant moves between two databases.

import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { value } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { waitFor } from '@meridian/testkit'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { parseStatement, rowOf, SYNC } from './server-connection.ts'
import { expectRecipes, linesOf, secureAddress, story } from './testing/drivers/recipes.ts'
import { answers, bind, execute, isReady, NEVER, query, rawSession } from './testing/raw-client.ts'
import { one, TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'
import { CLIENT, int16, message, OPENING, packet, SERVER } from './wire/messages.ts'
import { Peer } from './wire/peer.ts'

const SCRIPTS = join(import.meta.dirname, 'testing/drivers')

let regions: TwoRegions
let running: RunningProxy
const started = new AsyncDisposableStack()
beforeAll(async () => {
  regions = started.use(await TwoRegions.start(true))
  running = started.use(await regions.startProxy())
})
afterAll(() => started.disposeAsync())
beforeEach(() => regions.moveTo('east'))

const program = (name: string): string => join(regions.east.server.programs.bin, name)
const secure = (): string => secureAddress(regions, running.port)

it('serves psql, with TLS and channel binding', async () => {
  expect(await linesOf(regions, program('psql'), ['-XqAt', '-f', join(SCRIPTS, 'psql.sql'), secure()])).toEqual(
    story('psql'),
  )
})

it('serves direct TLS, and answers a request for a later protocol', async ({ skip }) => {
  skip(regions.east.server.programs.major < 18, 'these are options of libpq 18')
  const address = `${secure()} sslnegotiation=direct max_protocol_version=3.2`
  expect(await linesOf(regions, program('psql'), ['-XAtc', 'select here()', address])).toEqual(['east'])
})

it('serves pgbench with prepared statements in pipelines, and loses no row in moves', async () => {
  const insert = `insert into notes (tenant, body) values (1, 'pgbench');`
  const script = ['\\startpipeline', 'begin;', insert, insert, 'end;', '\\endpipeline'].join('\n')
  const count = async (name: 'east' | 'west'): Promise<number> =>
    Number(await value(regions[name].agent, `select count(*) from public.notes where body = 'pgbench'`))
  const options = ['-n', '-Mprepared', '-c4', '-t150', '-R400', '--max-tries=100', '-f-']
  let isRunning = true
  const ran = linesOf(regions, program('pgbench'), [...options, secure()], {}, script).finally(
    () => (isRunning = false),
  )
  const move = async (): Promise<void> => {
    while (isRunning) {
      const before = await count(regions.owner)
      await waitFor('more rows', async () => !isRunning || (await count(regions.owner)) > before + 50)
      await regions.moveTo()
    }
  }
  await Promise.all([ran, move()])
  const [east, west] = [await count('east'), await count('west')]
  expect(east + west).toBe(1200)
  expect(Math.min(east, west)).toBeGreaterThan(0)
})

it('serves node-postgres in every recipe', () =>
  expectRecipes(regions, async (port, database, options) => {
    const [host, ca] = ['127.0.0.1', regions.certificate.cert]
    const pool = new pg.Pool({
      host,
      port,
      user: 'app',
      password: TEST_PASSWORD,
      database,
      options,
      ssl: { ca, host },
      max: 1,
    })
    let db = await pool.connect()
    return {
      async run(order, ...values) {
        if (order !== 'lend')
          return (await one(db, order, values).catch((error: { code?: string }) => error.code ?? error)) ?? ''
        db.release()
        db = await pool.connect()
        return ''
      },
      async [Symbol.asyncDispose]() {
        db.release()
        await Promise.all([once(pool, 'remove'), pool.end()])
      },
    }
  }))

it.each([
  ['at once', [], []],
  ['in place of its password', [packet(OPENING.version3, 'user', 'app', '')], ['R']],
])('says nothing to a client that sends Terminate %s', async (_, before, received) => {
  const peer = new Peer(connect(running.port, '127.0.0.1'))
  peer.socket.write(Buffer.concat([...before, message(CLIENT.terminate)]))
  expect(await answers(peer)).toEqual([...received, 'closed'])
})

it('gives a client the process id that its notifications have', async () => {
  const client = await running.connect()
  const notified = once(client, 'notification')
  await client.query('listen news; notify news')
  expect(await notified).toMatchObject([{ processId: Reflect.get(client, 'processID') }])
  await client.end()
})

it('follows the comment of a write that a driver prepares inside its transaction, before it binds it', async () => {
  const peer = await rawSession(running.port)
  const parse = parseStatement(
    'write',
    'insert into notes (tenant) values (100) returning here() /* meridian.key=100 */',
  )
  for (const batch of [[query('begin')], [parse, SYNC]]) {
    peer.socket.write(Buffer.concat(batch))
    await answers(peer, isReady)
  }
  peer.socket.write(Buffer.concat([bind('write'), execute(), SYNC]))
  expect(await answers(peer, isReady)).toEqual(['2', 'D west', 'C', 'Z T'])
  peer.end()
})

describe('a session that has left the database of its login', () => {
  /** The OID of the type `mood` in each database. */
  const oid = { east: 0, west: 0 }
  const everywhere = async (sql: string): Promise<void> => {
    for (const { database } of [regions.east, regions.west]) await (await database.session('meridian')).query(sql)
  }
  const away = async (): Promise<pg.Client> => {
    const client = await running.connect({ database: 'shop' })
    await client.query('set meridian.key = 100')
    return client
  }
  beforeAll(async () => {
    await everywhere(`create type review as (stars int, feelings mood[]); create domain reviews as review[];
      create type span as range (subtype = review); create table pictures (oid oid); grant all on pictures to app`)
    for (const name of ['east', 'west'] as const)
      oid[name] = Number(await one(regions[name].agent, `select 'public.mood'::regtype::oid`))
    expect(oid.east).not.toBe(oid.west)
  })

  it.each([
    `with new as (insert into pictures values ($1) returning oid) select oid, 'about pg_type' from new`,
    'with new as (insert into pictures values ($1) returning oid) select oid from new where exists (select from pg_type)',
    'select $1::int from pg_type limit 1',
    'select $1::text, oid from pg_type limit 1',
    'select p.oid from pictures p, pg_type where p.oid = $1 limit 1',
  ])('keeps a number that equals an OID in: %s', async (sql) => {
    const [client, direct] = [await away(), await regions.west.database.session()]
    for (const number of [oid.east, oid.west]) {
      await direct.query('delete from pictures')
      if (!sql.includes('insert')) await direct.query('insert into pictures values ($1)', [number])
      expect(Number(await one(client, sql, [number]))).toBe(number)
      expect(Number(await one(client, sql.replace('$1', String(number))))).toBe(number)
      expect(await one(direct, 'select array_agg(distinct oid) from pictures')).toEqual([number])
    }
    await client.end()
  })

  it('is refused where a number may mean a type, and can do as the error says', async () => {
    const client = await away()
    for (const statement of [
      { text: 'select $1::oid from pg_type where oid = $1', values: [oid.east] },
      { text: `select count(*) from pictures where oid = ${oid.east} and exists (select from pg_type)` },
      { text: `select typname from pg_type where oid = ${oid.east}`, name: 'literal' },
      { text: 'select oid::int + 0 from pg_type' },
    ])
      await expect(client.query(statement)).rejects.toMatchObject({ code: '0A000' })
    expect(await one(client, `select oid from pg_type where oid = 'mood'::regtype`)).toBe(oid.east)
    expect(await one(client, 'select typname from pg_type where oid = $1', [oid.east])).toBe('mood')
    await expect(client.query(`select ${oid.west}::oid from pg_type`)).rejects.toMatchObject({ code: '0A000' })
  })

  it('finds the fields of a composite type in three steps, and the name of an OID', async () => {
    const client = await away()
    const review = await one(client, 'select $1::text::regtype::oid', ['review'])
    const table = await one(client, 'select typrelid from pg_type where oid = $1', [review])
    const fields = 'select array_agg(atttypid order by attnum) from pg_attribute where attrelid = $1'
    const moods = await one(regions.east.agent, `select 'public.mood[]'::regtype::oid`)
    expect(await one(client, fields, [table])).toEqual([23, moods])
    expect(await one(client, 'select $1::oid::regtype::text', [oid.east])).toBe('mood')
    expect(await one(client, `select oid::int from pg_type where typname = 'mood'`)).toBe(oid.east)
    await client.end()
  })

  it('gets the same bytes for binary values, also without a Describe', async () => {
    const peer = await rawSession(running.port, 'shop')
    const sql = `select r, array[[r, null]], array[r]::reviews, row(r, 's'::size), array[row(r)], span(r, null),
      span_multirange(span(r, r, '[]')), '{}'::mood[], pg_typeof(r), array[pg_typeof(r)], '\\x${oid.west.toString(16).padStart(8, '0')}'::bytea
      from (values ((${oid.west}, '{sad}')::review)) s (r)`
    const binary = message(CLIENT.bind, '', '', int16(0), int16(0), int16(1), int16(1))
    const bytes = async (): Promise<unknown[]> => {
      peer.socket.write(Buffer.concat([parseStatement('', sql), binary, execute(), SYNC]))
      const found: unknown[] = []
      while (found.at(-1) !== SERVER.ready) {
        const whole = await peer.next(Infinity, NEVER)
        found.push(whole[0] === SERVER.dataRow ? rowOf(whole) : whole[0])
      }
      return found
    }
    const atLogin = await bytes()
    expect(atLogin[2]).toHaveLength(11)
    peer.socket.write(query('set meridian.key = 100'))
    await answers(peer, isReady)
    expect(await bytes()).toEqual(atLogin)
    peer.end()
  })

  it('keeps the OID under which it has met a new type', async () => {
    const client = await away()
    await everywhere(`create type color as enum ('red'); create type shape as enum ('round')`)
    const described = async (): Promise<number[]> =>
      (await client.query(`select 'red'::color, 'round'::shape, 'sad'::mood`)).fields.map((each) => each.dataTypeID)
    const first = await described()
    expect(new Set(first).size).toBe(3)
    for (const tenant of [1, 100, 1]) {
      await client.query(`set meridian.key = ${tenant}`)
      expect(await described()).toEqual(first)
      expect(await one(client, 'select typname from pg_type where oid = $1', [first[0]])).toBe('color')
    }
    await client.end()
  })
})
