import { silentLogger, systemClock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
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
    const look = () => watch.look(stop.signal).then(() => watch.notes.join())
    /** @returns the offset after the next look */
    const setTo = async (last: number) => {
      await db.query(`select setval('public.notes_id_seq', $1)`, [last])
      await look()
      return await value(db, `select meridian.next_of('public.notes_id_seq')::int % 16`)
    }
    return { look, setTo }
  }
  const [first, second] = [await create(), await create()]
  const twins = [await watched(first, second), await watched(second, first)]
  await waitFor('both name the shared offset', async () =>
    (await Promise.all(twins.map(({ look }) => look()))).every((notes) => notes.includes('has the same offset')),
  )
  return twins
}

it('does not take the offset that another database has just taken for the fix of a shared one', async () => {
  const [us, eu] = await startTwins()
  expect(await eu.setTo(2)).toBe(2)
  await eu.look()
  expect(await us.setTo(2)).toBe(1)
})

it('holds a sequence to the offset of its fix from the look that accepts it', async () => {
  const [, eu] = await startTwins()
  expect(await eu.setTo(2)).toBe(2)
  expect(await eu.setTo(33)).toBe(2)
})
