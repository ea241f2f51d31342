// A session that returns at once to a database that it has left must not wait for the reset of its old connection there.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { switchChecks } from '@meridian/postgres'
import { keyOfTenant } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { one, TwoRegions } from '../testing/two-regions.ts'

let regions
beforeAll(async () => void (regions = await TwoRegions.start()))
afterAll(() => regions[Symbol.asyncDispose]())

/** A proxy whose text `first` reaches the east only together with `next`. */
async function holding(first, next, { spoil = (text) => text, ...options } = {}) {
  const [host, port] = regions.address('east').split(':')
  async function* hold(chunks) {
    let held = ''
    for await (const chunk of chunks) {
      held += chunk.toString('latin1')
      if (held.includes(first) && !held.includes(next)) continue
      yield Buffer.from(spoil(held), 'latin1')
      held = ''
    }
  }
  const link = createServer((near) => pipeline(near, hold, connect(Number(port), host), near, () => {}))
  await once(link.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void link.close())
  const via = `127.0.0.1:${link.address().port}`
  const wayTo = async (to) => (to === regions.address('east') ? { via } : {})
  const proxy = await regions.startProxy({ wayTo, ...options })
  onTestFinished(() => proxy[Symbol.asyncDispose]())
  return proxy
}

/** A session that has left the east. The reset of its connection there arrives only with a statement that says `again`. */
async function awayFromEast(spoil) {
  const proxy = await holding('state is restored', 'again', { spoil })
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

it('replays a global write together with its BEGIN, also with client, owner and home in three regions', async () => {
  for (const { agent } of [regions.east, regions.west]) await switchChecks(agent, true)
  const own = keyOfTenant('bigint', '200')
  const third = {
    ok: true,
    route: { ...regions.route('shop', own).route, clientAddress: `localhost:${regions.west.server.port}` },
  }
  const routes = {
    route: (keyspace, key) => (key === own ? third : regions.route(keyspace, key)),
    replicas: (keyspace, key) => regions.replicas(keyspace, key),
    subscribe: (listener) => regions.subscribe(listener),
    homeKey: () => own,
  }
  const proxy = await holding('; begin', 'insert into people', { routes })
  const client = await proxy.connect({ database: 'shop/100' })
  await client.query('begin')
  expect(await one(client, 'insert into people values (1) returning here()')).toBe('east')
  await client.query('rollback')
  expect(await one(regions.east.agent, 'select count(*)::int from public.people')).toBe(0)
})
