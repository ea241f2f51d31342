import { expect, it } from 'vitest'
import { adviceFor } from './advice.ts'

it('does not point at the regions when a database cannot be reached', () => {
  expect(adviceFor('UNAVAILABLE', 'cannot connect to postgres://admin@db:5433/shop')).toContain('check the URL')
})
