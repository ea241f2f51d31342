import { expect, test } from 'vitest'
import { transition, TRANSITIONS } from './phase.ts'
import type { Phase, PhaseName } from './phase.ts'

const NAMES = Object.keys(TRANSITIONS) as PhaseName[]
const phase = (name: PhaseName) => ({ name }) as Phase

function reachable(from: PhaseName): Set<PhaseName> {
  const found = new Set([from])
  for (const each of found) for (const next of TRANSITIONS[each]) found.add(next)
  return found
}

test.each(NAMES.filter((name) => name !== 'ended'))(
  'a session can reach the phase %s, leave it, and end in it',
  (name) => {
    expect(reachable('passing')).toContain(name)
    expect(reachable(name)).toContain('passing')
    expect(transition(phase(name), phase('ended')).name).toBe('ended')
  },
)

test.each(NAMES)('an ended session does not become %s', (name) => {
  expect(transition(phase('ended'), phase(name)).name).toBe('ended')
})

test.each([
  ['aborted', 'replaying'],
  ['committed', 'aborting'],
  ['aside', 'aside'],
  ['refused', 'committed'],
] as const)('%s is never followed by %s', (from, to) => {
  expect(() => transition(phase(from), phase(to))).toThrow(`from the phase ${from} to ${to}`)
})
