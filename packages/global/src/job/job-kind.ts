import type { Guard, Operation } from '@meridian/store'
import type { RegionId } from '@meridian/topology'
import type { JobRecord } from './job-record.ts'

/** One commit of a job at G: its record, and whatever else must change with it. */
export interface JobStep {
  readonly phase: string
  readonly note?: string
  readonly guards?: readonly Guard[]
  readonly operations?: readonly Operation[]
}

export interface JobRun {
  /** As it was when this run began. */
  readonly record: JobRecord
  /**
   * Commits only while this server is elected and nobody else has written the record. Resolves when the view shows the commit.
   *
   * @throws MeridianError which ends this run; do not catch it
   */
  readonly commit: (step: JobStep) => Promise<void>
  /** Aborts when the job has ended, or this server is no longer elected. */
  readonly signal: AbortSignal
}

export interface JobKind {
  /** Lower-case words with hyphens. It is stored, and names the election of the kind. */
  readonly name: string
  /** That of this server, if each region runs its own jobs: those with it as `region` in their order. Absent: any server runs all. */
  readonly region?: RegionId
  /** Why a job of this kind cannot be aborted. Absent: it can stop at any step. */
  readonly abortRefusal?: string
  /** The step of an abort, for a kind that cleans up after one. Undefined: it does so already. Absent: the job ends at once. */
  readonly abortStep?: (job: JobRecord, reason: string) => JobStep | undefined
  /**
   * Works out the next step from the stored state, because any server may run it again at any time. The job is done when this
   * resolves, unless it has committed the phase `failed`. If it throws, the error becomes the note, and it is run again.
   */
  run(job: JobRun): Promise<void>
}
