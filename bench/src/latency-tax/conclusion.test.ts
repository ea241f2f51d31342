import { expect, it } from 'vitest'
import { conclusionLines } from './conclusion.ts'
import { cell, run } from './fixtures/cell.ts'

function conclusion(rejectedLeaders) {
  const lines = [
    ['a', 'a', 100, 104, 106],
    ['a', 'b', 200, 204, 208],
    ['b', 'a', 150, 152, 154],
    ['b', 'b', 50, 52, 54],
  ].map(([leaderRegion, clientRegion, floorMs, rawP50Ms, oursP50Ms]) => {
    const rejected = clientRegion === 'a' && rejectedLeaders.includes(leaderRegion) ? 'the leader changed' : null
    return cell({ leaderRegion, clientRegion, floorMs, rawP50Ms, oursP50Ms, rejected })
  })
  return conclusionLines({ ...run, regions: [{ id: 'a' }, { id: 'b' }] }, lines)
}

it("gives the floor, the measured commit, Meridian's share and the best place for the leader", () => {
  expect(conclusion([]).slice(4)).toEqual([
    "leader     floor  raw etcd  measured   Meridian's share",
    'a          150.0     154.0     157.0                3.0',
    'b          100.0     102.0     104.0                2.0',
    '',
    'The best place for the leader is b, with 104.0 ms,',
    'if all regions commit equally often.',
  ])
})

it.each([
  [['b'], 'Of the known places, the best for the leader is a, with 157.0 ms.'],
  [['a', 'b'], 'The best place for the leader is unknown.'],
])('does not judge the leaders %j, which have a rejected cell', (rejected, sentence) => {
  expect(conclusion(rejected)).toContain(sentence)
  expect(conclusion(rejected)).toContain('b        unknown   unknown   unknown            unknown')
})
