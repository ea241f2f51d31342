import { MeridianError } from '../errors.ts'

const UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 } as const

const DURATION = /^([0-9]{1,9}(?:\.[0-9]{1,3})?)(ms|s|m|h)$/

/** Longest timeout that a user may set. */
const DURATION_MS_MAX = 86_400_000

/** NaN if the text is no duration. */
function exactMs(text: string): number {
  const match = DURATION.exec(text)
  if (match === null) return Number.NaN
  // A text has at most three decimals, so this removes only the error of floating point.
  return Math.round(Number(match[1]) * UNIT_MS[match[2] as keyof typeof UNIT_MS] * 1000) / 1000
}

/** Whole milliseconds of `9s`, `250ms`, `1.5m`, `1h`; undefined for anything else, also for a number without a unit. */
export function parseDuration(text: string): number | undefined {
  const ms = exactMs(text)
  return Number.isInteger(ms) ? ms : undefined
}

/** Milliseconds of a timeout that a user gives, rounded. @throws MeridianError INVALID_ARGUMENT */
export function durationMs(text: string): number {
  const ms = Math.round(exactMs(text))
  if (Number.isNaN(ms) || ms < 1 || ms > DURATION_MS_MAX) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(text)} is not a duration: write 30s, 250ms or 1.5m, from 1ms to 24h`,
    )
  }
  return ms
}

/** The shortest text that `parseDuration` converts back to the same value: `9s`, `6370ms`. */
export function formatDuration(ms: number): string {
  for (const unit of ['h', 'm', 's'] as const) {
    if (ms > 0 && ms % UNIT_MS[unit] === 0) return `${ms / UNIT_MS[unit]}${unit}`
  }
  return `${ms}ms`
}

/** Like `formatDuration`, with no unit above seconds: `300s`. Answers of the API and exported files have this form. */
export const formatSeconds = (ms: number): string => (ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`)
