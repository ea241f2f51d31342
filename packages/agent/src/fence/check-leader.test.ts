import { nodeEpoch, nodeId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { checkLeader, withLeaderOf } from './check-leader.ts'

const led = (epoch: number, by?: string) => {
  const leader = by === undefined ? undefined : { nodeId: nodeId(by), address: '', nodeEpoch: nodeEpoch(1) }
  return { token: token(4, epoch), role: 'owner', leader } as const
}
const standby = { ...led(2), role: 'standby', ownerToken: token(4, 7), ownerLeader: nodeId('far') } as const

/** At a replica that has promised g4.e2. */
const check = (records: readonly Parameters<typeof withLeaderOf>[1][], from: string, epoch: number) => () =>
  checkLeader(
    { newest: records.at(-1), leaders: records.reduce(withLeaderOf, []), promised: token(4, 2) },
    from,
    token(4, epoch),
  )

it.each([
  ['the leader', [led(2, 'n1')], 'n1', 2],
  ['the leader before, until the next one has sealed', [led(2, 'n1'), led(3), led(4, 'n2')], 'n1', 2],
  ['a token that the replica refuses as untold', [led(2, 'n1')], 'n2', 3],
  ['a token that the replica refuses as too low', [led(2, 'n1')], 'n2', 1],
  ['the leader in the owner region', [standby], 'far', 7],
])('passes %s', (_, records, from, epoch) => {
  expect(check(records, from, epoch)).not.toThrow()
})

it.each([
  ['of the leader', [led(2, 'n1')], 2, 'n1'],
  ['of the leader in the owner region', [standby], 7, 'far'],
  ['of the leader before', [led(2, 'n1'), led(3, 'n2')], 2, 'n1'],
  ['of a shard without a leader', [led(2, 'n1'), led(3)], 3, 'no known node'],
  ['that the region has skipped', [led(2, 'n1'), led(4, 'n2')], 3, 'no known node'],
  ['that was promised before a restart', [], 2, 'no known node'],
])('refuses another node with the token %s', (_, records, epoch, leader) => {
  expect(check(records, 'thief', epoch)).toThrow(`thief does not lead the shard under g4.e${epoch}: ${leader} does`)
})
