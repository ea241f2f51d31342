// The first write after a move is sent ahead to the new owner, and its question for a receipt must travel with it.
// Tenant 1 moves to the east. The proxy reads in the west, which pretends to have a copy with every receipt.

import { switchChecks } from '@meridian/postgres'
import { startTcpCutter } from '@meridian/testkit'
import { keyOfTenant } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { one, TwoRegions } from '../testing/two-regions.ts'

const POLLED = {
  isOn: true,
  state: 'complete',
  ageMs: 1000,
  isLeased: true,
  isUnread: false,
  purges: 0,
  receipts: { east: 1 },
}

let regions
beforeAll(async () => {
  regions = await TwoRegions.start()
  await switchChecks(regions.east.agent, true)
  const [east, west] = await Promise.all(
    [regions.east, regions.west].map(({ database }) => database.connect('postgres')),
  )
  await west.query(`create or replace function meridian.watch_copy(has_writer boolean, unchecked bigint) returns jsonb
    return '${JSON.stringify(POLLED)}'::jsonb`)
  await east.query(
    `create or replace function meridian.ask_receipt(out node text, out lsn numeric) language sql as $$ select 'east', 1 $$`,
  )
})
afterAll(() => regions[Symbol.asyncDispose]())

it.each([
  ['simple', 'in time'],
  ['extended', 'in time'],
  ['simple', 'late'],
  ['extended', 'late'],
])('asks together with a write in the %s protocol, if the fence opens %s', async (queryMode, opening) => {
  await regions.moveTo('west')
  await using link = await startTcpCutter(regions.address('east'))
  const routes = {
    route: (...args) => regions.route(...args),
    replicas: (...args) => regions.replicas(...args),
    subscribe: (listener) => regions.subscribe(listener),
    homeKey: () => keyOfTenant('bigint', '200'),
  }
  const wayTo = async (to) => (to === regions.address('east') ? { via: link.address } : {})
  await using proxy = await regions.startProxy({ routes, wayTo })
  const name = `${queryMode} ${opening}`
  const client = await proxy.connect({ application_name: name })
  await client.query('select from notes')
  const [questions, ahead] = [[], Promise.withResolvers()]
  link.onBytes('upstream', (_, chunk) => {
    if (chunk.includes('ask_receipt')) questions.push(chunk)
    if (chunk.includes('pg_sleep')) ahead.resolve(chunk)
    return 'pass'
  })

  regions.announceFreeze()
  const written = client.query({ text: `insert into notes (tenant, body) values (1, '${name}')`, queryMode })
  await regions.activity('east', name, `query ~ 'state is restored|notes'`)
  await regions.closeFence()
  regions.announceOwner('east')
  expect((await ahead.promise).includes('ask_receipt')).toBe(true)
  if (opening === 'late') await regions.activity('east', name, `query = 'rollback'`)
  await regions.openFence()
  await written
  expect(questions.filter((chunk) => !chunk.includes('insert into notes'))).toEqual([])
  expect(await one(client, `select count(*) || here() from notes where tenant = 1 and body = '${name}'`)).toBe('1east')
})
