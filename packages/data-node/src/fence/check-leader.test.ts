import { nodeEpoch, nodeId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { checkLeader } from './check-leader.ts'

const leader = { nodeId: nodeId('n1'), address: 'n1:1', nodeEpoch: nodeEpoch(1) }
const newest = { token: token(4, 2), role: 'owner', leader } as const
const standby = { ...newest, role: 'standby', ownerToken: token(4, 7), ownerLeader: nodeId('far') } as const

it.each([
  ['the leader', newest, 'n1', token(4, 2)],
  ['a leader of whom the region has not told yet', newest, 'n2', token(4, 3)],
  ['an earlier one, whom the promise refuses', newest, 'n2', token(4, 1)],
  ['anybody, while the region has told nothing', undefined, 'n2', token(4, 2)],
  ['the leader in the owner region', standby, 'far', token(4, 7)],
  [
    'a leader in the owner region whom a server of 0.2.0 does not name',
    { ...newest, role: 'standby' } as const,
    'n2',
    token(4, 2),
  ],
])('lets %s send entries', (_, record, from, offered) => {
  expect(() => checkLeader(record, from, offered)).not.toThrow()
})

it('refuses another node that uses the token of the leader', () => {
  expect(() => checkLeader(newest, 'n2', token(4, 2))).toThrow('n2 does not lead the shard under g4.e2: n1 does')
  expect(() => checkLeader(standby, 'n1', token(4, 7))).toThrow('n1 does not lead the shard under g4.e7: far does')
})
