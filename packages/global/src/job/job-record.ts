import type { Operation } from '@meridian/protocol'
import { cutText, flag, integer, operationId, optional, RecordCodec, text, textsByName } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'

/** A job with one of these phases has ended. No release adds one: all versions must agree on which jobs run. */
const END_PHASES: readonly string[] = ['done', 'failed', 'aborted']
const NOTE_CHARS_MAX = 500

/**
 * Work that the servers carry out after its caller has gone. Kind, order and phase are open texts, so every version can list a
 * job of any kind, and a new kind needs no new format.
 */
export interface JobRecord {
  readonly operation: OperationId
  readonly kind: string
  /** What is wanted, in the terms of the kind. It never changes, and the audit log has it: keep it short and free of secrets. */
  readonly order: Readonly<Record<string, string>>
  /** The order on one line, for people. */
  readonly subject: string
  /** It only checks. Whoever asked gets the outcome, so that is no event. */
  readonly checkOnly?: boolean
  /** A step of the kind, or `done`, `failed` or `aborted`. */
  readonly phase: string
  /** What it waits for, or why it ended; for people. */
  readonly note: string
  readonly reason: string
  /** Whose permission was checked when the record was written. Without mTLS: `USER@HOST`, as the command said. */
  readonly requester: string
  readonly startedWallMs: number
  readonly updatedWallMs: number
}

export const isRunning = (job: JobRecord | undefined): boolean => job !== undefined && !END_PHASES.includes(job.phase)

export const RESTART_REGION = 'restart-region'

/** The one region that a job changes: a role for that region is enough to abort it. */
export const regionOfJob = ({ kind, order }: JobRecord): string | undefined =>
  kind === RESTART_REGION ? order['region'] : undefined

const jobs = new RecordCodec<JobRecord>('job', {
  operation: text(operationId),
  kind: text(),
  order: textsByName,
  subject: text(),
  checkOnly: optional(flag),
  phase: text(),
  note: text(),
  reason: text(),
  requester: text(),
  startedWallMs: integer(),
  updatedWallMs: integer(),
})

export const encodeJob = (job: JobRecord): Uint8Array =>
  jobs.encode({ ...job, note: cutText(job.note, NOTE_CHARS_MAX) })
/** @throws Error on bytes that this version cannot read */
export const decodeJob = (bytes: Uint8Array): JobRecord => jobs.decode(bytes)

/** A job in the form that clients get for every operation. */
export function toWireJob(job: JobRecord): Operation {
  const { operation, kind, subject, phase, note, reason, requester } = job
  return {
    operation,
    kind,
    subject,
    phase,
    note,
    reason,
    requester,
    ended: !isRunning(job),
    startedWallMs: BigInt(job.startedWallMs),
    updatedWallMs: BigInt(job.updatedWallMs),
    keyspace: job.order['keyspace'] ?? '',
    rangeId: 0,
    source: regionOfJob(job) ?? '',
    target: '',
    generation: 0n,
    moved: 0,
    left: 0,
  }
}
