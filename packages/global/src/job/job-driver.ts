import { LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { CampaignOptions, Leadership, Store } from '@meridian/store'
import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { electWhile, untilView } from '../elect-while.ts'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import type { JobKind, JobStep } from './job-kind.ts'
import { isRunning } from './job-record.ts'
import type { Jobs } from './jobs.ts'

export interface JobDriverOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly jobs: Pick<Jobs, 'commit'>
  readonly clock: Clock
  readonly log: Logger
}

/** Pause before a job is run again after an error, ms. */
const AGAIN_AFTER_MS = 1000
/** An error is written into the record at most this often, ms: each is a commit, and an entry of the audit log. */
const NOTE_EVERY_MS = 60_000

/** Runs jobs. Each kind has an election of its own, so only a server that knows a kind ever touches its jobs. */
export class JobDriver {
  readonly #options: JobDriverOptions

  constructor(options: JobDriverOptions) {
    this.#options = options
  }

  /** Campaigns while a job of the kind is running, and runs them while it is elected. Ends when `signal` aborts. */
  run(kind: JobKind, candidate: Omit<CampaignOptions, 'role' | 'signal'>, signal: AbortSignal): Promise<void> {
    const { store, view } = this.#options
    const hasWork = (): boolean => this.#running(kind).length > 0
    const role = kind.region === undefined ? `job-${kind.name}` : `job-${kind.name}.${kind.region}`
    const campaign = { ...candidate, role, signal }
    return electWhile(store, view, hasWork, campaign, (leadership, lost) => this.#lead(kind, leadership, lost))
  }

  #running({ name, region }: JobKind): OperationId[] {
    return [...this.#options.view.jobs].flatMap(([id, job]) =>
      job.kind === name && isRunning(job) && (region === undefined || job.order['region'] === region) ? [id] : [],
    )
  }

  async #lead(kind: JobKind, leadership: Leadership, signal: AbortSignal): Promise<void> {
    const driven = new Map<OperationId, Promise<unknown>>()
    const waiting = (): OperationId[] => this.#running(kind).filter((id) => !driven.has(id))
    while (!signal.aborted) {
      for (const id of waiting()) {
        const ended = this.#drive(kind, id, leadership, signal)
        driven.set(
          id,
          ended.finally(() => driven.delete(id)),
        )
      }
      await untilView(this.#options.view, () => waiting().length > 0, signal)
    }
    await Promise.all(driven.values())
  }

  /** Never rejects: a job that fails must not stop the others, or the server. */
  async #drive(kind: JobKind, operation: OperationId, leadership: Leadership, lost: AbortSignal): Promise<void> {
    const { view, ownership, jobs, clock, log } = this.#options
    using over = new LinkedAbort(lost)
    const { signal } = over
    const stored = () => view.jobs.get(operation)
    void untilView(view, () => !isRunning(stored()), signal).then(() => over.abort(new Error('the job has ended')))
    const commit = async (step: JobStep): Promise<void> => {
      const job = stored()
      if (job === undefined || !isRunning(job) || (await jobs.commit(job, step, leadership, signal)) === undefined)
        throw new MeridianError('RANGE_BUSY', 'a record changed during a step')
    }
    let notedMs = -Infinity
    while (!signal.aborted) {
      try {
        // The view may lack the last step of the server that was elected before, or a step that got no answer.
        await ownership.catchUp(signal)
        const record = stored()
        if (record === undefined || !isRunning(record)) break
        await kind.run({ record, commit, signal })
        if (isRunning(stored())) await commit({ phase: 'done' })
        break
      } catch (error) {
        if (signal.aborted) break
        log[isMeridianError(error) ? 'warn' : 'error']({ err: error, operation }, 'job not continued')
        const job = stored()
        if (job !== undefined && clock.nowMs() - notedMs >= NOTE_EVERY_MS) {
          notedMs = clock.nowMs()
          const note = `trying again after an error: ${messageOf(error)}`
          // The error is in the log, and the next run finds out whether G answers.
          if (note !== job.note) await commit({ phase: job.phase, note }).catch(() => {})
        }
        await clock.sleep(AGAIN_AFTER_MS, signal).catch(() => {})
      }
    }
    if (!isRunning(stored())) log.info({ operation, kind: kind.name, phase: stored()?.phase }, 'job ended')
  }
}
