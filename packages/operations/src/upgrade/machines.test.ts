import type { Member, NodeStatus, ProcessRelease, ShardPosition } from '@meridian/protocol'
import { expect, it } from 'vitest'
import type { Positions } from '../restart/whole-region.ts'
import { etcdAlone, goesOnWithout, hostOf, machinesOf, stopsGlobalTier } from './machines.ts'
import type { Machine } from './machines.ts'

const release = (kind: string, name: string, region = 'us'): ProcessRelease => ({
  region,
  kind,
  name,
  version: '0.3.0',
  format: 2,
})
const node = (nodeId: string, address: string): NodeStatus => ({
  nodeId,
  address,
  zone: 'a',
  nodeEpoch: 1n,
  status: 'up',
  shardsLed: 0,
  shardsHeld: 0,
  silentMs: 0n,
})

it('machines are the addresses of a region, that of the controller last', () => {
  const processes = [
    release('server', '10.0.0.1:20'),
    release('server', '[fd00::2]:20'),
    release('node', 'n1'),
    release('node', 'n3'),
    release('server', '10.9.0.1:20', 'eu'),
  ]
  const nodes = [node('n1', '10.0.0.1:40'), node('n3', 'db3.example.org:40')]
  const found = machinesOf('us', processes, { nodes, controller: '10.0.0.1:20' })
  expect(found.map((machine) => [machine.address, machine.processes.map(({ name }) => name)])).toEqual([
    ['fd00::2', ['[fd00::2]:20']],
    ['db3.example.org', ['n3']],
    ['10.0.0.1', ['10.0.0.1:20', 'n1']],
  ])
  expect(() => machinesOf('us', processes, { nodes: [], controller: '' })).toThrow('does not know its node n1 yet')
})

/** `a: server etcd 1.0* 1.1`: what a machine runs; a node has copies of shards, and leads those with a star. */
function goesOn(...texts: readonly string[]): boolean[] {
  const machines: Machine[] = []
  const members: Member[] = []
  const positions = new Map<string, readonly ShardPosition[]>()
  for (const text of texts) {
    const [address = '', ...runs] = text.split(/:? /)
    const held = runs.filter((each) => each.includes('.'))
    const server = runs.includes('server') ? [release('server', `${address}:20`)] : []
    machines.push({ region: 'us', address, processes: [...server, release('node', address)] })
    if (runs.includes('etcd'))
      members.push({ name: address, peerUrl: `http://${address}:1`, hasVote: true, works: true })
    const positionOf = (shard: string) =>
      ({ shardId: shard.replace('*', ''), role: shard.endsWith('*') ? 'serving' : 'follower' }) as ShardPosition
    positions.set(address, held.map(positionOf))
  }
  return machines.map((machine) => goesOnWithout(machine, machines, members, positions satisfies Positions))
}

it.each([
  ['three machines share everything', ['a: server etcd 1.0*', 'b: server etcd 1.0', 'c: etcd 1.0'], [true, true, true]],
  ['one machine has everything', ['a: server etcd 1.0*'], [false]],
  ['only one runs a server', ['a: server etcd 1.0*', 'b: etcd 1.0', 'c: etcd 1.0'], [false, true, true]],
  ['one has the only member of etcd', ['a: server etcd 1.0*', 'b: server 1.0', 'c: 1.0'], [false, true, true]],
  ['a shard has two copies', ['a: server etcd 1.0*', 'b: server etcd 1.0', 'c: etcd'], [false, false, true]],
  ['another region leads', ['a: server etcd 1.0', 'b: server etcd 1.0', 'c: etcd'], [true, true, true]],
])('a region goes on without each of its machines or not: %s', (_, texts, expected) => {
  expect(goesOn(...texts)).toEqual(expected)
})

it('an address is that of a process or of a URL', () => {
  expect(['a-b:1', 'http://10.0.0.1:2380', '[::1]:7'].map(hostOf)).toEqual(['a-b', '10.0.0.1', '::1'])
})

it('members of etcd that are alone on their machine are named', () => {
  const machine = (address: string): Machine => ({ region: 'us', address, processes: [] })
  const members = ['a', 'b', 'c'].map((name) => ({ name, peerUrl: `http://${name}:1`, hasVote: true, works: true }))
  expect(etcdAlone([machine('a'), machine('b')], members)).toEqual(['c (c)'])
  // Its own members may listen on loopback.
  expect(etcdAlone([machine('x')], members)).toEqual([])
  expect(etcdAlone([], members.slice(2))).toEqual(['c (c)'])
})

it.each([
  ['us', true],
  ['eu', false],
  ['us eu', true],
  ['us eu ap', false],
])('with the voters %s, a machine of us stops the global tier: %s', (names, stops) => {
  const voters = names
    .split(' ')
    .map((name) => ({ name, peerUrl: `https://${name}:24001`, hasVote: true, works: true }))
  expect(stopsGlobalTier({ region: 'us', address: 'us', processes: [] }, voters)).toBe(stops)
})
