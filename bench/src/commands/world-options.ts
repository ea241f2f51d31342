import { join } from 'node:path'
import { STATE, wholeNumber } from '@meridian/cli'
import { makeFolder } from '@meridian/deploy'
import { worldLines } from '@meridian/lab'
import type { WorldRegion } from '@meridian/lab'
import { systemClock } from '@meridian/loop'
import { regionLacks } from '@meridian/server'
import { measuredBinaries } from '../measured.ts'
import { checkout, RESULTS_DIR } from './results.ts'

/** Options of every benchmark that starts a world. */
export interface WorldBenchOptions {
  readonly json?: boolean
  readonly data?: string
  readonly topology: string
  readonly matrix?: string
  readonly regions?: string
  readonly oneWay?: boolean
  readonly rate: string
  readonly quick?: boolean
  readonly out?: string
  readonly strict?: boolean
  readonly basePort?: string
  readonly insecure?: boolean
}

const CALIBRATION_SAMPLES = { full: 15, quick: 9 }
const RATE_MAX = 1000
/** Separate from the ports of `up` and `demo`, so that a benchmark can start while one of them runs. */
const BASE_PORT = 28_000
/** Results of --quick go elsewhere, because documents must not show them. */
const QUICK_RESULTS_DIR = join(STATE, 'bench/results')

export const resultsDir = ({ out, quick }: WorldBenchOptions): string =>
  out ?? (quick === true ? QUICK_RESULTS_DIR : RESULTS_DIR)

export async function worldOptions(options: WorldBenchOptions, signal: AbortSignal) {
  const { rate, quick, basePort, data = join(STATE, 'bench') } = options
  // Fail now, not after the measurement, if a folder for results cannot be written.
  for (const folder of [data, resultsDir(options)]) await makeFolder(folder)
  const say = (text: string) => process.stderr.write(`${text}\n`)
  return {
    ratePerS: wholeNumber('--rate', rate, 1, RATE_MAX),
    calibrationSamples: CALIBRATION_SAMPLES[quick === true ? 'quick' : 'full'],
    basePort: basePort === undefined ? BASE_PORT : wholeNumber('--base-port', basePort, 1024, 60_000),
    dataDir: data,
    insecure: options.insecure ?? false,
    binaries: measuredBinaries(),
    // These worlds have no data nodes.
    lacking: (region: WorldRegion) => regionLacks(region, []),
    commit: checkout(),
    date: new Date().toISOString(),
    clock: systemClock,
    random: Math.random,
    signal,
    progress: say,
    onWorld: (event: Parameters<typeof worldLines>[0]) => {
      for (const line of worldLines(event)) say(line)
    },
  }
}

/** Errors after an interrupt are results of the interrupt. */
export async function unlessInterrupted<T>(measuring: Promise<T>, signal: AbortSignal): Promise<T> {
  return measuring.catch((error: unknown) => {
    signal.throwIfAborted()
    throw error
  })
}
