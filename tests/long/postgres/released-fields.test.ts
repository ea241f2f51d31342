import { expect, it } from 'vitest'
import { THIS_SOURCE } from '../../support/program.ts'
import { missingFields } from '../../../tools/released/json-fields.ts'
import { postgresFields } from '../../../tools/released/postgres-fields.ts'
import { readSnapshot } from '../../../tools/released/snapshots.ts'

it('the commands for PostgreSQL print every released JSON field', { timeout: 600_000 }, async () => {
  const released = readSnapshot('postgres-fields')
  expect(released.length).toBeGreaterThan(200)
  expect(missingFields(released, await postgresFields(THIS_SOURCE.home))).toEqual([])
})
