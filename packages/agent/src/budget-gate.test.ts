import { setImmediate as turn } from 'node:timers/promises'
import { generation, rangeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { BudgetGate } from './budget-gate.ts'
import { RegionLeases } from './fence/lease-clock.ts'

const pair = { rangeId: rangeId(1), generation: generation(1n) }
const answer = (viewRevision: bigint, loweredRevision?: bigint) => ({
  remainingMs: 9000,
  confirmed: [],
  viewRevision,
  loweredRevision,
})

it('a lowered budget shortens the leases before it is reported, and an older view grants none again', async () => {
  const leases = new RegionLeases()
  const gate = new BudgetGate(leases, () => {})
  gate.registered()
  leases.confirmed(0, 9000, [{ ...pair, remainingMs: 300_000 }])
  expect(gate.admits(1000, answer(12n, 10n))).toBe(true)
  await turn()
  expect([leases.validUntil(pair), gate.shortenedTo]).toEqual([10_000, 10n])
  expect(gate.admits(2000, answer(9n))).toBe(false)
})

it('a new process takes no budget until it knows what its region has reported', () => {
  const gate = new BudgetGate(new RegionLeases(), () => {})
  expect(gate.admits(0, answer(9n))).toBe(false)
  gate.registered(10n)
  expect([gate.admits(0, answer(9n)), gate.admits(0, answer(10n))]).toEqual([false, true])
})
