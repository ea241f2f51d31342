import { systemClock } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { putAside } from './log-file.ts'
import type { Orphans } from './orphans.ts'
import type { ProcessSpec, ProcessStatus, SupervisorEvent } from './process-spec.ts'
import { Reaper } from './reaper.ts'
import { SupervisedProcess } from './supervised-process.ts'

/** How long to wait for the other processes of a stage when enough of them are ready, ms. */
const STRAGGLER_MS = 5_000
/** How often the sizes of logs are checked, ms. */
const LOGS_EVERY_MS = 10_000

export interface SupervisorOptions {
  readonly clock?: Clock
  /** Uniform in [0, 1); spreads restarts over time. */
  readonly random?: () => number
  readonly onEvent?: (event: SupervisorEvent) => void
  /** If given, the processes outlive a killed supervisor, and these ones are adopted in place of their first start. */
  readonly orphans?: Orphans | undefined
}

/**
 * Runs processes. Starts them in order, each when the previous one is ready; restarts them after a crash; stops them in
 * reverse order. If this process ends for any reason, the reaper stops them within three seconds, unless `orphans` is given.
 *
 * NOT promised:
 * - that a child's own children end when the child exits by itself;
 * - that a hanging process is noticed (readiness is checked only at starts); `watchHangs` does it.
 */
export class Supervisor implements AsyncDisposable {
  readonly #around
  readonly #processes = new Map<string, SupervisedProcess>()
  readonly #stages: SupervisedProcess[][] = []
  readonly #logs: NodeJS.Timeout
  #closed = false
  #stopping: Promise<void> | undefined

  constructor({ clock = systemClock, random = Math.random, onEvent = () => {}, orphans }: SupervisorOptions = {}) {
    this.#around = { clock, random, onEvent, orphans, reaper: orphans === undefined ? new Reaper() : undefined }
    this.#logs = setInterval(() => {
      for (const { spec } of this.#processes.values()) putAside(spec.logFile)
    }, LOGS_EVERY_MS).unref()
  }

  /** Process id of the reaper. */
  get reaperPid(): number | undefined {
    return this.#around.reaper?.pid
  }

  /**
   * Starts `specs` stage by stage. May be called again for more, also while a call runs. After a failure the running
   * processes stay until `stopAll`. If a part of a stage is enough, others may not be ready yet when this resolves.
   *
   * @param after the processes are known at once, but start when this has resolved
   * @throws MeridianError of the first process that failed: TOOL_MISSING, UNAVAILABLE or INTERRUPTED.
   */
  async start(specs: readonly ProcessSpec[], signal?: AbortSignal, after?: Promise<void>): Promise<void> {
    for (const spec of specs) {
      if (this.#processes.has(spec.name)) throw new Error(`assertion: two processes named ${spec.name}`)
      this.#processes.set(spec.name, new SupervisedProcess(spec, this.#around))
    }
    if (after !== undefined) await after
    for (const stage of stagesOf(specs)) {
      if (this.#closed || this.#stopping !== undefined || signal?.aborted === true) {
        throw new MeridianError('INTERRUPTED', 'stopped before everything was started')
      }
      const processes = stage.map((spec) => this.#process(spec.name))
      if (stage[0]?.stopsLast === true) this.#stages.unshift(processes)
      else this.#stages.push(processes)
      await this.#startStage(processes, stage[0]?.stageEnough ?? stage.length, signal)
    }
  }

  list(): ProcessStatus[] {
    return [...this.#processes.values()].map((each) => each.status)
  }

  /** SIGKILL resolves when the process is gone, and it stays dead until `restart`; other signals resolve when sent. */
  kill(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    return this.#process(name).kill(signal)
  }

  /** SIGSTOP: connections stay open, but the process does not answer. */
  pause(name: string): void {
    this.#process(name).pause()
  }

  /** SIGCONT. */
  resume(name: string): void {
    this.#process(name).resume()
  }

  /** @param signal instead of the stop signal of its spec */
  stop(name: string, signal?: NodeJS.Signals): Promise<void> {
    return this.#process(name).stop(signal)
  }

  /** Stops the process if it runs, starts it and waits until it is ready. Throws as `start` does. */
  restart(name: string, signal?: AbortSignal): Promise<void> {
    return this.#process(name).restart(signal)
  }

  /**
   * Aborts running starts, then stops stage by stage in reverse order. Idempotent; a second call waits for the first.
   */
  stopAll(): Promise<void> {
    this.#stopping ??= (async () => {
      for (const stage of this.#stages.toReversed()) await Promise.all(stage.map((each) => each.stop()))
      this.#stopping = undefined
    })()
    return this.#stopping
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed = true
    await this.stopAll()
    clearInterval(this.#logs)
    this.#around.reaper?.[Symbol.dispose]()
  }

  /** Resolves when all are ready, or when enough are and the others have failed once or take much longer. */
  async #startStage(stage: readonly SupervisedProcess[], enough: number, signal?: AbortSignal): Promise<void> {
    let ready = 0
    const { promise: enoughReady, resolve } = Promise.withResolvers<void>()
    const starts = stage.map(async (each) => {
      await (enough < stage.length ? each.startOrRetry(signal) : each.start(signal))
      ready += 1
      if (ready === enough) resolve()
    })
    const all = Promise.allSettled(starts)
    await Promise.race([all, enoughReady])
    if (ready < enough) {
      const failed = (await all).find((start) => start.status === 'rejected')
      if (failed !== undefined) throw failed.reason
    }
    const late = new AbortController()
    await Promise.race([all, this.#around.clock.sleep(STRAGGLER_MS, late.signal).catch(() => {})])
    late.abort()
  }

  #process(name: string): SupervisedProcess {
    const found = this.#processes.get(name)
    if (found === undefined) throw new MeridianError('INVALID_ARGUMENT', `no process named ${JSON.stringify(name)}`)
    return found
  }
}

function stagesOf(specs: readonly ProcessSpec[]): ProcessSpec[][] {
  const stages: ProcessSpec[][] = []
  for (const spec of specs) {
    const before = stages.at(-1)
    if (spec.stage !== undefined && before?.[0]?.stage === spec.stage) before.push(spec)
    else stages.push([spec])
  }
  return stages
}
