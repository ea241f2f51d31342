import { ms } from '@meridian/tax/page'
import type { PhaseLine, ShiftLine } from '../leader-shift/shift-lines.ts'
import type { Results } from '../report/report-input.ts'
import { markdownTable } from './markdown-table.ts'

const PHASES: Readonly<Record<PhaseLine['phase'], string>> = {
  before: 'before the shift',
  stranded: 'after it, until the move',
  after: 'after the move',
}

/** Text and tables for the results of the leader shift. */
export function shiftFigures({ run, lines }: Results<ShiftLine>): string {
  const phases = lines.filter((line) => line.kind === 'phase')
  const moves = lines.filter((line) => line.kind === 'move')
  const goals = lines.filter((line) => line.kind === 'goal')
  const { machine, parameters } = run
  const { rejected } = parameters
  return [
    `Run of ${run.date.slice(0, 10)} at commit ${run.commit.slice(0, 12)}: ${machine.cores} cores (${machine.cpu}), ` +
      `load ${String(parameters['loadAverage'])} before it, ${String(parameters['commits'])} commits at ` +
      `${String(parameters['ratePerS'])} per second, ms.`,
    ...(typeof rejected === 'string'
      ? [`**This run has rejected itself**, because ${rejected}. So its times say little.`]
      : []),
    markdownTable(
      3,
      ['phase', 'leader', 'client', 'predicted', 'mean', 'p50', 'p99', 'commits', 'failed'],
      phases.map((line) => [
        PHASES[line.phase],
        line.leaderRegion,
        line.clientRegion,
        ms(line.predictedMs),
        ms(line.meanMs),
        ms(line.p50Ms),
        ms(line.p99Ms),
        String(line.count),
        String(line.failed),
      ]),
    ),
    ...moves.map(
      ({ source, target, afterShiftMs, largestGapMs, gapRtts, slowestMs }) =>
        `The leader moved from ${source} to ${target} ${(afterShiftMs / 1000).toFixed(0)} s after the shift. Around the move ` +
        `the longest time without any answer was ${ms(largestGapMs)} ms, ${gapRtts.toFixed(1)} round trips between the two regions. ` +
        `The slowest commit took ${ms(slowestMs)} ms.`,
    ),
    markdownTable(
      3,
      ['goal', 'verdict', 'because'],
      goals.map(({ goal, verdict, reason }) => [goal, verdict, reason]),
    ),
  ].join('\n\n')
}
