import { silentLogger, systemClock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { check } from '../setup/check/check.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres } from '../testing/index.ts'
import { SequenceWatch } from './sequences.ts'

const SCHEMA = `create table notes (tenant bigint, id serial, primary key (tenant, id));
  alter sequence notes_id_seq increment 16`
const TABLES = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })

const started = new AsyncDisposableStack()
let server
let made = 0
beforeAll(async () => {
  server = started.use(await startPostgres())
})
afterAll(() => started.disposeAsync())

/** Two databases whose watches both know that they share the offset 1. */
async function startTwins() {
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  const create = () => server.createDatabase(`shop_${made++}`, SCHEMA)
  const watched = async (own, other) => {
    const db = await own.connect()
    await install(db, TABLES, { keyType: 'bigint' })
    const peers = new Map([[nodeId('other'), { address: other.address(), state: {} }]])
    const session = { forSteps: { use: (work) => work(db) } }
    const watch = new SequenceWatch({ session, peers, clock: systemClock, log: silentLogger })
    const poll = () => watch.poll(stop.signal).then(() => watch.notes.join())
    /** @returns the offset after the next poll */
    const setTo = async (last: number) => {
      await db.query(`select setval('public.notes_id_seq', $1)`, [last])
      await poll()
      return await value(db, `select meridian.next_of('public.notes_id_seq')::int % 16`)
    }
    return { db, database: own, poll, setTo }
  }
  const [first, second] = [await create(), await create()]
  const twins = [await watched(first, second), await watched(second, first)]
  await waitFor('both name the shared offset', async () =>
    (await Promise.all(twins.map(({ poll }) => poll()))).every((notes) => notes.includes('has the same offset')),
  )
  return twins
}

it('does not take the offset that another database has just taken for the fix of a shared one', async () => {
  const [us, eu] = await startTwins()
  expect(await eu.setTo(2)).toBe(2)
  await eu.poll()
  expect(await us.setTo(2)).toBe(1)
})

it('holds a sequence to the offset of its fix from the poll that accepts it', async () => {
  const [, eu] = await startTwins()
  expect(await eu.setTo(2)).toBe(2)
  expect(await eu.setTo(33)).toBe(2)
})

it('reports sequences that were made by hand, accepts their fixes, and then keeps their offsets', async () => {
  const twins = await startTwins()
  const [us, eu] = twins
  for (const [at, { db }] of twins.entries())
    await db.query(`create sequence public.bare; create sequence public.down increment -1;
      create sequence public.pooled increment 816 start ${at + 1};
      create sequence public.wheel increment 16 start ${at + 2} maxvalue 100 cycle;
      create table public.jobs (id serial); create temporary sequence scratch`)
  const reported = async (): Promise<string> => {
    await eu.poll()
    return [...(await us.poll()).matchAll(/the sequence (\S+)/g)].map(([, name]) => name).join(' ')
  }
  await waitFor('all are reported', async () => (await reported()) === 'bare down notes_id_seq pooled wheel')
  for (const [at, { findings }] of (await check([us.db, eu.db])).databases.entries())
    for (const { fix } of findings.filter(({ code }) => code === 'sequence')) await twins[at].db.query(fix.join())
  await waitFor('none is reported', async () => (await reported()) === '')

  const next = (name: string) => value<number>(eu.db, `select nextval('public.${name}')::int`)
  expect([await next('bare'), await next('down'), await next('pooled')]).toEqual([33, -47, 1684])
  await eu.poll()
  await eu.db.query(`alter sequence public.bare restart; select setval('public.down', -5)`)
  await eu.poll()
  expect([await next('bare'), await next('down')]).toEqual([65, -79])
  const cycle = []
  for (let count = 0; count < 7; count++) {
    cycle.push(await next('wheel'))
    expect(await eu.poll()).toBe('')
  }
  expect(cycle).toEqual([35, 51, 67, 83, 99, 3, 19])
  expect(await value(eu.db, 'select array_agg(name order by name) from meridian.id_sequences()')).toEqual([
    'public.bare',
    'public.notes_id_seq',
    'public.pooled',
  ])

  await (await us.database.session('postgres')).query('create schema closed; create sequence closed.ids')
  expect(await reported()).toBe('closed.ids')
})
