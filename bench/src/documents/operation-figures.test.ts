import { expect, it } from 'vitest'
import { resultsText } from '../commands/results.ts'
import { operationFigures } from './operation-figures.ts'

it('round trips are the time that distance adds, and idle nodes count as coordination', () => {
  const lines = [
    { bench: 'operation', operation: 'transfer-away', rttMs: 200, nearMs: [40, 50, 80], farMs: [640, 650, 700] },
    { bench: 'operation', operation: 'hand-over', rttMs: 200, nearMs: [60], farMs: [40] },
    { bench: 'cpu-share', writesPerS: 200, idle: { control: 19, nodes: 10 }, busy: { control: 20, nodes: 80 } },
  ]
  const figures = operationFigures(resultsText({}, lines))
  expect(figures).toMatch(/transfer away.* 50 \| +650 \| 3\.0 \(2\.8 to 3\.3\) \| +1 \|/)
  expect(figures).toContain('0.0 (0.0 to 0.0)')
  expect(figures).toContain("30 % of the cluster's CPU time")
})
