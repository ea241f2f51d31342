import { nodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { syncText } from './print-sync.ts'
import { syncOf } from './sync-view.ts'

const replicas = [
  { nodeId: 'b', state: 'in-sync', lagEntries: 0n, copied: 1 },
  { nodeId: 'c', state: 'catching-up', lagEntries: 60n, copied: 0.4, remainingMs: 12_000 },
]

it.each([
  ['a', true, /^in sync$/],
  ['b', true, /^in sync$/],
  ['b', false, /^offline$/],
  ['c', true, /^catching up: 40 %, about 12.* left$/],
  ['d', true, /^unknown$/],
])('the replica on node %s (up: %s) is %s', (node, isUp, expected) => {
  expect(syncText(syncOf(nodeId(node), isUp, { leader: nodeId('a'), replicas }))).toMatch(expected)
})
