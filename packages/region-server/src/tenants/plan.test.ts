import { checkPermission } from '@meridian/global'
import { VALUE_BYTES_MAX } from '@meridian/store'
import { EVERY_KEY, regionId, spanOfTenant } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { encodeGoals, goalOf, readGoals } from './goals.ts'
import { withRuns } from './next-step.ts'
import type { Placement } from './placement.ts'
import { permissionsFor } from './plan.ts'

const [us, eu, ap] = [regionId('us'), regionId('eu'), regionId('ap')]
const from = { owner: us, standbys: [eu] }
const swapped = { owner: eu, standbys: [us] }
const goal = (tenant: number, to: Placement = swapped) => goalOf('bigint', { tenant: String(tenant), from, to })

it.each<[string, KeyRange, Placement, string | undefined]>([
  ['region-operator', goal(42), swapped, undefined],
  ['region-operator', EVERY_KEY, swapped, 'range:change'],
  ['region-operator', goal(42), { owner: ap, standbys: [eu] }, 'range:change'],
  ['global-operator@us', EVERY_KEY, swapped, 'range:change'],
  ['global-operator', EVERY_KEY, swapped, undefined],
  ['global-operator', goal(42), { ...from, residency: [eu, us] }, 'residency:change'],
])('%s may do to a tenant what it may do to its range (%#)', (role, range, to, lacking) => {
  const access = { grants: [{ subject: 'client:ann', roles: [role] } as const], roles: [], secondPerson: true }
  const refusals = [...permissionsFor([goal(42, to)], () => range)].flatMap((permission) => {
    try {
      checkPermission(access, { role: 'client', region: us, name: 'ann' }, permission)
      return []
    } catch {
      return permission
    }
  })
  expect(refusals[0]).toBe(lacking)
})

it('moves consecutive tenants with one goal as one range', () => {
  const runs = withRuns([goal(0), goal(1), goal(2, from), goal(4, from)]).map(({ run }) => run)
  const both = { start: '', end: goal(2).start }
  expect(runs).toEqual([both, both, spanOfTenant('bigint', '2'), spanOfTenant('bigint', '4')])
})

it('holds 10,000 UUIDs in one record', () => {
  const goals = Array.from({ length: 10_000 }, () => goalOf('uuid', { tenant: crypto.randomUUID(), from, to: swapped }))
  expect(encodeGoals('uuid', goals).length).toBeLessThan(VALUE_BYTES_MAX)
})

it('lets other work run while it reads the goals of a large job', async () => {
  const goals = Array.from({ length: 600 }, (_, at) => goal(at))
  const store = { get: () => Promise.resolve({ value: encodeGoals('bigint', goals) }) }
  const other = vi.fn<() => void>()
  setImmediate(other)
  expect(await readGoals(store, 'job', new AbortController().signal)).toEqual(goals)
  expect(other).toHaveBeenCalled()
})
