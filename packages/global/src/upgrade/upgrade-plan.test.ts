import { nodeEpoch, nodeId, poolName, regionId, zoneId } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { expect, test } from 'vitest'
import { nextClusterVersion, processesOf } from './upgrade-plan.ts'
import type { RegisteredProcess } from './upgrade-plan.ts'

const EU = regionId('eu')
const running = (...formats: number[]): RegisteredProcess[] =>
  formats.map((format, at) => ({ region: EU, kind: 'node', name: `n${at}`, version: `0.${format}.0`, format }))

test.each([
  ['all processes run the cluster version', 1, [1, 1], 1],
  ['all processes support the next version', 1, [2, 2], 2],
  ['all processes support version 2, some version 3', 1, [2, 3], 2],
  ['all processes support version 3', 1, [3, 3], 3],
  ['one process is too old', 1, [2, 1], 'node n1 of eu (0.1.0)'],
  ['one process is too old after an earlier upgrade', 2, [3, 2, 3], 'node n1 of eu (0.2.0)'],
  ['many processes are too old', 1, [2, 1, 1, 1, 1, 1, 1, 1], 'node n5 of eu (0.1.0) and 2 more'],
])('%s', (_, clusterVersion, formats, expected) => {
  const next = () => nextClusterVersion(clusterVersion, running(...formats))
  if (typeof expected === 'number') expect(next()).toBe(expected)
  else expect(next).toThrow(expected)
})

const node = (id: string, change: Partial<NodeRecord> = {}): NodeRecord => ({
  nodeId: nodeId(id),
  region: EU,
  zone: zoneId('a'),
  address: 'n:1',
  capacity: 1,
  nodeEpoch: nodeEpoch(1),
  status: 'down',
  duty: 'serving',
  ...change,
})

test('servers and nodes that report no version count as 0.1.0; a decommissioned node does not count', () => {
  const region = {
    region: EU,
    displayName: 'EU',
    servers: ['s:1', 's:2'],
    releases: [{ server: 's:2', version: '0.3.0', format: 2 }],
  }
  const nodes = [node('n2', { version: '0.3.0', format: 2 }), node('n1'), node('gone', { duty: 'decommissioned' })]
  expect(processesOf(region, nodes).map(({ name, version, format }) => `${name} ${version} ${format}`)).toEqual([
    's:1 0.1.0 1',
    's:2 0.3.0 2',
    'n1 0.1.0 1',
    'n2 0.3.0 2',
  ])
})

const pool = poolName('shop')
const relabels = { pool, capacity: 1000, abilities: ['split', 'relabel', 'lag'] }
test.each<[string, Partial<NodeRecord>, boolean]>([
  ['the reference node', {}, true],
  ['the PostgreSQL agent', { ...relabels, clientAddress: 'db:5432' }, true],
  ['another data plane with the same abilities', relabels, false],
  ['another data plane of format 4', { pool, format: 4 }, false],
  ['another data plane of format 3', { pool, format: 3 }, true],
])('whether a node of the previous release holds cluster version 8 back: %s', (_, declared, holdsBack) => {
  const releases = [{ server: 's:1', version: '0.9.0', format: 8 }]
  const region = { region: EU, displayName: 'EU', servers: ['s:1'], releases }
  const processes = processesOf(region, [node('n1', { version: '0.8.0', format: 7, ...declared })])
  if (holdsBack) expect(() => nextClusterVersion(7, processes)).toThrow('node n1 of eu (0.8.0)')
  else expect(nextClusterVersion(7, processes)).toBe(8)
})
