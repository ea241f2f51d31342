import { relative } from 'node:path'
import { wholeNumber } from '@meridian/cli'
import { Supervisor } from '@meridian/deploy'
import { EXIT_CODES } from '@meridian/protocol'
import { resultsText } from '../latency-tax/cell-lines.ts'
import { conclusionLines } from '../latency-tax/conclusion.ts'
import { allMet, goalsOf } from '../latency-tax/goals.ts'
import { runLatencyTax } from '../latency-tax/run-latency-tax.ts'
import { goalSummary, summaryLines } from '../latency-tax/tables.ts'
import { renderMatrixSvg, renderReport } from '../report/render-report.ts'
import { distances } from './distances.ts'
import { RegionClient } from './region-client.ts'
import { writeResults } from './results.ts'
import { resultsDir, unlessInterrupted, worldOptions } from './world-options.ts'
import type { WorldBenchOptions } from './world-options.ts'

export interface LatencyTaxOptions extends WorldBenchOptions {
  readonly samples?: string
  readonly repeats?: string
}

const SAMPLES = { full: 100, quick: 30, max: 10_000 }

/** `meridian bench latency-tax`. @returns the exit code */
export async function benchLatencyTax(options: LatencyTaxOptions, signal: AbortSignal): Promise<number> {
  const { topology, matrix, places, understood } = await distances(options)
  if (understood !== undefined) process.stderr.write(`${understood}\n`)
  const common = await worldOptions(options, signal)
  const samples =
    options.samples === undefined
      ? SAMPLES[options.quick === true ? 'quick' : 'full']
      : wholeNumber('--samples', options.samples, 1, SAMPLES.max)
  const { run, lines } = await unlessInterrupted(
    runLatencyTax({
      ...common,
      topology,
      matrix,
      places,
      samples,
      ...(options.repeats !== undefined && { repeatsMax: wholeNumber('--repeats', options.repeats, 0, 100) }),
      openClient: (region, regions) => new RegionClient(region, regions),
      openHost: () => new Supervisor(),
    }),
    signal,
  )
  const name = `latency-tax-${topology}`
  const written = await writeResults(
    resultsDir(options),
    new Map([
      [`${name}.jsonl`, resultsText(run, lines)],
      [`${name}.html`, renderReport(run, lines)],
      [`${name}.svg`, renderMatrixSvg(run, lines)],
    ]),
  )
  const goals = goalsOf(lines)
  if (options.json === true) process.stdout.write(`${JSON.stringify({ run, lines, goals, written })}\n`)
  else {
    const shown = written.map((file) => relative(process.cwd(), file))
    const text = [
      ...summaryLines(run, lines),
      ...(options.strict === true
        ? ['The goals of --strict, and the cells that meet them', ...goalSummary(goals), '']
        : []),
      `Written: ${shown.join(', ')}`,
      '',
      ...conclusionLines(run, lines),
    ]
    process.stdout.write(`${text.join('\n')}\n`)
  }
  return options.strict === true && !allMet(goals) ? EXIT_CODES.findings : 0
}
