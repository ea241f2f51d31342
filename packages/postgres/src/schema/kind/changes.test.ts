import { expect, it } from 'vitest'
import { tablesFile } from '../../db/tables-file.ts'
import type { Relation } from '../../setup/catalog.ts'
import { changesOf } from './changes.ts'

const listed = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['orders'], directory: ['members'] })

it.each(['orders', 'members'])('makes %s global only while no tenant is restricted', (name) => {
  const table = { schema: 'public', name } as Relation
  const change = (isRestricted: boolean): unknown =>
    changesOf(listed, [table], { tables: [table], to: 'global', isRestricted })
  expect(change(false)).toMatchObject([{ name, to: { kind: 'global' } }])
  expect(() => change(true)).toThrow('cannot become global while a tenant is restricted')
})
