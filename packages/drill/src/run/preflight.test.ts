import { regionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { lastingObstaclesTo } from './preflight.ts'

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
