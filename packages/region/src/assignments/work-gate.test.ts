import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { WorkGate } from './work-gate.ts'

it('requests that arrive together are served in order, a few per turn of the event loop', async () => {
  const gate = new WorkGate()
  const served: number[] = []
  const work = Array.from({ length: 10 }, (_, id) =>
    gate.run(
      () => served.push(id),
      () => 200,
    ),
  )
  const counts = [served.length]
  for (let turns = 0; turns < 3; turns += 1) {
    await turn()
    counts.push(served.length)
  }
  await Promise.all(work)
  expect(counts).toEqual([3, 6, 9, 10])
  expect(served).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
})

it('urgent work is served before work that arrived earlier', async () => {
  const gate = new WorkGate()
  const served: string[] = []
  const costOf = (): number => 10_000
  const work = ['first', 'second'].map((name) => gate.run(() => served.push(name), costOf))
  await Promise.all([...work, gate.run(() => served.push('urgent'), costOf, true)])
  expect(served).toEqual(['first', 'urgent', 'second'])
})
