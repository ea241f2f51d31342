import { expect, it } from 'vitest'
import { renderSpeedPage } from './report/speed-page.ts'
import { speedLine } from './speed-line.ts'

it.each([
  [{ most: 10 }, 10, true],
  [{ most: 9.99 }, 9.99, false],
  [{ atLeast: 0.25 }, 10, true],
  [{ atLeast: 0.3 }, 12, false],
  [{ within: 0.25 }, 10, true],
  [{ within: 0.2 }, 8, false],
])('10 ms beside 40 ms with the goal %j: the limit is %d ms, met: %s', (goal, most, met) => {
  expect(speedLine('x', 'ms', 10, goal, ['peer', 40]).goal).toMatchObject({ most, met })
})

it('the page counts the goals, draws one chart for each question, and escapes the results', () => {
  const lines = [
    { bench: 'run', date: '2026-01-02T', cores: 2, cpu: '<cpu>' },
    speedLine('route', 'ns', 10, { within: 0.5 }, ['tree', 40]),
    speedLine('route', 'ns', 10, { most: 5 }),
    speedLine('memory', 'bytes', 0),
  ]
  const page = renderSpeedPage(new Map([['map', lines.map((line) => JSON.stringify(line)).join('\n')]]))
  expect(page).toContain('1 of 2 goals')
  expect(page.match(/<svg/g)).toHaveLength(2)
  expect(page).not.toMatch(/<cpu>|NaN/)
})
