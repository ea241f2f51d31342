import { createRequire } from 'node:module'
import { join } from 'node:path'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { obtainJdbc, obtainPgxShell, obtainPostgresJs, obtainPythonDrivers } from './testing/drivers/obtain.ts'
import { expectRecipes, linesOf, programDriver, secureAddress, story } from './testing/drivers/recipes.ts'
import { TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'

// The first run downloads the drivers, with pip, npm, Go and Maven.
vi.setConfig({ testTimeout: 900_000 })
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

it('serves psycopg with channel binding, COPY and a pipeline', async () => {
  const env = { PYTHONPATH: await obtainPythonDrivers() }
  expect(
    await linesOf(regions, 'python3', [join(SCRIPTS, 'session.py'), secureAddress(regions, running.port)], env),
  ).toEqual(story('psycopg'))
})

it('serves JDBC with channel binding, COPY, a batch and a cancel', async () => {
  const tls = `sslmode=verify-full&sslrootcert=${regions.certificate.file}&channelBinding=require`
  const url = `jdbc:postgresql://127.0.0.1:${running.port}/shop%2F1?prepareThreshold=1&${tls}`
  const args = ['-cp', join(await obtainJdbc(), '*'), join(SCRIPTS, 'Session.java'), url]
  expect(await linesOf(regions, 'java', args)).toEqual(story('jdbc'))
})

it.each(['psycopg', 'asyncpg'])('serves %s in every recipe', async (name) => {
  const env = { PYTHONPATH: await obtainPythonDrivers() }
  await expectRecipes(regions, programDriver('python3', [join(SCRIPTS, 'shell.py'), name], env))
})

it('serves JDBC in every recipe', async () => {
  await expectRecipes(
    regions,
    programDriver('java', ['-cp', join(await obtainJdbc(), '*'), join(SCRIPTS, 'Shell.java')]),
  )
})

it('serves pgx in every recipe', async () => {
  await expectRecipes(regions, programDriver(await obtainPgxShell()))
})

type PostgresJs = (options: object) => {
  reserve(): Promise<{ unsafe(text: string, values: string[], options: object): Promise<object[]>; release(): void }>
  end(): Promise<void>
}

it.each([
  ['3.4.7', true],
  ['3.4.7', false],
  ['4.4.0', true],
])('serves postgres.js %s in every recipe, with prepare: %s', async (version, prepare) => {
  const { default: postgres } = createRequire(import.meta.url)(await obtainPostgresJs(version)) as {
    default: PostgresJs
  }
  await expectRecipes(regions, async (port, database, options) => {
    const [host, ca] = ['127.0.0.1', regions.certificate.cert]
    const pool = postgres({
      host,
      port,
      user: 'app',
      password: TEST_PASSWORD,
      database,
      connection: { options },
      ssl: { ca, host },
      max: 1,
    })
    let db = await pool.reserve()
    return {
      async run(order, ...values) {
        // With these options, the driver sends what it sends for a tagged template.
        if (order !== 'lend')
          return db.unsafe(order, values, { prepare, simple: false }).then(
            ([row = {}]) => Object.values(row)[0] ?? '',
            (error: { code?: string }) => error.code,
          )
        db.release()
        db = await pool.reserve()
        return ''
      },
      [Symbol.asyncDispose]() {
        db.release()
        return pool.end()
      },
    }
  })
})
