import type { ServerFacts } from '@meridian/region-server'
import { tempDir } from '@meridian/testkit'
import { nodeId, operationId } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { expect, it } from 'vitest'
import { ServerMetrics } from './server-metrics.ts'

const facts: ServerFacts = {
  isReady: true,
  leaseMs: 7000,
  rtts: [
    {
      source: 'eu-west',
      target: 'ap-southeast',
      minMs: 187,
      p50Ms: 187,
      p99Ms: 187,
      oneWayMs: 0,
      oneWayErrorMs: 93.5,
      samples: 10,
      ageMs: 0,
    },
  ],
  clockOffsets: [{ region: 'ap-southeast', offsetMs: -20, errorMs: 93.5 }],
  stores: [{ tier: 'global', storedBytes: 5, quotaBytes: 100, isFull: false, raftTerm: 4n }],
  nodes: new Map([['up', 3]]),
  nodesHeldBack: 0,
  staleLeaders: [{ nodeId: nodeId('n1'), epochs: 2 }],
  replicas: { shards: 4, leaderless: 1, replicasWanted: 12, replicasUp: 11 },
  operations: [{ kind: 'transfer', outcome: 'aborted', count: 2 }],
  feeds: [{ source: 'global', ageMs: 500, lagRevisions: 9n }],
  followers: 2,
  oldestMapMs: 1200,
  auditLate: [{ store: 'global', lateMs: 3000 }],
  unreadable: 0,
  drillsAllowed: true,
  lastDrill: {
    operation: operationId('drill-0000000a'),
    name: 'lose',
    verdict: 'failed',
    endedWallMs: 5000,
    recoveryMs: 9500,
  },
  failingDuties: [{ duty: 'janitor', failingMs: 4000, reason: 'no answer' }],
}

it('the metrics have what the server counted, and what it knows once it has started', async () => {
  await using folder = await tempDir('metrics-')
  const place = { id: nodeId('eu-west-s1'), listen: '127.0.0.1:1', advertise: '127.0.0.1:1' }
  const metrics = new ServerMetrics('eu-west', place, folder.path)
  let asks = 0
  metrics.watchListeners(() => {
    asks += 1
    return Promise.resolve([{ kind: 'nats', address: '127.0.0.1:2', leftRatio: 0.1, hasSameRoots: false }])
  })
  let known: ServerFacts | undefined
  await using opened = await metrics.open({ readiness: () => ({ isReady: true, notes: [] }), facts: () => known })
  opened.operation({
    operation: 'assign',
    tier: 'global',
    clientRegion: 'eu-west',
    leaderRegion: 'us-east',
    floorMs: 140,
    floorReason: '',
    actualMs: 147,
  })
  const resigned = new AbortController()
  opened.elected('controller', resigned.signal)
  metrics.events.txn('regional', Promise.resolve({ committed: true, revision: 1n as Revision }))
  metrics.events.txn('regional', Promise.reject(new Error('no answer')))
  metrics.events.txn('global', Promise.withResolvers<never>().promise)
  const early = await metrics.text()
  const operation = { operation: 'assign', client_region: 'eu-west', region: 'eu-west', id: 'eu-west-s1' }
  expect(sample(early, 'meridian_tax_ratio_count', operation)).toBe(1)
  expect(sample(early, 'meridian_commit_seconds_count', { tier: 'regional', outcome: 'committed' })).toBe(1)
  expect(sample(early, 'meridian_commit_seconds_count', { tier: 'regional', outcome: 'failed' })).toBe(1)
  expect(sample(early, 'meridian_commits_waiting', { tier: 'global' })).toBe(1)
  expect(sample(early, 'meridian_leads', { role: 'controller' })).toBe(1)
  expect(sample(early, 'meridian_disk_bytes', { part: 'free' })).toBeGreaterThan(0)
  expect(sample(early, 'meridian_region_lease_remaining_seconds')).toBeUndefined()
  known = facts
  resigned.abort()
  const text = await metrics.text()
  expect(sample(text, 'meridian_leads', { role: 'controller' })).toBe(0)
  expect(sample(text, 'meridian_rtt_seconds', { target: 'ap-southeast', figure: 'min' })).toBe(0.187)
  expect(sample(text, 'meridian_region_lease_remaining_seconds')).toBe(7)
  expect(sample(text, 'meridian_clock_offset_seconds', { target: 'ap-southeast' })).toBe(-0.02)
  expect(sample(text, 'meridian_listener_certificate_left_ratio', { kind: 'nats', id: 'eu-west-s1' })).toBe(0.1)
  expect([sample(text, 'meridian_listener_roots_same', { kind: 'nats' }), asks]).toEqual([0, 1])
  expect(sample(text, 'meridian_stale_leader_epochs', { node: 'n1' })).toBe(2)
  expect(sample(text, 'meridian_replicas_up')).toBe(11)
  expect(sample(text, 'meridian_drills_allowed')).toBe(1)
  expect(sample(text, 'meridian_drill_rehearsed_timestamp_seconds')).toBe(0)
  expect(sample(text, 'meridian_drill_last_timestamp_seconds', { drill: 'lose', verdict: 'failed' })).toBe(5)
  expect(sample(text, 'meridian_drill_last_recovery_seconds')).toBe(9.5)
  expect(sample(text, 'meridian_duty_failing_seconds', { duty: 'janitor' })).toBe(4)
  expect(sample(text, 'meridian_operations', { kind: 'transfer', outcome: 'aborted' })).toBe(2)
})

/** The value of the first sample of this metric with these labels. */
function sample(text: string, name: string, labels: Readonly<Record<string, string>> = {}): number | undefined {
  const wanted = Object.entries(labels).map(([label, value]) => `${label}="${value}"`)
  const line = text
    .split('\n')
    .find((each) => each.startsWith(`${name}{`) && wanted.every((pair) => each.includes(pair)))
  return line === undefined ? undefined : Number(line.slice(line.lastIndexOf(' ')))
}
