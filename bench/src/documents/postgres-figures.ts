import { linesOf, runText } from '../speed-line.ts'
import type { SpeedLine, SpeedRun } from '../speed-line.ts'
import { speedTable } from './speed-figures.ts'

/** What users ask first, in this order. */
const HEADLINES = [
  /^move away from one writer/,
  /^move away from \d+ transactions/,
  /^first write after/,
  /(first|last) tenant writable$/,
  /^fence, NOT NULL tenant column[:,]/,
  /small tenants moved/,
]

interface Measured {
  readonly run: SpeedRun
  readonly line: SpeedLine
}

const placeOf = ({ line }: Measured): number => HEADLINES.findIndex((pattern) => pattern.test(line.what))

/** The newest of each figure of `bench postgres`, whose parts may run apart. @param results the text of each file, by name */
export function newestFigures(results: ReadonlyMap<string, string>): Measured[] {
  const all = [...results]
    .flatMap(([name, text]) => (name.startsWith('postgres') ? linesOf<SpeedLine>(text, 'speed') : []))
    .toSorted((a, b) => b.run.date.localeCompare(a.run.date))
    .flatMap(({ run, lines }) => lines.map((line) => ({ run, line })))
  // Counts and rates that a run has reached are part of a name, and differ in the next.
  const kindOf = ({ line }: Measured): string => line.what.replace(/ of [\d,]+$| at [\d,]+(?= transactions)/, '')
  return all.filter((each) => all.find((other) => kindOf(other) === kindOf(each))?.run === each.run)
}

/** A table for each day, commit and processor, with the headline figures or with all others. */
export function postgresFigures(figures: readonly Measured[], areHeadlines: boolean): string {
  const chosen = figures
    .filter((each) => placeOf(each) >= 0 === areHeadlines)
    .toSorted((a, b) => placeOf(a) - placeOf(b))
  // Each part has a load of its own.
  const byRun = Map.groupBy(chosen, ({ run }) => runText({ ...run, load: undefined }))
  const tables = Array.from(byRun, ([text, same]) => `${text}\n\n${speedTable(same.map(({ line }) => line))}`)
  return tables.join('\n\n') || 'Not measured yet: `./meridian bench postgres`.'
}
