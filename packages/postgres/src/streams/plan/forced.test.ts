import { expect, test } from 'vitest'
import { planForced } from './forced.ts'

const KEYS = { start: 'a', end: 'm' }
const LED = { ...KEYS, generation: 2, role: 'leader', leased: true }

test.each([
  ['has its lease again', { assignments: [LED] }, 'leased'],
  ['has no lease', { assignments: [{ ...LED, leased: false }] }, 'forced'],
  ['is led by no life of the agent', { assignments: [{ ...LED, role: 'none' }] }, 'forced'],
  ['has a standby that is still recorded as in step', { assignments: [LED], mayOpen: false }, 'forced'],
  ['is in a server that has just started', { assignments: [LED], standing: 'started' }, 'forced'],
  ['turns out to be restored', { assignments: [{ ...LED, leased: false }], standing: 'behind' }, 'closed'],
  ['was taken over', { assignments: [{ ...LED, role: 'standby', generation: 3 }] }, 'closed'],
  ['was taken over in part', { assignments: [{ ...LED, end: 'f', leased: false }] }, 'closed'],
  ['has left and come back', { assignments: [{ ...LED, generation: 4 }] }, 'closed'],
  ['is frozen for a transfer', { assignments: [LED], isFrozen: true }, 'closed'],
])('a forced shard that %s', (_, { assignments, mayOpen = true, standing = 'resumed', isFrozen = false }, wanted) => {
  const forced = { shards: [{ ...KEYS, shard: '1.0', generation: 2, isFrozen }] }
  const [step] = planForced({ local: { standing, forced }, assignments }, mayOpen)
  const leases = step?.released.get('1.0')
  expect(leases === undefined ? 'forced' : leases.length > 0 ? 'leased' : 'closed').toBe(wanted)
})
