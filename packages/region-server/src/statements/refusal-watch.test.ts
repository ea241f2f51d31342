import { expect, it } from 'vitest'
import { RefusalWatch } from './refusal-watch.ts'

it('sums the proxies, keeps 20 statements, and forgets them after five minutes', () => {
  let nowMs = 0
  const watch = new RefusalWatch({ region: 'us', clock: { nowMs: () => nowMs } })
  const statements = Array.from({ length: 30 }, (_, n) => ({
    text: `table t${n}`,
    sqlstate: '0A000',
    cause: 'why',
    calls: 30 - n,
    agoMs: 0,
  }))
  for (const proxy of ['a', 'a', 'b']) watch.take({ keyspace: 'shop', proxy, run: 'r', refused: { statements } })
  nowMs = 300_000
  expect(watch.read().statements).toHaveLength(20)
  expect(watch.read().statements[0]).toMatchObject({ keyspace: 'shop', text: 'table t0', calls: 60, agoMs: 300_000 })
  expect(watch.findingsIn('us').at(-1).text).toContain('17 rarer statements')
  nowMs++
  expect([watch.read(), watch.findingsIn('us')]).toEqual([undefined, []])
})
