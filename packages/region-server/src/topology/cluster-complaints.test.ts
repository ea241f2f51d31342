import { firstTopology, parseRecorded, settingsIn, withRegion } from '@meridian/deploy'
import { expect, it } from 'vitest'
import { clusterComplaints } from './cluster-complaints.ts'

const database = { pool: 'shop', url: 'postgres://meridian@db/shop' }
const TEXT = firstTopology({ region: 'a', host: { address: '10.0.0.1' }, database })
const topology = parseRecorded(TEXT)
const cluster = {
  name: 'meridian',
  hasTls: true,
  regions: [{ region: 'a', servers: ['10.0.0.1:24020'] }],
  voters: [{ name: 'a', peerUrls: ['https://10.0.0.1:24001'], learner: false }],
  nodes: [{ nodeId: 'a-shop-agent', pool: 'shop', duty: 'serving' }],
  settings: { ...settingsIn(topology), earlier: [] },
}

it('accepts the topology of the cluster, and one more region', () => {
  expect(clusterComplaints(cluster, undefined, topology)).toEqual([])
  const grown = withRegion(TEXT, { id: 'b', host: { address: '10.0.0.2' }, database })
  expect(clusterComplaints(cluster, topology, parseRecorded(grown))).toEqual([])
})

it.each([
  ['name: meridian', 'name: other', 'the cluster has "name: meridian"'],
  ['regions:', 'tls: insecure\nregions:', 'the cluster uses TLS'],
  ['slot: 0', 'slot: 1', 'a has a server at 10.0.0.1:24020, and the topology has none there'],
  ['slot: 0', 'slot: 1', 'the voter of a is at https://10.0.0.1:24001, not at https://10.0.0.1:24101'],
  ['id: a', 'id: b', 'a is part of the cluster: first run "meridian region remove a"'],
  ['id: a', 'id: b', 'a has a voter of the global tier, and the topology gives it none'],
  ['pool: shop', 'pool: crm', 'the database of a-shop-agent is missing'],
  ['regions:', 'timing: { regionLease: 20s }\nregions:', 'first run "meridian config set regionLease 20s"'],
])('refuses a first record with %s as %j', (from, to, words) => {
  expect(clusterComplaints(cluster, undefined, parseRecorded(TEXT.replace(from, to))).join('\n')).toContain(words)
})

it('checks a new time between renewals against the stored lease', () => {
  const timed = (renew: string) =>
    parseRecorded(TEXT.replace('regions:', `timing: { regionLease: 30s, regionRenew: ${renew} }\nregions:`))
  const running = { ...cluster, settings: { ...cluster.settings, moratorium: true } }
  expect(clusterComplaints(running, timed('2s'), timed('1s'))).toEqual([])
  expect(clusterComplaints(running, timed('2s'), timed('5s')).join()).toContain('regionLease must be at least')
})
