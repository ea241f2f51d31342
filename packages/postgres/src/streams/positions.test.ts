import { EMPTY_KEY, keyOfText } from '@meridian/topology'
import { expect, it } from 'vitest'
import { NODES, World } from '../../test/sim/world.ts'
import { AGENT_LIMITS } from './plan/step.ts'
import { positionsOf } from './positions.ts'

// This database has owned the keys below `MIDDLE` in generation 1, and has yet to list what a takeover has lost. The
// range has since merged with its neighbour, and this database is a standby of both.

const [US, EU] = NODES
const world = new World({ seed: 0, majors: [17, 17] })
world.run(60)
const [owner, standby] = [world.database(US).observe(), world.database(EU).observe()]
const MIDDLE = keyOfText('m')
const ownership = { ...owner.copies[0], end: MIDDLE }
const neighbour = { ...standby.copies[0], start: MIDDLE, end: EMPTY_KEY }
const later = { ...neighbour, position: { ...neighbour.position, generation: 5 } }

const asStandby = world.ranges.assignmentsOf(US).map((each) => ({ ...each, role: 'standby', generation: 6 }))

function positionWith(copies, assignments = asStandby) {
  const [position] = positionsOf({
    self: US,
    assignments,
    local: { ...owner, copies },
    peers: new Map([[EU, standby]]),
    synchronousStandby: undefined,
    limits: AGENT_LIMITS,
    obstacles: [],
    lost: new Map(),
    copiedBytes: new Map(),
  })
  return position
}

it.each([
  ['is missing', []],
  ['is being made', [{ ...neighbour, state: 'copying' }]],
  ['is in doubt', [{ ...later, unproven: { lasts: true } }]],
])('a former owner owes its list although its copy of the neighbour %s', (_, others) => {
  expect(positionWith([ownership, ...others]).losses.debt).toMatch(/has not compared/)
  expect(positionWith(others).losses.debt).toBeUndefined()
})

it('leaves it to the reader whether a list is owed, if the position is that of the ownership', () => {
  expect(
    positionWith([
      ownership,
      { ...ownership, start: MIDDLE, end: EMPTY_KEY, state: 'sealed', position: later.position },
    ]),
  ).toMatchObject({
    lastToken: { generation: 1n },
    losses: { compared: false, debt: undefined },
  })
})

// The alert MeridianNodeEpochBehind compares this token with the region's.
it('a leader reports that it serves under the token of the last assignment that it got', () => {
  const assignments = world.ranges.assignmentsOf(US)
  const [{ generation, epoch }] = assignments
  expect(positionWith(owner.copies, assignments)).toMatchObject({
    role: 'serving',
    promised: { generation: BigInt(generation), epoch: BigInt(epoch) },
  })
})
