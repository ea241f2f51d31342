import { z } from 'zod'
import { printable, tableLines, wrapText } from '@meridian/cli'
import type { Layout } from '@meridian/cli'
import { MEASURES, VERDICTS } from './drill-result.ts'
import type { MeasureName, Objective } from './drill-result.ts'
import { counted, MEASURE_TITLES, valueText } from './words.ts'

/** What a comparison reads of a report.json. */
export const comparedReport = z.object({
  verdict: z.enum(VERDICTS),
  drill: z.object({
    name: z.string(),
    workload: z.object({ kind: z.string(), rate: z.number(), writes: z.string().optional() }),
  }),
  probed: z.boolean().optional(),
  run: z.object({ id: z.string(), region: z.string(), setting: z.string(), startedAt: z.string() }),
  baseline: z.object({ gapMs: z.number().nullable() }),
  objectives: z
    .array(
      z.object({
        name: z.string(),
        unit: z.enum(['ms', 'count']),
        measured: z.number().nullable(),
        atLeast: z.boolean(),
      }),
    )
    .readonly(),
  claims: z.array(z.object({ claim: z.string(), verdict: z.enum(['valid', 'invalid', 'unknown']) })).readonly(),
})

export type ComparedReport = z.output<typeof comparedReport>

/** `unknown`: one run lacks the value. */
type Trend = 'better' | 'worse' | 'same' | 'unknown'

export interface Difference {
  /** `verdict`, the name of a measure, or `claim` and the name of a claim. */
  readonly name: string
  readonly unit: Objective['unit'] | null
  readonly a: number | string | null
  readonly b: number | string | null
  readonly trend: Trend
}

export interface Comparison {
  readonly a: ComparedReport['run']
  readonly b: ComparedReport['run']
  /** Why the runs may not be comparable. */
  readonly unlike: readonly string[]
  readonly differences: readonly Difference[]
  readonly worse: boolean
}

const NOISE_SHARE = 0.25
const NOISE_MS = 500
/** A region renews its lease every 2 s, and the time of a takeover depends on where the fault falls in between. */
const TAKEOVER_NOISE_MS = 2000
const NOISE_WRITES = 5

/** What got better or worse from `a` to `b`, beyond noise. */
export function compareDrills(a: ComparedReport, b: ComparedReport): Comparison {
  const measures = MEASURES.flatMap((name): Difference[] => {
    const [before, after] = [a, b].map(({ objectives }) => objectives.find((each) => each.name === name))
    const unit = (before ?? after)?.unit
    if (unit === undefined) return []
    const [x = null, y = null] = [before, after].map((each) =>
      each?.atLeast === true ? 'never ended' : each?.measured,
    )
    const rank = (value: number | string): number => (typeof value === 'number' ? value : Number.MAX_VALUE)
    const trend =
      x === null || y === null
        ? 'unknown'
        : trendOf(rank(x), rank(y), noiseOf(name, Math.min(rank(x), rank(y)), [a, b]))
    return [{ name, unit, a: x, b: y, trend }]
  })
  const claims = b.claims.flatMap(({ claim, verdict }): Difference[] => {
    const before = a.claims.find((each) => each.claim === claim)?.verdict ?? null
    const rank = (each: typeof before): number => ['valid', 'unknown', 'invalid'].indexOf(each ?? 'valid')
    const trend = trendOf(rank(before), rank(verdict), 0)
    return trend === 'same' ? [] : [{ name: `claim ${claim}`, unit: null, a: before, b: verdict, trend }]
  })
  const passed = trendOf(Number(a.verdict !== 'passed'), Number(b.verdict !== 'passed'), 0)
  const trend = passed === 'same' && a.verdict !== b.verdict ? 'unknown' : passed
  const differences: Difference[] = [
    { name: 'verdict', unit: null, a: a.verdict, b: b.verdict, trend },
    ...measures,
    ...claims,
  ]
  const [factsA, factsB] = [factsOf(a), factsOf(b)]
  return {
    a: runOf(a),
    b: runOf(b),
    unlike: [...factsA].flatMap(([what, value]) =>
      value === factsB.get(what) ? [] : [`the ${what}: ${value} and ${factsB.get(what)}`],
    ),
    differences,
    worse: differences.some((each) => each.trend === 'worse'),
  }
}

const runOf = ({ run: { id, region, setting, startedAt } }: ComparedReport): ComparedReport['run'] => ({
  id,
  region,
  setting,
  startedAt,
})

const factsOf = ({ drill, run, probed }: ComparedReport): ReadonlyMap<string, string> =>
  new Map([
    ['drill', drill.name],
    ['region', run.region],
    ['setting', run.setting],
    ['workload', `${drill.workload.kind} at ${drill.workload.rate}/s`],
    ['writes', probed === true ? 'only probes' : drill.workload.writes === 'all' ? 'every kind' : 'one kind'],
  ])

const trendOf = (a: number, b: number, noise: number): Trend =>
  Math.abs(b - a) <= noise ? 'same' : b > a ? 'worse' : 'better'

function noiseOf(name: MeasureName, smaller: number, reports: readonly ComparedReport[]): number {
  if (name === 'takeovers') return 0
  // Losses depend on the writes that were on their way. But the first loss is news.
  if (name === 'lostWrites' || name === 'lostTransactions')
    return smaller === 0 ? 0 : Math.max(NOISE_WRITES, smaller * NOISE_SHARE)
  if (name === 'failedWrites') return Math.max(NOISE_WRITES, smaller * NOISE_SHARE)
  const taken = reports.every(({ objectives }) =>
    objectives.some((each) => each.name === 'takeovers' && (each.measured ?? 0) > 0),
  )
  const floorMs = (name === 'recoveryTime' || name === 'tenantPause') && taken ? TAKEOVER_NOISE_MS : NOISE_MS
  return Math.max(floorMs, smaller * NOISE_SHARE, ...reports.map(({ baseline }) => baseline.gapMs ?? 0))
}

export function comparisonLines({ a, b, unlike, differences }: Comparison, layout: Layout): string[] {
  const titles = new Map<string, string>(Object.entries(MEASURE_TITLES))
  const rows = differences.map(({ name, unit, trend, ...values }) => [
    printable(titles.get(name) ?? name),
    ...[values.a, values.b].map((value) =>
      typeof value === 'number' ? valueText(value, unit ?? 'count') : (value ?? '-'),
    ),
    {
      text: trend === 'unknown' ? 'not comparable' : trend,
      tone: trend === 'worse' ? 'bad' : trend === 'better' ? 'good' : 'faint',
    } as const,
  ])
  const [worse = 0, better = 0] = ['worse', 'better'].map(
    (wanted) => differences.filter(({ trend }) => trend === wanted).length,
  )
  const notes = [
    `A began at ${a.startedAt}, B at ${b.startedAt}.`,
    ...unlike.map((each) => `The runs differ in ${each}.`),
    worse + better === 0
      ? 'Nothing changed beyond noise.'
      : `B is worse in ${counted(worse, 'point')}, and better in ${better}.`,
  ]
  return [
    ...tableLines([{ title: '', wrap: true }, { title: 'A' }, { title: 'B' }, { title: 'B is' }], rows, layout),
    '',
    ...notes.flatMap((each) => wrapText(printable(each), layout.width)),
  ]
}
