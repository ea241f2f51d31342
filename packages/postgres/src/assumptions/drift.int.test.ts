import { systemClock } from '@meridian/loop'
import { nodeId } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres } from '../testing/index.ts'
import { DriftWatch } from './drift.ts'

const SCHEMA = `
  create table tasks (tenant bigint, id serial, state text default 'new', at timestamptz default now(), primary key (tenant, id));
  create function same() returns trigger language plpgsql as 'begin return new; end';
  create function rate() returns int language sql return 19;
  create policy mine on tasks using (tenant > 0)`
const NEVER = new AbortController().signal

const started = new AsyncDisposableStack()
let admin, watch
beforeAll(async () => {
  const server = started.use(await startPostgres())
  const [own, other] = [await server.createDatabase('own', SCHEMA), await server.createDatabase('other', SCHEMA)]
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['tasks'] })
  for (const each of [own, other]) await install(await each.connect(), tables, { keyType: 'bigint' })
  const db = await own.connect()
  admin = await other.session('postgres')
  await admin.query(`set meridian.ddl = 'on'`)
  const peers = new Map([[nodeId('eu-pg'), { address: other.address(), state: {} }]])
  watch = new DriftWatch({ session: { forSteps: { use: (work) => work(db) } }, peers, clock: systemClock })
})
afterAll(() => started.disposeAsync())

async function look(): Promise<string[]> {
  await watch.look(NEVER)
  return watch.notes
}

it.each([
  [
    `alter table tasks alter state set default 'queued'`,
    `alter table tasks alter state set default 'new'`,
    'the default of tasks.state',
  ],
  [
    'alter table tasks alter at drop default',
    'alter table tasks alter at set default now()',
    'the default of tasks.at',
  ],
  ['revoke delete on tasks from app', 'grant delete on tasks to app', 'the rights of app on tasks'],
  [
    'grant select (state) on tasks to public',
    'revoke select (state) on tasks from public',
    'the rights of PUBLIC on tasks',
  ],
  [
    `alter role app in database other set timezone = 'Asia/Tokyo'`,
    'alter role app in database other reset all',
    'the setting timezone of app',
  ],
  [`alter database other set app.secret = 'x'`, 'alter database other reset all', 'the setting app.secret of app'],
  [
    'alter table tasks enable row level security',
    'alter table tasks disable row level security',
    'the row security of tasks',
  ],
  [
    'alter policy mine on tasks using (true)',
    'alter policy mine on tasks using (tenant > 0)',
    'the policy mine on tasks',
  ],
  [
    'create trigger same before insert on tasks execute function same()',
    'drop trigger same on tasks',
    'the trigger same on tasks',
  ],
  [
    'create or replace function rate() returns int return 7',
    'create or replace function rate() returns int return 19',
    'the function rate()',
  ],
])('names this at the second look, until it is undone: %s', async (change, undo, what) => {
  await admin.query(change)
  expect(await look()).toEqual([])
  expect(await look()).toEqual([expect.stringContaining(`in the database of eu-pg, because of ${what}. Make`)])
  await admin.query(undo)
  expect(await look()).toEqual([])
})

it('names nothing that may differ by region, or that a rollout has changed', async () => {
  await admin.query(`alter database other set work_mem = '8MB'; create function only_here() returns int return 1`)
  expect([await look(), await look()]).toEqual([[], []])
  await admin.query('update meridian.schema set expanded = expanded + 1; alter table tasks alter state drop default')
  expect([await look(), await look()]).toEqual([[], []])
})
