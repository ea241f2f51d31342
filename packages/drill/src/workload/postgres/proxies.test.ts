import { expect, it } from 'vitest'
import { lostRowsIn, transfersIn } from './ledger.ts'
import { addressOf, parseProxies } from './proxies.ts'

const US = 'us=postgres://drill@us:6432/shop%2F1'

it('leads from the proxy of each region to every tenant', () => {
  const proxies = parseProxies(` ${US}\n eu=postgres://drill@eu/shop%2Fa%2Fb?password_file=/p `)
  expect(proxies).toMatchObject([
    { region: 'us', keyspace: 'shop', tenant: '1' },
    { region: 'eu', keyspace: 'shop', tenant: 'a/b' },
  ])
  expect(proxies.map((proxy) => addressOf(proxy, '7'))[1]).toMatchObject({ database: 'shop/7', passwordFile: '/p' })
})

it.each([
  ['postgres://drill@eu/shop%2F2', 'entry 2'],
  ['eu=postgres://drill@eu/shop', 'names no tenant'],
  ['eu=postgres://drill:secret@eu/shop%2F2', 'has a password'],
  ['eu=postgres://drill@eu/other%2F2', 'several keyspaces'],
  ['eu=postgres://drill@eu/shop%2F1', 'twice'],
  ['us=postgres://drill@eu/shop%2F2', 'twice'],
])('refuses %s', (entry, why) => {
  const parse = () => parseProxies(`${US} ${entry}`)
  expect(parse).toThrow(why)
  expect(parse).not.toThrow('secret')
})

it('finds only the transfers of its own run in a lost transaction', () => {
  const change = (table: string, run: string, name: string, amount: number | null) => ({
    table,
    new: { run, name, amount },
  })
  const changes = [
    change('meridian_drill', 'mine', 'account 1', 999),
    change('meridian_drill', 'mine', 'us/eu/7', null),
    change('meridian_drill', 'other', 'us/eu/8', null),
    change('orders', 'mine', 'us/eu/9', null),
  ]
  expect(transfersIn(lostRowsIn([{ id: '1', document: JSON.stringify({ changes }) }], 'mine'))).toEqual(['us/eu/7'])
})

it('counts a row once that several standbys list, and twice if two lost transactions have it', () => {
  const entry = (id: string, operation: string, name: string) => ({
    id,
    document: JSON.stringify({ changes: [{ operation, table: 'meridian_drill', new: { run: 'mine', name } }] }),
  })
  const entries = [
    entry('unlisted', 'keep', 'a'),
    entry('unlisted', 'keep', 'a'),
    entry('unlisted', 'keep', 'b'),
    entry('1', 'insert', 'b'),
    entry('1', 'insert', 'b'),
    entry('2', 'insert', 'c'),
    entry('3', 'insert', 'c'),
  ]
  expect(transfersIn(lostRowsIn(entries, 'mine'))).toEqual(['a', 'b', 'c', 'c'])
})
