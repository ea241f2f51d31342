import type { HybridClock } from '@meridian/hlc'
import { StampedWriter } from '@meridian/store'
import type { Leadership, Store } from '@meridian/store'
import { invalidField, jobKey, MeridianError, RESTORE_KEY } from '@meridian/topology'
import type { OperationId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import type { JobKind, JobStep } from './job-kind.ts'
import { encodeJob, isRunning } from './job-record.ts'
import type { JobRecord } from './job-record.ts'

export interface JobsOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  /** The kinds that this server can run. */
  readonly kinds: readonly JobKind[]
  readonly hlc: HybridClock
  readonly wallMs: () => number
}

export type JobRequest = Pick<
  JobRecord,
  'operation' | 'kind' | 'order' | 'subject' | 'checkOnly' | 'reason' | 'requester'
>

/** Requests at the same moment may exceed it a little. */
export const JOBS_RUNNING_MAX = 64
const ATTEMPTS_MAX = 8
/** A restore deletes all jobs, so none may write itself back. */
const NOT_RESTORING = { kind: 'create-revision', key: RESTORE_KEY, equals: 0n as Revision } as const

/** Writes the records of jobs. Any server begins and aborts one; `JobDriver` continues it. */
export class Jobs {
  readonly #options: JobsOptions
  readonly #writer: StampedWriter

  constructor(options: JobsOptions) {
    this.#options = options
    this.#writer = new StampedWriter(options.store, options.hlc, 'global')
  }

  /**
   * Begins a job in one commit. Call it from the handler of the request: its permission is the only one that is ever checked,
   * and the audit log names its caller. A repeated request gets the job of the first one.
   *
   * @param first decides on a view that has caught up with G. It gives the first step, or an earlier job that does the same.
   * @throws MeridianError OPERATION_REUSED; OVERLOADED; RANGE_BUSY during a restore; those of `first`
   */
  begin(request: JobRequest, first: () => JobStep | JobRecord, signal: AbortSignal): Promise<JobRecord> {
    const { view, wallMs } = this.#options
    const { operation, kind, subject } = request
    return this.#persistently(signal, async () => {
      const known = view.jobs.get(operation)
      if (known?.kind === kind && known.subject === subject) return known
      const others = [...view.evacuations.values()].map((each) => each.operation)
      if (view.record(jobKey(operation)) !== undefined || view.journal.has(operation) || others.includes(operation))
        throw new MeridianError('OPERATION_REUSED', `operation id ${operation} was used before for another operation`)
      const step = first()
      if ('operation' in step) return step
      if ([...view.jobs.values()].filter(isRunning).length >= JOBS_RUNNING_MAX)
        throw new MeridianError('OVERLOADED', `${JOBS_RUNNING_MAX} jobs are running; wait for one: meridian ops list`)
      return this.commit({ ...request, startedWallMs: Math.round(wallMs()) }, step, undefined, signal)
    })
  }

  /**
   * Ends a job where it is. May be repeated.
   *
   * @throws MeridianError OPERATION_UNKNOWN; TRANSFER_ENDED if it has ended otherwise; VERSION_MISMATCH for a kind that this
   *   server does not know; INVALID_ARGUMENT if its kind refuses
   */
  abort(operation: OperationId, reason: string, signal: AbortSignal): Promise<JobRecord> {
    const step = (job: JobRecord): JobStep | undefined => {
      if (job.phase === 'aborted') return undefined
      if (!isRunning(job)) throw new MeridianError('TRANSFER_ENDED', `${operation} has ended already`)
      const kind = this.#options.kinds.find(({ name }) => name === job.kind)
      if (kind === undefined) {
        const message = `this server does not know jobs of the kind ${job.kind}: ask one of a newer version, with --server`
        throw new MeridianError('VERSION_MISMATCH', message)
      }
      if (kind.abortRefusal !== undefined) throw invalidField('operation', kind.abortRefusal)
      return kind.abortStep === undefined ? { phase: 'aborted', note: reason } : kind.abortStep(job, reason)
    }
    return this.change(operation, step, signal)
  }

  /**
   * One step for a request, on any server.
   *
   * @param next decides on a view that has caught up with G. Undefined: the job stays as it is.
   * @throws MeridianError OPERATION_UNKNOWN; those of `next`
   */
  change(
    operation: OperationId,
    next: (job: JobRecord) => JobStep | undefined,
    signal: AbortSignal,
  ): Promise<JobRecord> {
    return this.#persistently(signal, async () => {
      const job = this.#options.view.jobs.get(operation)
      if (job === undefined) throw new MeridianError('OPERATION_UNKNOWN', `there is no job ${operation}`)
      const step = next(job)
      return step === undefined ? job : this.commit(job, step, undefined, signal)
    })
  }

  /** One step of `job`, which must be what the view shows now. Undefined if a guard failed. */
  async commit(
    job: JobRequest & Pick<JobRecord, 'startedWallMs'>,
    { phase, note = '', guards = [], operations = [] }: JobStep,
    leadership: Leadership | undefined,
    signal: AbortSignal,
  ): Promise<JobRecord | undefined> {
    const { view, wallMs } = this.#options
    if (view.isRestoring)
      throw new MeridianError(
        'RANGE_BUSY',
        'a backup is being restored: wait for its end, or run an interrupted restore again',
      )
    const key = jobKey(job.operation)
    const next = { ...job, phase, note, updatedWallMs: Math.round(wallMs()) }
    const txn = {
      guards: [asApplied(view, key), NOT_RESTORING, ...guards],
      operations: [{ kind: 'put', key, value: encodeJob(next) } as const, ...operations],
    }
    const outcome = await this.#writer.commit(txn, leadership, signal)
    await view.mirror.waitFor(outcome.revision, signal)
    return outcome.committed ? next : undefined
  }

  async #persistently(signal: AbortSignal, attempt: () => Promise<JobRecord | undefined>): Promise<JobRecord> {
    await this.#options.ownership.catchUp(signal)
    for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts += 1) {
      const job = await attempt()
      if (job !== undefined) return job
    }
    throw new MeridianError('RANGE_BUSY', `other changes came first ${ATTEMPTS_MAX} times in a row; try again`)
  }
}
