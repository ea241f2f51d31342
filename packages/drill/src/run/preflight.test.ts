import { regionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { parseDrill } from '../file/read-drill.ts'
import { forbiddenTakeovers, lastingObstaclesTo } from './preflight.ts'

const EU = regionId('eu')

/** In a lab that was started for the drill. Its only server sees its lease from `leaseSeenMs` on. */
function obstacles(leaseSeenMs: number): Promise<string[]> {
  let nowMs = 0
  const clock = { nowMs: () => nowMs, sleep: async (ms: number) => void (nowMs += ms) }
  const control = { status: async () => ({ controller: 'eu-s1', nodes: [], shardsLeaderless: 0 }) }
  const operations = { regions: async () => [{ region: EU, status: nowMs >= leaseSeenMs ? 'live' : 'unknown' }] }
  const cluster = { regions: [EU], at: () => ({ control, operations }) }
  const drill = { steps: [], workload: { from: 'all' } }
  const terms = { isLab: true, isOwnLab: true, acceptLoss: false }
  return lastingObstaclesTo({ clock, options: {} } as never, cluster as never, drill as never, EU, terms)
}

test('a new lab gets time to settle before a drill is refused', async () => {
  expect(await obstacles(1500)).toEqual([])
  expect(await obstacles(Infinity)).toEqual(['eu, the region under test: it has no lease'])
})

const AUTOMATIC = 'steps: [{ lose: {} }, { until: taken-over }]'
const STATED = `policy: { maxLag: 30s }\n${AUTOMATIC}`

test.each([
  ['your cluster, whatever the file states', STATED, false, 'manual', 'meridian range policy shop --max-lag 30s'],
  ['a lab, if the file states no policy', AUTOMATIC, true, 'manual', 'Add policy: { maxLag: 30s }'],
  ['a lab that gets the policy', STATED, true, 'manual', undefined],
  ['a cluster that takes over by itself', AUTOMATIC, false, 'auto', undefined],
  [
    'a drill that fails over',
    'steps: [{ lose: {} }, { fail-over: {} }, { until: taken-over }]',
    false,
    'manual',
    undefined,
  ],
])('a wait for a takeover is checked against the policy: %s', (_, text, isLab, failover, remedy) => {
  const { drill } = parseDrill(`name: mine\n${text}`, 'mine.yaml')
  const ranges = [{ range: { keyspace: 'shop', failover } as never }]
  expect(forbiddenTakeovers(drill, EU, { ranges }, isLab)).toEqual(remedy ? [expect.stringContaining(remedy)] : [])
})
