import { z } from 'zod'
import { parseRun } from '../report/report-input.ts'
import type { Results, RunHeader } from '../report/report-input.ts'

const PHASE = z.object({
  kind: z.literal('phase'),
  topology: z.string(),
  /**
   * - `before`: the leader is in the cheapest region for the present client region;
   * - `stranded`: the demand has moved, but the leader has not;
   * - `after`: the leader is in the cheapest region again.
   */
  phase: z.enum(['before', 'stranded', 'after']),
  leaderRegion: z.string(),
  clientRegion: z.string(),
  /** The least time of a commit of this client with this leader, as predicted by `meridian leader explain`. */
  predictedMs: z.number(),
  meanMs: z.number(),
  p50Ms: z.number(),
  p99Ms: z.number(),
  maxMs: z.number(),
  count: z.number(),
  failed: z.number(),
  /** Whether the mean is close enough to the prediction for the goal. */
  within: z.boolean(),
})
export type PhaseLine = Readonly<z.output<typeof PHASE>>

const MOVE = z.object({
  kind: z.literal('move'),
  topology: z.string(),
  source: z.string(),
  target: z.string(),
  /** From the shift of demand until the new leader was seen, ms. */
  afterShiftMs: z.number(),
  /** The placer's reason. */
  reason: z.string(),
  /** Longest time around the move without any answer. */
  largestGapMs: z.number(),
  /** Calibrated round trip between the two regions. */
  rttMs: z.number(),
  gapRtts: z.number(),
  /** The slowest commit that was due around the move. */
  slowestMs: z.number(),
})
export type MoveLine = Readonly<z.output<typeof MOVE>>

const GOAL = z.object({
  kind: z.literal('goal'),
  goal: z.string(),
  verdict: z.enum(['met', 'not met', 'rejected']),
  reason: z.string(),
})
export type ShiftGoal = Readonly<z.output<typeof GOAL>>

export type ShiftLine = PhaseLine | MoveLine | ShiftGoal
export type PhaseName = PhaseLine['phase']

const LINE = z.discriminatedUnion('kind', [PHASE, MOVE, GOAL])
export const parseShift = (jsonl: string): Results<ShiftLine> => parseRun(jsonl, (json) => LINE.parse(json))

/** The text of a results file: the run, then one item per line. */
export const shiftText = (run: RunHeader, lines: readonly ShiftLine[]): string =>
  [run, ...lines].map((line) => `${JSON.stringify(line, roundedValue)}\n`).join('')

/** Microseconds: more digits would be noise and make files differ. */
const roundedValue = (_: string, value: unknown): unknown =>
  typeof value === 'number' && !Number.isInteger(value) ? Math.round(1000 * value) / 1000 : value
