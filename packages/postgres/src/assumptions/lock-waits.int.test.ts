import { afterAll, beforeAll, expect, it } from 'vitest'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import { startPostgres } from '../testing/index.ts'
import { repairIdentity } from './identity.ts'
import { fencedTables, repairTriggers } from './triggers.ts'

const SCHEMA = 'create table notes (tenant bigint, id int, primary key (tenant, id))'
const TABLES = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
const WRITE = 'delete from notes'

let server
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

const fence = (db) => install(db, TABLES, { keyType: 'bigint', adopt: true })
const identity = (db) => repairIdentity(db, TABLES.tables[0])
async function triggers(db) {
  const [installation, [table]] = await fencedTables(db)
  expect(await repairTriggers(db, installation, table, true)).toBe(true)
}

const retried = (work) => work().catch((error) => (isLockFailure(error) ? retried(work) : Promise.reject(error)))

const DISABLE = 'alter table notes disable trigger meridian_write'
const RENAME = 'alter trigger meridian_write on notes rename to other'

it.each([
  ['install', 'drop trigger meridian_write on notes', fence, WRITE, 'analyze notes'],
  ['disabled', DISABLE, triggers, WRITE, 'lock notes'],
  ['renamed', `${DISABLE}; ${RENAME}`, triggers, 'table notes', WRITE],
  ['identity', 'alter table notes replica identity nothing', identity, 'table notes', 'lock notes'],
])(
  'a wait for a lock fails no transaction that needs a stronger one: %s',
  async (name, damage, repair, first, next) => {
    const database = await server.createDatabase(name, SCHEMA)
    const [db, app] = [await database.connect(), await database.session('postgres')]
    await fence(db)
    await app.query(`set meridian.ddl = 'on'; ${damage}`)
    await app.query(`begin; ${first}`)
    // The agent's lock wait is too short to catch from a client, so this loop runs in the server.
    const inTheWait = app.query(`do $$ begin
    while not exists (select from pg_locks where relation = 'notes'::regclass and not granted) loop end loop;
    ${next}; end $$; commit`)
    const [answers] = await Promise.all([inTheWait, retried(() => repair(db))])
    expect(answers.at(-1).command).toBe('COMMIT')
  },
)
