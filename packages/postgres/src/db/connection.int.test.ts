import { afterAll, beforeAll, expect, test } from 'vitest'
import { oddSettings } from '../testing/odd-settings.ts'
import { startPostgres } from '../testing/postgres-server.ts'
import type { PostgresServer } from '../testing/postgres-server.ts'
import { value } from './connection.ts'

let server: PostgresServer
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

const MEANINGS = {
  current_user: 'meridian',
  "timestamptz '01/02/2030'": '2030-01-02 00:00:00+00',
  "timestamptz '2030-01-01 00:00 EST'": '2030-01-01 05:00:00+00',
  "interval '-1 2:00'": '-1 days +02:00:00',
  '0.1::float8 + 0.2': '0.30000000000000004',
  "'a'::bytea": '\\x61',
  "length('é\\n')": '3',
  "('{NULL}'::text[])[1] is null": 'true',
  '(1 = null) is null': 'true',
  "format('%I', 'a')": 'a',
  'pg_sleep(0.05)': '',
  "coalesce(current_setting('transaction_timeout', true), '0')": '0',
}

test.each(['database', 'role meridian in database'])(
  'no setting of a %s changes what a statement means',
  async (of) => {
    const database = await server.createDatabase(of)
    const admin = await database.connect('postgres')
    await admin.query('grant app to meridian')
    for (const [name, text] of Object.entries({ ...oddSettings(server.programs.major), role: 'app' }))
      await admin.query(`alter ${of} "${of}" set ${name} = '${text}'`)
    const db = await database.connect()
    await expect(db.query('select 1 / 0')).rejects.toThrow('division by zero')
    await db.query('create table public.written ()')
    for (const [sql, text] of Object.entries(MEANINGS))
      expect([sql, await value(db, `select (${sql})::text`)]).toEqual([sql, text])
  },
)
