import { silentLogger, systemClock } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { NodeRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { LoadSurvey } from './load-survey.ts'

it('a node is slow only beside the nodes that the same server asks', async () => {
  const ids = ['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'b2', 'b3']
  const nodes = ids.map((nodeId) => ({ nodeId, status: 'up' }) as NodeRecord)
  // Only the pauses of the survey end: its time limits never do.
  const sleep = (ms: number, signal?: AbortSignal): Promise<void> =>
    ms < 1000 ? Promise.resolve() : systemClock.sleep(600_000, signal)
  const survey = new LoadSurvey({
    view: { nodeRecords: () => nodes, locate: () => undefined },
    ask: ({ nodeId }) => Promise.resolve({ shards: [], cpuMs: 0, syncMs: /a1|b/.test(nodeId) ? 500 : 1 }),
    askerOf: ({ nodeId }) => nodeId.charAt(0),
    isNotable: () => false,
    clock: { nowMs: () => 0, sleep } as Clock,
    log: silentLogger,
  })
  for (let round = 0; round < 3; round += 1) await survey.measure(new Map(), new AbortController().signal)
  expect([...survey.slow.keys()]).toEqual(['a1'])
})

it.each([
  [128, 40],
  [132, 3040],
])('with %i nodes, answers that took 300 ms are followed by a pause of %i ms', async (count, pauseMs) => {
  const nodes = Array.from({ length: count }, (_, at) => ({ nodeId: `n${at}`, status: 'up' }) as NodeRecord)
  const pauses = new Set<number>()
  let nowMs = 0
  const sleep = (ms: number, signal?: AbortSignal): Promise<void> =>
    ms === 2000 ? systemClock.sleep(600_000, signal) : Promise.resolve(void pauses.add(ms))
  const survey = new LoadSurvey({
    view: { nodeRecords: () => nodes, locate: () => undefined },
    ask: () => {
      // Four nodes are asked at once.
      nowMs += 75
      return Promise.resolve({ shards: [], cpuMs: 0, syncMs: 1 })
    },
    isNotable: () => false,
    clock: { nowMs: () => nowMs, sleep } as Clock,
    log: silentLogger,
  })
  await survey.measure(new Map(), new AbortController().signal)
  expect([...pauses]).toEqual([pauseMs])
})
