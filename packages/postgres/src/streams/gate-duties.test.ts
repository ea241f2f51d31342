import { EVERY_KEY, parseShardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { GateDuties } from './gate-duties.ts'
import type { Duty } from './plan/step.ts'

const duty = (generation: number, role = 'leader') =>
  ({ ...EVERY_KEY, shard: parseShardId(`1.${generation}`), generation, role }) as Duty
const gate = { ...EVERY_KEY, shard: duty(2).shard, token: 'g2.e1', isOpen: true }

it('leaves a gate its lease if the next cut comes before the next renewal, but not if its keys have moved', () => {
  const known = new GateDuties()
  known.opens(duty(2))
  const seen = [duty(3), duty(3), duty(4, 'standby')].map((present) => known.of([gate], [present]).get(gate.shard))
  expect(seen).toEqual([duty(2), duty(2), null])
})
