import type { RttLookup } from '@meridian/tax'
import { MeridianError } from '@meridian/topology'

import { PROBE_PORT } from './front/probe-point.ts'
import { Probe } from './probe.ts'
import { wanHost } from './wan-name.ts'

export interface CalibrationRow {
  readonly source: string
  readonly target: string
  /** Configured round trip of the link, whole ms. */
  readonly nominalMs: number
  /** Smallest sample of all attempts, ms; never below `nominalMs`, because a link can only be slower than configured. */
  readonly minMs: number
  /** Median of the samples, ms. */
  readonly measuredMs: number
  /** With fewer than 100 samples this is the largest one. */
  readonly p99Ms: number
  readonly withinBound: boolean
  /** Number of measurements until the pair was within the bound; the row has the last one. */
  readonly attempts: number
}

export interface Calibration {
  /** One row per ordered pair, in the order of the regions. */
  readonly rows: readonly CalibrationRow[]
  /** Whether every row is within the bound. If not, do not measure anything in this world. */
  readonly ok: boolean
}

export interface CalibrateOptions {
  readonly regions: readonly string[]
  readonly egressPort: (region: string) => number
  readonly nominalRttMs: RttLookup
  /** Samples per ordered pair, after one for warm-up. Default 15. */
  readonly samples?: number
}

const SAMPLES_DEFAULT = 15
/** A busy machine can delay samples, so a pair out of bound is measured again, up to this many times in total. */
const ATTEMPTS_MAX = 3
/** About the size of a Raft append with one small entry. */
const MESSAGE_BYTES = 128
/** A sample does not wait for the answer to the one before it: a link delays each message by itself. */
const SAMPLE_EVERY_MS = 20
const SAMPLE_MS_MAX = 10_000

/** Maximum difference between the measured and the configured round trip, ms. */
export const calibrationBoundMs = (nominalMs: number): number => 2 + 0.02 * nominalMs

/**
 * Measures every ordered pair over the same path that all traffic uses. All pairs run at the same time: each has only
 * a few small messages on the way, so they hardly disturb each other.
 *
 * @throws MeridianError CALIBRATION_FAILED when a pair does not answer; a pair out of bound is returned as a row.
 */
export async function calibrate(options: CalibrateOptions): Promise<Calibration> {
  const pairs = options.regions.flatMap((source) =>
    options.regions.filter((target) => target !== source).map((target) => ({ source, target })),
  )
  const rows = await Promise.all(pairs.map((pair) => calibratePair(pair.source, pair.target, options)))
  return { rows, ok: rows.every((row) => row.withinBound) }
}

async function calibratePair(source: string, target: string, options: CalibrateOptions): Promise<CalibrationRow> {
  const unanswered = (cause?: unknown): MeridianError =>
    new MeridianError('CALIBRATION_FAILED', `no echo from ${target} to ${source} within ${SAMPLE_MS_MAX} ms`, { cause })
  const address = { egressPort: options.egressPort(source), host: `echo.${wanHost(target)}`, port: PROBE_PORT }
  using probe = await Probe.open({ ...address, timeoutMs: SAMPLE_MS_MAX }).catch((cause: unknown) => {
    throw unanswered(cause)
  })
  const message = Buffer.alloc(MESSAGE_BYTES, '.')
  const nominalMs = options.nominalRttMs(source, target)
  if ((await probe.roundTripMs(message, SAMPLE_MS_MAX)) === undefined) throw unanswered()
  let minMs = Infinity
  for (let attempts = 1; ; attempts++) {
    const samplesMs = await probe.roundTripsMs(
      message,
      options.samples ?? SAMPLES_DEFAULT,
      SAMPLE_EVERY_MS,
      SAMPLE_MS_MAX,
    )
    if (samplesMs === undefined) throw unanswered()
    const measuredMs = quantile(samplesMs, 0.5)
    const withinBound = Math.abs(measuredMs - nominalMs) <= calibrationBoundMs(nominalMs)
    const p99Ms = quantile(samplesMs, 0.99)
    minMs = Math.min(minMs, ...samplesMs)
    if (withinBound || attempts === ATTEMPTS_MAX) {
      return { source, target, nominalMs, minMs, measuredMs, p99Ms, withinBound, attempts }
    }
  }
}

/** The smallest sample that is at least as large as `share` of all samples. */
export function quantile(samples: readonly number[], share: number): number {
  const sorted = samples.toSorted((a, b) => a - b)
  const value = sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)]
  if (value === undefined) throw new Error('assertion: quantile of no samples')
  return value
}

/**
 * Measured round trips, used to compute floors. Both rows of a pair have the same delays and differ only by noise, so
 * their mean is used for both.
 */
export function calibratedRttMs(calibration: Calibration): RttLookup {
  const measured = (a: string, b: string): number | undefined =>
    calibration.rows.find((row) => row.source === a && row.target === b)?.measuredMs
  return (a, b) => {
    if (a === b) return 0
    const [there, back] = [measured(a, b), measured(b, a)]
    if (there === undefined || back === undefined)
      throw new MeridianError('REGION_UNKNOWN', `${a} and ${b} were not calibrated`)
    return (there + back) / 2
  }
}
