import { backoffMs, InterruptibleSleep } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { TargetOrder, TargetReport } from '@meridian/protocol'
import { cutText, keyspaceOfSubject, messageOf, NO_VERSION, ROLLOUT_STAGES, versionText } from '@meridian/topology'
import type { RolloutStage, Version, Versions } from '@meridian/topology'

/** `TargetOrder` in target.proto explains the fields and stages. */
export interface Order extends Omit<TargetOrder, 'stage' | 'version' | 'active'> {
  readonly stage: RolloutStage
  readonly version: Version
  readonly active: Version
  /** Of the target. */
  readonly region: string
  readonly versions: Versions
  /** Tells operators what the target does or waits for. */
  readonly progress: (note: string) => void
}

export interface Observation {
  /** The newest version that is applied in full, at least up to `expand`. `NO_VERSION` before the first. */
  readonly has: Version
  /** Why the target is not healthy. It counts as failed while this is set. */
  readonly unhealthy?: string | undefined
  /** At most 64 KiB. */
  readonly details?: Readonly<Record<string, string>> | undefined
}

/**
 * What a data plane or application does for one kind of subject. No two of these calls run at once for a subject. The signal aborts
 * when another order has come. An error is the cause that operators see.
 */
export interface SubjectHandler {
  /** Changes nothing. Throws if `order.version` cannot be applied. For a schema, the target has been brought to `order.active`. */
  check(order: Order, signal: AbortSignal): Promise<void>
  /**
   * Brings the target to `order.version` and `order.stage` from wherever it is: it may have missed stages and versions, or have
   * one that was taken back (see `Versions.path`). It is called again after a restart, so it must be idempotent. It must refuse to
   * undo what it cannot undo without a loss: the global tier may have been restored from an old backup.
   */
  reach(order: Order, signal: AbortSignal): Promise<void>
  /** What the target really has. Called after each order, every 2 s during the stage `expand`, and on `RolloutTarget.changed`. */
  observe(subject: string, signal: AbortSignal): Promise<Observation>
  /** Called with all subjects that the target has orders for. Others were deleted, perhaps while it was away. */
  keepOnly?(subjects: readonly string[]): void
}

/** Throw it from `check` or `reach` if only some shards have failed. */
export class ShardsFailed extends Error {
  readonly causes: ReadonlyMap<string, string>

  /** @param causes by shard id */
  constructor(causes: ReadonlyMap<string, string>) {
    const [shard, cause] = causes.entries().next().value ?? []
    super(`shard ${shard}: ${cause}${causes.size > 1 ? ` (and ${causes.size - 1} more)` : ''}`)
    this.causes = causes
  }
}

interface WorkerOptions {
  readonly subject: string
  readonly handler: SubjectHandler
  readonly versions: Versions
  readonly onReport: () => void
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
}

const OBSERVE_EVERY_MS = 2000
const AGAIN = { delayMsMin: 1000, delayMsMax: 60_000 }
const SHARDS_MAX = 1000

const isSame = (a: Order, b: Order): boolean =>
  a.operation === b.operation && a.stage === b.stage && a.version.digest === b.version.digest

/** Carries out the orders for one subject, one at a time. */
export class SubjectWorker {
  report: TargetReport | undefined
  readonly #options: WorkerOptions
  readonly #stopping = new AbortController()
  readonly #rest: InterruptibleSleep
  readonly #ended: Promise<void>
  #order: Order | undefined
  #work: AbortController | undefined
  /** Of the last order that was carried out to its end. */
  #outcome: { readonly order: Order; readonly failure?: Error; readonly againMs: number } | undefined
  #seen: Observation | undefined

  constructor(options: WorkerOptions) {
    this.#options = options
    this.#rest = new InterruptibleSleep(options.clock)
    this.#ended = this.#run(this.#stopping.signal).catch(() => {})
  }

  take(given: TargetOrder, region: string): void {
    const stage = ROLLOUT_STAGES.find((each) => each === given.stage)
    if (stage === undefined) return
    const { version = NO_VERSION, active = NO_VERSION } = given
    const progress = (note: string): void => {
      if (this.report?.state === 'working') this.#send({ ...this.report, progress: cutText(note, 200) })
    }
    const order = { ...given, stage, version, active, region, versions: this.#options.versions, progress }
    const before = this.#order
    this.#order = order
    if (before === undefined || !isSame(before, order)) this.#work?.abort(new Error('another order has come'))
    this.#rest.interrupt()
  }

  changed(): void {
    this.#rest.interrupt()
  }

  stop(): Promise<void> {
    this.#stopping.abort()
    this.#work?.abort(new Error('the target stops'))
    return this.#ended
  }

  async #run(signal: AbortSignal): Promise<never> {
    const { clock, random } = this.#options
    for (let failures = 0; ;) {
      const order = this.#order
      if (order !== undefined && this.#isDue(order)) {
        const work = (this.#work = new AbortController())
        this.#outcome = undefined
        this.#tell(order, 'working')
        const failure = await this.#carryOut(order, work.signal)
        signal.throwIfAborted()
        if (work.signal.aborted) continue
        failures = failure === undefined ? 0 : failures + 1
        const againMs = failure === undefined ? Infinity : clock.nowMs() + backoffMs(AGAIN, failures - 1, random)
        this.#outcome = { order, againMs, ...(failure && { failure }) }
      }
      const trouble = await this.#observe(signal)
      const [now, outcome] = [this.#order, this.#outcome]
      if (now !== undefined && this.#isDue(now)) continue
      const failure = outcome?.failure ?? trouble ?? this.#mismatch(now)
      this.#tell(now, failure === undefined ? 'done' : 'failed', failure)
      const isWatched = now?.stage === 'expand' || trouble !== undefined
      const againMs = now?.running === false ? (outcome?.againMs ?? Infinity) - clock.nowMs() : Infinity
      await this.#rest.wait(Math.max(0, Math.min(againMs, isWatched ? OBSERVE_EVERY_MS : Infinity)), signal)
    }
  }

  #isDue(order: Order): boolean {
    const outcome = this.#outcome
    if (outcome === undefined || !isSame(outcome.order, order)) return true
    if (outcome.order.attempt === order.attempt) return !order.running && this.#options.clock.nowMs() >= outcome.againMs
    if (outcome.failure !== undefined || this.report?.state === 'failed') return true
    this.#outcome = { ...outcome, order }
    return false
  }

  async #carryOut(order: Order, signal: AbortSignal): Promise<Error | undefined> {
    const { subject, handler, log } = this.#options
    const { stage, version, active } = order
    try {
      if (stage === 'check') {
        const { has } = await handler.observe(subject, signal)
        if (has.digest !== active.digest && has.digest !== version.digest)
          await handler.reach({ ...order, stage: 'contract', version: active }, signal).catch((error: unknown) => {
            // Only a schema builds on the active version. Other versions are whole, and may be what mends this failure.
            if (signal.aborted || keyspaceOfSubject(subject) !== undefined) throw error
          })
        await handler.check(order, signal)
      } else await handler.reach(order, signal)
      return undefined
    } catch (error) {
      if (!signal.aborted)
        log.warn({ err: error, subject, stage, version: version.number }, 'order of a rollout failed')
      return error instanceof Error ? error : new Error(messageOf(error))
    }
  }

  async #observe(signal: AbortSignal): Promise<Error | undefined> {
    try {
      this.#seen = await this.#options.handler.observe(this.#options.subject, signal)
      return this.#seen.unhealthy === undefined ? undefined : new Error(this.#seen.unhealthy)
    } catch (error) {
      signal.throwIfAborted()
      this.#seen = undefined
      return new Error(`cannot tell what it has: ${messageOf(error)}`)
    }
  }

  #mismatch(order: Order | undefined): Error | undefined {
    const has = this.#seen?.has ?? NO_VERSION
    if (order === undefined || order.stage === 'check' || has.digest === order.version.digest) return undefined
    return new Error(`it has ${versionText(has)} instead of the ordered ${versionText(order.version)}`)
  }

  #tell(order: Order | undefined, state: string, failure?: Error): void {
    const causes = failure instanceof ShardsFailed && failure.causes.size <= SHARDS_MAX ? [...failure.causes] : []
    this.#send({
      subject: this.#options.subject,
      has: this.#seen?.has,
      operation: order?.operation ?? '',
      stage: order?.stage ?? '',
      digest: order?.version.digest ?? '',
      attempt: order?.attempt ?? 0,
      state,
      error: cutText(failure?.message ?? '', 1000),
      failedShards: causes.map(([shardId, error]) => ({ shardId, error: cutText(error, 200) })),
      details: { ...this.#seen?.details },
      progress: '',
    })
  }

  #send(report: TargetReport): void {
    if (JSON.stringify(report) === JSON.stringify(this.report)) return
    this.report = report
    this.#options.onReport()
  }
}
