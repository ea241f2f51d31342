/** What a drill did and saw. With the events of its workload, it is all that the verdict and the report need. */
export type DrillEvent =
  | DrillBegunEvent
  | WorkloadEvent
  | PredictedEvent
  | StepEvent
  | DrillFaultEvent
  | SeenEvent
  | GlobalCommitEvent
  | ProgramEvent
  | OutageEvent
  | MovesEvent
  | DrillEndedEvent

export interface DrillBegunEvent {
  readonly kind: 'drill.begin'
  /** The operation, as `meridian ops` and the audit log name it. */
  readonly id: string
  /** Its file, as the package `drill` has read it. */
  readonly drill: object
  /** The region under test. */
  readonly region: string
  readonly regions: readonly string[]
  readonly setting: 'lab' | 'deployment'
  /** How the command line named the cluster. */
  readonly cluster: string
  /** The time of day at this event's `t`, in ISO 8601. */
  readonly startedAt: string
  readonly requester: string
  readonly reason: string
  /** Of the runner, and of the servers of each region. */
  readonly versions: Readonly<Record<string, string>>
  readonly seed: number
  /** The arguments that repeat it. */
  readonly command: readonly string[]
  /** The commits of the stores are recorded too. */
  readonly witnessed: boolean
}

/** Who writes, and where to. A write belongs to the range whose `prefix` begins its key, or equals its tenant. */
export interface WorkloadEvent {
  readonly kind: 'drill.workload'
  readonly keyspace: string
  /** `owner`: at the start. It also names the range in a report. */
  readonly ranges: readonly { readonly prefix: string; readonly owner: string }[]
  readonly clients: readonly { readonly name: string; readonly region: string }[]
  /** Its transactions only ask the fence, and write no rows. */
  readonly probes?: boolean
}

/** What `region what-if` said about the region under test, before the first step. The worst of its ranges; null: not known. */
export interface PredictedEvent {
  readonly kind: 'drill.predicted'
  readonly ranges: number
  /** The least time without writes. */
  readonly unavailableMs: number | null
  /** Of all its ranges together. */
  readonly lagWrites: number | null
  readonly lagMs: number | null
}

export interface StepEvent {
  readonly kind: 'drill.step'
  /** Counts from 1. */
  readonly number: number
  readonly says: string
  readonly phase: 'begin' | 'end' | 'failed'
}

/** Recorded when the fault has ended. It was asked for at `t0`, and was in force from `on` to `t`. */
export interface DrillFaultEvent {
  readonly kind: 'drill.fault'
  /** The word of its step; `lose` is `kill` or `silence`. */
  readonly fault: string
  readonly says: string
  readonly t0: number
  readonly on: number
  readonly region: string
  /** It takes the whole region away from the others. Its own clients cannot write then, and do not count. */
  readonly whole: boolean
  readonly hit: readonly string[]
  readonly note: string
  readonly lag?: { readonly writes: number | null; readonly ms: number | null }
  /** An effect that the fault itself has seen. */
  readonly proof?: string
  readonly accepted?: AcceptedLoss
}

/** The acknowledged writes that a step has given up on purpose: those from `since` to the end of the step. */
export interface AcceptedLoss {
  /** As the writes of the workload name them. */
  readonly ranges: readonly string[]
  readonly since: number
}

/**
 * A change that the runner saw. The first one of a subject has an empty `from`.
 *
 * | what | subject | values |
 * | --- | --- | --- |
 * | `owner` | the first owner of a range of the workload | a region |
 * | `leader` | the same | a node, or `none` |
 * | `global-leader` | empty | a region, or `none` |
 * | `region` | a region | `live`, `silent` or `barred` |
 * | `operation` | its kind, source and id: `takeover eu-west ID` | its phase |
 * | `health` | a region | what is wrong there, or `ok` |
 */
export interface SeenEvent {
  readonly kind: 'drill.seen'
  readonly what: 'owner' | 'leader' | 'global-leader' | 'region' | 'operation' | 'health'
  readonly subject: string
  readonly from: string
  readonly to: string
}

/** A small change of the global tier, to see whether it commits. Only for the objective `controlRecoveryTime`. */
export interface GlobalCommitEvent {
  readonly kind: 'drill.commit'
  readonly t0: number
  readonly ok: boolean
}

/** One run of a program of the user's, recorded at its end. */
interface ProgramEvent {
  readonly kind: 'drill.program'
  readonly role: 'workload' | 'check'
  /** Whose proxy it was given. */
  readonly region: string
  readonly t0: number
  /** `unsure`: a check could not tell. `stopped`: by the runner. */
  readonly outcome: 'ok' | 'failed' | 'unsure' | 'stopped'
  /** Such as `exit code 3`. */
  readonly how: string
  /** Its end. */
  readonly output: string
}

/** What the servers say about the tenants that an outage of the drill has hit. */
interface OutageEvent {
  readonly kind: 'drill.outage'
  /** As `meridian outage show --json` has it. Null: they did not tell. */
  readonly report: object | null
}

/** The tenants of a keyspace whose ranges planned transfers froze. A freeze that had not ended is null. */
export interface MovedTenants {
  readonly keyspace: string
  readonly ranges: number
  readonly longestFreezeMs: number | null
  /** Each with the longest freeze of its range. */
  readonly tenants: readonly { readonly tenant: string; readonly freezeMs: number | null }[]
  /** Why tenants may be missing, for people. */
  readonly gaps: readonly string[]
}

interface MovesEvent extends MovedTenants {
  readonly kind: 'drill.moves'
}

/** The workload has stopped sending. Only the final reads follow. */
export interface DrillEndedEvent {
  readonly kind: 'drill.end'
  /** `failed`: a step could not be done. `stopped`: by a stop condition, a real fault, an abort or Ctrl-C. */
  readonly outcome: 'completed' | 'failed' | 'stopped'
  readonly why: string
}
