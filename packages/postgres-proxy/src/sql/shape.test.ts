import { expect, test } from 'vitest'
import { shapeOf } from './shape.ts'

test.each([
  ["savepoint a; set local meridian.tenant = '7'", true],
  ["savepoint a; select set_config('meridian.tenant', '7', true)", true],
  ["savepoint a; select 1, 2, pg_catalog.set_config('meridian.tenant', '7', true)", true],
  ["select 1, 2, set_config('meridian.tenant', '7', true); savepoint a", false],
  ["savepoint a; select 1, 2, 3, 'set_config'", false],
])('%s changes a setting after a savepoint: %s', (sql, expected) => {
  expect(shapeOf(sql, () => false).setsAfterSavepoint).toBe(expected)
})
