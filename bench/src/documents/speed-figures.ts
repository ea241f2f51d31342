import { figure, linesOf, runText } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { verdictOf } from '../verdict.ts'
import { markdownTable } from './markdown-table.ts'

/** The figures of `meridian bench NAME` beside their goals. @param jsonl its results file; undefined when there is none */
export function speedFigures(name: string, jsonl: string | undefined): string {
  if (jsonl === undefined) return `Not measured yet: \`./meridian bench ${name}\`.`
  const { run, lines } = linesOf<SpeedLine>(jsonl, 'speed')
  return `${runText(run)}\n\n${speedTable(lines)}`
}

/** A guard has no goals, and so no column for them. */
export function speedTable(lines: readonly SpeedLine[]): string {
  const hasGoals = lines.some(({ goal }) => goal !== undefined)
  const ifGoals = (cell: string): string[] => (hasGoals ? [cell] : [])
  return markdownTable(
    hasGoals ? 4 : 3,
    ['what', 'Meridian', 'in the same run', ...ifGoals('goal'), 'ratio'],
    lines.map(({ what, unit, ours, peer, theirs, goal }) => [
      what,
      `${figure(ours)} ${unit}`,
      theirs === undefined ? '' : `${peer}: ${figure(theirs)} ${unit}`,
      ...ifGoals(goal === undefined ? 'none' : `${goal.text}: ${verdictOf(goal.met)}`),
      theirs === undefined || theirs <= 0 || ours <= 0 ? '' : (ours / theirs).toFixed(ours < theirs / 10 ? 3 : 2),
    ]),
  )
}
