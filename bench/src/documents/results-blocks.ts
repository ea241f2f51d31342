import { parseShift } from '../leader-shift/shift-lines.ts'
import { parseResults } from '../report/report-input.ts'
import { shiftFigures } from './shift-figures.ts'
import { taxFigures } from './tax-figures.ts'

const NAME = /^(latency-tax|leader-shift)-(.+)$/

/**
 * The figures for the results with that name, for example `latency-tax-aws-3`; undefined for a name that no benchmark
 * writes.
 *
 * @param jsonl content of the file; undefined when it does not exist
 */
export function resultsBlock(name: string, jsonl: string | undefined): string | undefined {
  const [, bench, topology] = NAME.exec(name) ?? []
  if (bench === undefined || topology === undefined) return undefined
  if (jsonl === undefined) return `Not measured yet: \`./meridian bench ${bench} --topology ${topology}\`.`
  return bench === 'latency-tax' ? taxFigures(parseResults(jsonl)) : shiftFigures(parseShift(jsonl))
}
