import { expect, it } from 'vitest'
import { tablesFile } from '../../db/tables-file.ts'
import type { Relation } from '../../setup/catalog.ts'
import { changesOf } from './changes.ts'
import type { KindRequest } from './changes.ts'

const listed = tablesFile.parse({
  keyspace: 'shop',
  column: 'tenant',
  tables: ['orders', { name: 'addresses', via: ['cart', 'bill'] }, { name: 'lines', via: 'cart' }],
  directory: ['members', { name: 'links', via: ['cart', 'bill'] }],
  global: ['users'],
})

type Case = [table: string, request: Omit<KindRequest, 'tables'>]

function change([name, request]: Case, isRestricted: boolean): unknown {
  const columns = [
    { name: 'tenant', notNull: name === 'lines' },
    { name: 'editor', notNull: false },
    { name: 'owner', notNull: true },
  ]
  const table = { schema: 'public', name, columns } as unknown as Relation
  return changesOf(listed, [table], { ...request, tables: [table], isRestricted })
}

it.each<[...Case, why: string]>([
  ['orders', { to: 'global' }, 'cannot become global'],
  ['lines', { to: 'global' }, 'cannot become global'],
  ['members', { to: 'global' }, 'cannot become global'],
  ['links', { to: 'global' }, 'cannot become global'],
  ['addresses', { to: 'tenant', via: ['cart'] }, 'must keep taking its tenant from bill'],
  ['addresses', { to: 'directory', via: ['cart'] }, 'must keep taking its tenant from bill'],
  ['links', { to: 'tenant', via: ['shop'] }, 'must keep taking its tenant from cart, bill'],
  ['links', { to: 'directory', column: 'editor' }, 'must keep taking its tenant from cart, bill'],
  ['orders', { to: 'directory', via: ['cart'] }, 'must keep taking its tenant from tenant'],
  ['members', { to: 'tenant', column: 'editor' }, 'must keep taking its tenant from tenant'],
])('changes %s by %j only while no tenant is restricted', (name, request, why) => {
  expect(change([name, request], false)).toMatchObject([{ name, to: { kind: request.to } }])
  expect(() => change([name, request], true)).toThrow(`${name} ${why} while a tenant is restricted`)
})

it.each<Case>([
  ['orders', { to: 'directory' }],
  ['orders', { to: 'tenant', via: ['cart'] }],
  ['addresses', { to: 'directory' }],
  ['addresses', { to: 'tenant', via: ['bill', 'cart', 'shop'] }],
  ['lines', { to: 'tenant', via: ['bill'] }],
  ['links', { to: 'tenant' }],
  ['members', { to: 'tenant', column: 'owner' }],
  ['users', { to: 'directory', column: 'editor' }],
])('changes %s by %j under a restriction, because each row keeps a tenant', (name, request) => {
  expect(change([name, request], true)).toMatchObject([{ name, to: { kind: request.to } }])
})
