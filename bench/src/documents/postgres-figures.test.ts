import { expect, it } from 'vitest'
import { pausePlot } from '../report/pause-plot.ts'
import { jsonLines } from '../results-file.ts'
import { speedLine } from '../speed-line.ts'
import { newestFigures, postgresFigures } from './postgres-figures.ts'

const FIRST = "first write after a region's loss"
const lagAt = (rate) => `stream, TPC-B at ${rate} transactions/s: median lag`
const file = (date, commit, figures) =>
  jsonLines([{ date, commit }, ...Object.entries(figures).map(([what, ours]) => speedLine(what, 's', ours))])

it('the newest of each figure stands once, below its commit', () => {
  const figures = newestFigures(
    new Map([
      ['postgres', file('2026-01-01', 'old', { [FIRST]: 1, 'failed of 1,200': 2, copy: 3, [lagAt(174)]: 7 })],
      [
        'postgres-tenants',
        file('2026-01-02', 'new', { [FIRST]: 4, 'failed of 900': 5, [lagAt(90)]: 8, [lagAt(180)]: 9 }),
      ],
      ['idle', file('2026-01-03', 'new', { copy: 6 })],
    ]),
  )
  const shown = (areHeadlines) => postgresFigures(figures, areHeadlines).match(/commit \w+|\d s\b/g)
  expect(shown(true)).toEqual(['commit new', '4 s'])
  expect(shown(false)).toEqual(['commit new', '5 s', '8 s', '9 s', 'commit old', '3 s'])
})

it('figures of one commit stand below the processor that has measured them', () => {
  const part = (cpu, load, ours) => ({
    run: { date: '2026-01-01', commit: 'one', cores: 2, cpu, load },
    line: speedLine(`part ${ours}`, 's', ours),
  })
  const shown = postgresFigures([part('slow', 1, 1), part('fast', 2, 2), part('slow', 3, 3)], false)
  expect(shown.match(/slow|fast|load|\d s\b/g)).toEqual(['slow', '1 s', '3 s', 'fast', '2 s'])
})

it('the plot of a pause has a point for each write', () => {
  const line = speedLine('pause', 'ms', 500)
  expect(pausePlot([line])).toBeUndefined()
  const plot = pausePlot([{ ...line, writes: [-10, 0, 500].map((atMs) => [atMs, 20 + atMs]) }])
  expect(plot.match(/<circle[^>]* cx="[\d.]+" cy="[\d.]+"/g)).toHaveLength(3)
})

it.each([800, 2600, 20_000])('a plot of %i ms has room for the labels of its time axis', (lastMs) => {
  const plot = pausePlot([{ ...speedLine('pause', 'ms', 500), writes: [0, lastMs].map((atMs) => [atMs, 20]) }])
  const labels = plot.match(/class="mid small soft"[^>]*>[\d,]+</g)
  expect(labels.length).toBeGreaterThan(2)
  expect(labels.length).toBeLessThanOrEqual(7)
})
