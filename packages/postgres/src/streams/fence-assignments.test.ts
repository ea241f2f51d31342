import { EVERY_KEY, parseShardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { FenceAssignments } from './fence-assignments.ts'
import type { Assignment } from './plan/step.ts'

// A fence row permits writes to a shard while its lease is renewed. Splits (cuts) in quick succession must not end that lease.

const assignment = (generation: number, role = 'leader') =>
  ({ ...EVERY_KEY, shard: parseShardId(`1.${generation}`), generation, role }) as Assignment
const fenceRow = { ...EVERY_KEY, shard: assignment(2).shard, token: 'g2.e1', isOpen: true }

it('leaves a fence row its lease if the next cut comes before the next renewal, but not if its keys have moved', () => {
  const known = new FenceAssignments()
  known.opens(assignment(2))
  const seen = [assignment(3), assignment(3), assignment(4, 'standby')].map((present) =>
    known.of([fenceRow], [present]).get(fenceRow.shard),
  )
  expect(seen).toEqual([assignment(2), assignment(2), null])
})
