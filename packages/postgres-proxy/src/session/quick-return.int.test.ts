import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { one, TwoRegions } from '../testing/two-regions.ts'

let regions
beforeAll(async () => void (regions = await TwoRegions.start()))
afterAll(() => regions[Symbol.asyncDispose]())

/** A session that has left the east. The reset of its connection there arrives only with a statement that says `again`. */
async function awayFromEast(spoil = (text) => text) {
  const [host, port] = regions.address('east').split(':')
  async function* holdReset(chunks) {
    let held = ''
    for await (const chunk of chunks) {
      held += chunk.toString('latin1')
      if (held.includes('state is restored') && !held.includes('again')) continue
      yield Buffer.from(spoil(held), 'latin1')
      held = ''
    }
  }
  const link = createServer((near) => pipeline(near, holdReset, connect(Number(port), host), near, () => {}))
  await once(link.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void link.close())
  const via = `127.0.0.1:${link.address().port}`
  const proxy = await regions.startProxy({ wayTo: async (to) => (to === regions.address('east') ? { via } : {}) })
  onTestFinished(() => proxy[Symbol.asyncDispose]())
  const client = await proxy.connect({ database: 'shop' })
  await client.query(`set work_mem = '6MB'`)
  const as = (tenant, sql) => one(client, `/* meridian.key='${tenant}' */ ${sql}`)
  expect(await as(1, 'insert into notes (tenant) values (1) returning here()')).toBe('east')
  expect(await as(100, 'select here()')).toBe('west')
  return as
}

it('returns without a round trip of its own, to its settings and to no older id', async () => {
  const as = await awayFromEast()
  expect(await as(1, `select here() || current_setting('work_mem') as again`)).toBe('east6MB')
  await expect(as(1, 'select lastval()')).rejects.toMatchObject({ code: '55000' })
})

it('ends, and writes nothing, if the reset fails', async () => {
  const as = await awayFromEast((text) => text.replace('reset all', 'reset a_l'))
  await expect(as(1, `insert into notes (tenant, body) values (1, 'again')`)).rejects.toMatchObject({ code: '08006' })
  expect(await one(regions.east.agent, `select count(*)::int from public.notes where body = 'again'`)).toBe(0)
})
