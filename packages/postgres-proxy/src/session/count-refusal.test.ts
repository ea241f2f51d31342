import { SeenStatements } from '@meridian/postgres/forecast'
import { refusal } from '@meridian/postgres/routing'
import { expect, it } from 'vitest'
import { refusalError, SqlError } from '../wire/sql-error.ts'
import { countRefusal } from './count-refusal.ts'

const change = refusal('tenant-change', { table: 'orders', from: 'tenant acme', to: 'tenant zeta', remedy: '' })

it.each([
  ['a changed tenant', refusalError(change)],
  ['a cascade', refusalError(refusal('cascade-leaves-region', { action: 'writes global rows for tenant acme' }))],
  ['an error of an older schema, which has no name', new SqlError(change.code, change.message)],
])('reports no tenant to other regions for %s', (_, error) => {
  const seen = new SeenStatements()
  countRefusal({ destinations: { catalog: { seen } } }, error, undefined)
  expect(seen.refused.list()).toMatchObject([{ calls: 1, cause: expect.not.stringMatching(/acme|zeta/) }])
})
