import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { startWithReaders } from '../../support/postgres-readers.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(3)
const stack = new AsyncDisposableStack()
let regions: Awaited<ReturnType<typeof startWithReaders>>

beforeAll(async () => void (regions = await startWithReaders(stack, servers)), 400_000)
afterAll(() => stack.disposeAsync())
beforeEach(async () => void (await regions.allListed()))

const apHas = async (id: number) => (await regions.ap.sql(`select from people where id = ${id}`)).length > 0

it('takes the right from a reader whose stream confirms the rows that it skips', async () => {
  const { us, ap, until } = regions
  // The new copy waits for this transaction.
  const writer = await us.connectApp()
  await writer.query('begin; select pg_current_xact_id()')
  const [{ id: shard }] = await us.sql(`select id from meridian.shard where start_key = ''`)
  await regions.command(`postgres recopy ${ap.database.url()} --shard ${shard} --yes`)
  const named = async () => (await us.sql(`select subscription from meridian.reader where node = 'ap-pg'`))[0]
  await until('ap has given its copy up', async () => (await named())?.subscription === '')
  expect(await regions.mayRead(ap)).toBe(false)
  const id = await regions.signUp()
  expect([await apHas(id), await regions.awaitedBy(us)]).toEqual([false, ['eu-pg']])
  await writer.end()
  await until('ap may read again', () => regions.mayRead(ap))
  expect(await apHas(id)).toBe(true)
})

it('keeps reads and writes exact while the agent of a reader is stopped', async () => {
  const { ap, until } = regions
  const reader = await (await regions.startProxy('ap')).connect()
  await ap.stopAgent('planned')
  await until('the right of ap has ended', async () => !(await regions.mayRead(ap)))
  const id = await regions.signUp()
  expect((await reader.query(`select from people where id = ${id}`)).rowCount).toBe(1)
  await ap.startAgent()
})

it('refuses further global writes while a reader neither confirms nor can be dropped', async () => {
  const { us, until } = regions
  const [first, second] = [await regions.connect('shop/1'), await regions.connect('shop/1')]
  await us.stopAgent('planned')
  regions.cutStreams('ap', true)
  await expect(first.query('insert into people values (70)')).rejects.toMatchObject({ code: '08007' })
  await expect(second.query('insert into people values (71)')).rejects.toMatchObject({ code: '57P03' })
  regions.cutStreams('ap', false)
  await until('ap has the row', () => apHas(70))
  await until('a write', () => second.query('insert into people values (71)'))
  await us.startAgent()
})
