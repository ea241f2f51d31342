import { once } from 'node:events'
import { join } from 'node:path'
import { value } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { waitFor } from '@meridian/testkit'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { expectRecipes, linesOf, secureAddress, story } from './testing/drivers/recipes.ts'
import { one, TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'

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
