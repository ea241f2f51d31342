import { EXIT_CODES } from '@meridian/cli'
import type { OutageReport } from '@meridian/cli'
import type { DrillBegunEvent, DrillFaultEvent, MovedTenants, SeenEvent, SqlWrite } from '@meridian/history'
import type { JudgedClaim } from '@meridian/history/checkers'
import type { Drill, StepName } from '../file/drill-file.ts'

export const RESULT_FORMAT = 'meridian-drill-report'
/** Rises only if a field goes or changes its meaning. */
export const RESULT_VERSION = 1

/** In the folder of a drill. */
export const HISTORY_FILE = 'history.jsonl'
export const REPORT_FILES = { html: 'report.html', json: 'report.json', junit: 'junit.xml' } as const

export const VERDICTS = ['passed', 'failed', 'void', 'stopped'] as const
export type DrillVerdict = (typeof VERDICTS)[number]

export const exitCodeOf = (verdict: DrillVerdict): number => (verdict === 'passed' ? 0 : EXIT_CODES.findings)

/** Points in time (`atMs`, `fromMs`, `toMs`) count from `run.startedAt`. */
export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

export interface Pause extends Span {
  readonly ms: number
  /** No acknowledgement ended it. */
  readonly open: boolean
}

/** The longest pauses of one client region's writes to one range. */
export interface PairResult {
  readonly client: string
  readonly range: string
  readonly outage: Pause | null
  readonly failback: Pause | null
  /** While the client's own region was lost. It does not count. */
  readonly excused: Pause | null
}

/**
 * One kind of write, as the client of one region saw it. A pause lasts from the first attempt since the previous success to the
 * next success. Null: there was none of that sort.
 */
export interface WriteKindResult {
  readonly kind: SqlWrite | 'transfer'
  readonly region: string
  /** The sum of the next four. */
  readonly acknowledged: number
  readonly present: number
  /** The quarantine has the write, or its lost half. */
  readonly listed: number
  /** Neither present nor listed. */
  readonly missing: number
  /** Their owner could not be read. */
  readonly unread: number
  /** The writes that were not acknowledged, by SQLSTATE. `none`: the connection broke, or gave no answer. */
  readonly errors: Readonly<Record<string, number>>
  /** The longest for the region's own tenant, for global rows, or for the restricted tenant. */
  readonly pause: Pause | null
  /** The longest for a tenant that another region owned first. */
  readonly distantPause: Pause | null
  /** The longest while the client's own region was lost. The other two leave these out. */
  readonly excusedPause: Pause | null
}

export const MEASURES = [
  'recoveryTime',
  'failbackPause',
  'controlRecoveryTime',
  'lostWrites',
  'lostAge',
  'failedWrites',
  'takeovers',
  'tenantPause',
  'lostTransactions',
] as const
export type MeasureName = (typeof MEASURES)[number]

export interface Objective {
  readonly name: MeasureName
  readonly unit: 'ms' | 'count'
  /** Null if the drill sets none. */
  readonly limit: number | 'declared' | 'accepted' | null
  readonly measured: number | null
  /** The pause had not ended when the drill did. */
  readonly atLeast: boolean
  readonly predicted: number | null
  readonly status: 'met' | 'missed' | 'unknown' | 'none'
}

export interface Phase {
  readonly name: 'detect' | 'confirm' | 'commit' | 'open' | 'first-write'
  /** Null if its end was not seen. Its time is then part of the next phase. */
  readonly ms: number | null
}

/** The longest pause that counts. */
export interface Recovery extends Pause {
  readonly client: string
  readonly range: string
  /** Empty if the range kept its owner and its leader. */
  readonly phases: readonly Phase[]
}

export interface LostWriteResult {
  /** The key, or the id of the transaction. */
  readonly key: string
  readonly client: string
  readonly range: string
  /** When it was acknowledged. */
  readonly atMs: number
  /** How long before the fault that was, or before the newest lost write if that is later. */
  readonly ageMs: number
  /** The quarantine lists it. */
  readonly declared: boolean
  /** A step has given it up on purpose: a failover by hand, or a promotion that lacks commits. */
  readonly accepted: boolean
}

export interface FaultResult
  extends Span, Pick<DrillFaultEvent, 'fault' | 'says' | 'region' | 'whole' | 'hit' | 'note'> {
  /** Of a silence: what a real loss of the region would have lost. */
  readonly lag: NonNullable<DrillFaultEvent['lag']> | null
  readonly bit: boolean
  /** What showed that it bit. */
  readonly signs: readonly string[]
}

export interface StepResult {
  readonly number: number
  readonly name: StepName
  readonly says: string
  readonly status: 'done' | 'failed' | 'unfinished' | 'skipped'
  /** Null if it was skipped. */
  readonly span: Span | null
}

export interface Change extends Omit<SeenEvent, 'kind'> {
  readonly atMs: number
}

/** Writes of a client region, by the interval in which they were sent. */
export interface ClientLoad {
  readonly region: string
  readonly sent: readonly number[]
  /** An estimate of those that were due in a pause, and not sent because all sessions were busy. */
  readonly skipped: readonly number[]
  /** Those that were acknowledged within `promptMs`. */
  readonly prompt: readonly number[]
}

/** The file report.json. docs/reference/drill-reports.md links here for its fields. */
export interface DrillResult {
  readonly format: typeof RESULT_FORMAT
  readonly version: typeof RESULT_VERSION
  readonly verdict: DrillVerdict
  /** One or two sentences. */
  readonly why: string
  /** RTO. Null if it was not measured, or if writes did not resume. */
  readonly recoveryMs: number | null
  readonly run: Omit<DrillBegunEvent, 'kind' | 'drill'> & { readonly durationMs: number }
  readonly drill: Drill
  readonly objectives: readonly Objective[]
  readonly recovery: Recovery | null
  readonly pairs: readonly PairResult[]
  /** Before the first step that changes something. `gapMs` is the longest pause. */
  readonly baseline: { readonly ms: number; readonly gapMs: number | null }
  /** `excused`: not acknowledged while the client's own region was lost. */
  readonly writes: Readonly<Record<'acknowledged' | 'failed' | 'unknown' | 'excused', number>>
  /** Empty unless the workload has `writes: all`. `writes`, `pairs` and `load` then count only its transfers. */
  readonly writeKinds: readonly WriteKindResult[]
  /** The oldest first. Null if none was found, and some stored data was not read. */
  readonly lost: readonly LostWriteResult[] | null
  /** How many acknowledged writes were not looked for. Any of them may be lost too. */
  readonly unread: number
  /** The real tenants on PostgreSQL, for each outage that the drill caused. Null if the servers did not tell. */
  readonly outages: readonly OutageReport[] | null
  /** The real tenants that planned transfers paused, for each keyspace. */
  readonly moves: readonly MovedTenants[]
  /** The workload only asked the fence, and wrote no rows. `writes` counts these questions. */
  readonly probed: boolean
  readonly faults: readonly FaultResult[]
  readonly steps: readonly StepResult[]
  readonly claims: readonly JudgedClaim[]
  readonly notJudged: readonly Pick<JudgedClaim, 'claim' | 'says' | 'why'>[]
  readonly changes: readonly Change[]
  readonly load: { readonly intervalMs: number; readonly promptMs: number; readonly clients: readonly ClientLoad[] }
}
