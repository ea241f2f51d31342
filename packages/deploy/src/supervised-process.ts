import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { closeSync } from 'node:fs'
import { resolve as resolvePath } from 'node:path'
import { backoffMs } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { MeridianError, messageOf } from '@meridian/topology'
import { logTail, openLog } from './log-file.ts'
import { NAME_VARIABLE, watchExit } from './orphans.ts'
import type { Orphans } from './orphans.ts'
import { isAlive } from './process-identity.ts'
import type { ProcessIdentity } from './process-identity.ts'
import { READY_TIMEOUT_MS, STOP_TIMEOUT_MS } from './process-spec.ts'
import type { ProcessSpec, ProcessState, ProcessStatus, SupervisorEvent } from './process-spec.ts'
import type { Reaper } from './reaper.ts'
import { SPARE_VARIABLE, SpareKeeper } from './spare.ts'
import { StartPatience } from './start-patience.ts'

export interface ProcessSurroundings {
  readonly clock: Clock
  /** Uniform in [0, 1). */
  readonly random: () => number
  readonly reaper: Reaper | undefined
  readonly orphans: Orphans | undefined
  readonly onEvent: (event: SupervisorEvent) => void
}

/** Restarts never stop: a full disk, a port in use or an unavailable store may be temporary. */
const RESTART_BACKOFF = { delayMsMin: 250, delayMsMax: 30_000 }
/** After a run of this length the next crash counts as the first, ms. */
const STABLE_MS = 30_000
const PROBE_EVERY_MS = 30

/** The last request for the process. It decides what an exit means. */
type Intent = 'run' | 'stop' | 'kill'

/** A process that this supervisor has started or adopted. */
type Run = Pick<ChildProcess, 'pid'>

/** One child process over all its runs. Starts and stops run one after the other; signals are sent at once. */
export class SupervisedProcess {
  readonly spec: ProcessSpec
  readonly #around: ProcessSurroundings
  readonly #spare = new SpareKeeper(() => this.#spawn(true))
  #child: Run | undefined
  /** The run that was told to stop. */
  #told: Run | undefined
  /** The present or last run, if it began as a spare. */
  #promoted: ChildProcess | undefined
  #exited: Promise<void> = Promise.resolve()
  #intent: Intent = 'stop'
  #phase: Exclude<ProcessState, 'paused'> = 'stopped'
  #paused = false
  #lastExit: string | undefined
  /** A restart would end in the same way as the last run. */
  #isFinal = false
  #runs = 0
  #startedMs = 0
  /** Whether a caller waits until this run is ready, and therefore learns of its exit. */
  #awaited = false
  #attempts = 0
  #revival: { readonly controller: AbortController; readonly done: Promise<void> } | undefined
  #last: Promise<unknown> = Promise.resolve()

  constructor(spec: ProcessSpec, around: ProcessSurroundings) {
    this.spec = spec
    this.#around = around
  }

  get status(): ProcessStatus {
    return {
      name: this.spec.name,
      state: this.#paused ? 'paused' : this.#phase,
      pid: this.#child?.pid,
      restarts: Math.max(0, this.#runs - 1),
      lastExit: this.#lastExit,
      logFile: this.spec.logFile,
    }
  }

  /**
   * Starts the process and waits until it is ready. After a failure the caller must stop it.
   *
   * @throws MeridianError TOOL_MISSING when the command cannot be run, UNAVAILABLE (with the last lines of the log)
   * when it exits or does not become ready in time, INTERRUPTED when it is stopped or `signal` aborts.
   */
  start(signal?: AbortSignal): Promise<void> {
    return this.#inOrder(async () => {
      if (this.#child !== undefined) return
      this.#intent = 'run'
      const orphan = this.#around.orphans?.get(this.spec.name)
      if (orphan !== undefined && isAlive(orphan)) this.#adopt(orphan)
      else await this.#run(signal)
    })
  }

  /** As `start`, but after a failure the process is restarted as after a crash. For stages in which some are enough. */
  async startOrRetry(signal?: AbortSignal): Promise<void> {
    try {
      await this.start(signal)
    } catch (error) {
      if (this.#intent === 'run' && signal?.aborted !== true) {
        // A hanging process is killed, and its exit triggers the restart.
        if (!this.#send('SIGKILL')) this.#restart()
      }
      throw error
    }
  }

  /**
   * Sends the stop signal, then SIGKILL after the time in the spec; resolves when the process is gone. Idempotent;
   * aborts a start.
   */
  async stop(signal?: NodeJS.Signals): Promise<void> {
    // Set at once and not in the queue, so that a running start sees it.
    this.#intent = 'stop'
    await this.#endRevival()
    this.#terminate(signal)
    await this.#inOrder(async () => {
      this.#intent = 'stop'
      await this.#endRevival()
      this.#terminate(signal)
      this.#spare.discard()
      const force = setTimeout(() => this.#send('SIGKILL'), this.spec.stopTimeoutMs ?? STOP_TIMEOUT_MS)
      await this.#exited
      clearTimeout(force)
      this.#phase = 'stopped'
    })
  }

  async restart(signal?: AbortSignal): Promise<void> {
    await this.stop()
    this.#attempts = 0
    await this.start(signal)
  }

  /**
   * SIGKILL resolves when the process is gone; it stays dead until `restart`. Other signals resolve when sent; if the
   * process exits because of one, that counts as an unexpected exit.
   */
  async kill(signal: NodeJS.Signals): Promise<void> {
    if (signal !== 'SIGKILL') {
      this.#send(signal)
      return
    }
    this.#intent = 'kill'
    this.#send('SIGKILL')
    await this.#endRevival()
    // A restart that was waiting may have started another run meanwhile.
    this.#send('SIGKILL')
    this.#spare.discard()
    await this.#exited
    this.#phase = 'dead'
  }

  pause(): void {
    this.#paused = this.#send('SIGSTOP')
  }

  resume(): void {
    this.#send('SIGCONT')
    this.#paused = false
  }

  async #run(signal?: AbortSignal): Promise<void> {
    const begunMs = this.#around.clock.nowMs()
    this.#awaited = true
    try {
      this.#promoted = this.#spare.promote()
      this.#watch(this.#promoted ?? this.#spawn(false))
      await this.#untilReady(signal)
    } finally {
      this.#awaited = false
    }
    this.#becomeReady()
    this.#around.onEvent({ kind: 'ready', name: this.spec.name, afterMs: this.#around.clock.nowMs() - begunMs })
  }

  #becomeReady(): void {
    this.#phase = 'ready'
    if (this.spec.hasSpare === true) this.#spare.keep()
  }

  /** An orphan is not probed, because a failed start would stop the healthy processes too. */
  #adopt(orphan: ProcessIdentity): void {
    this.#beginRun(orphan)
    this.#exited = new Promise((resolve) => {
      watchExit(orphan, () => {
        this.#onExit(orphan, 'unknown status')
        resolve()
      })
    })
    this.#becomeReady()
  }

  #spawn(isSpare: boolean): ChildProcess {
    const { spec } = this
    // `spawn` would look for a relative path in `cwd`.
    const command = spec.command.includes('/') ? resolvePath(spec.command) : spec.command
    const log = this.#openLog()
    try {
      // In its own process group, so that Ctrl-C reaches only the supervisor, which stops the children in order.
      return spawn(command, [...spec.args], {
        cwd: spec.cwd,
        env: {
          ...spec.env,
          ...(this.#around.orphans && { [NAME_VARIABLE]: spec.name }),
          ...(isSpare && { [SPARE_VARIABLE]: '1' }),
        },
        ...spec.account,
        stdio: [isSpare ? 'pipe' : 'ignore', log, log],
        detached: true,
      })
    } finally {
      if (log !== 'ignore') closeSync(log)
    }
  }

  #beginRun(run: Run): void {
    this.#child = run
    this.#paused = false
    this.#phase = 'starting'
    this.#runs += 1
    this.#startedMs = this.#around.clock.nowMs()
    this.#lastExit = undefined
  }

  #watch(child: ChildProcess): void {
    const { spec } = this
    this.#beginRun(child)
    this.#exited = new Promise((resolve) => {
      child.once('exit', (code, signalName) => {
        this.#onExit(child, signalName ?? `code ${code}`, code)
        resolve()
      })
      child.once('error', (error) => {
        // `error` is also emitted when a signal cannot be sent. Without a pid, the process was not started.
        if (child.pid !== undefined) return
        this.#onExit(child, `not started: ${'code' in error ? String(error.code) : error.message}`)
        resolve()
      })
    })
    if (child.pid !== undefined) {
      this.#around.reaper?.started(child.pid, spec.name)
      this.#around.onEvent({ kind: 'started', name: spec.name, pid: child.pid })
    }
  }

  /** A process serves without its log. The next run tries to open it again. */
  #openLog(): number | 'ignore' {
    const { name, logFile } = this.spec
    try {
      return openLog(logFile)
    } catch (error) {
      process.emitWarning(`${name} runs without a log until its next start: ${messageOf(error)}`)
      return 'ignore'
    }
  }

  #onExit(child: Run, exit: string, code: number | null = null): void {
    const { name, logFile } = this.spec
    if (child.pid !== undefined) this.#around.reaper?.exited(child.pid)
    const wasReady = this.#phase === 'ready'
    this.#child = undefined
    this.#paused = false
    this.#lastExit = exit
    // A spare may be of an older release than the files, so its refusal to start says nothing about a new process.
    const isFailedSpare = child === this.#promoted && !wasReady
    this.#isFinal = !isFailedSpare && code !== null && this.spec.finalExits?.includes(code) === true
    if (this.#isFinal) this.#spare.discard()
    if (this.#intent === 'stop') {
      this.#phase = 'stopped'
      this.#around.onEvent({ kind: 'stopped', name, exit })
      return
    }
    this.#phase = 'dead'
    // Code 0 after it was ready: another program asked it to stop. A manual restart is not a crash.
    if (wasReady && exit === 'code 0') this.#attempts = 0
    if (this.#around.clock.nowMs() - this.#startedMs >= STABLE_MS) this.#attempts = 0
    // The log says nothing about a kill that was ordered.
    const tail = this.#intent === 'kill' ? '' : logTail(logFile)
    this.#around.onEvent({ kind: 'exited', name, exit, logTail: tail, again: this.#attempts > 0 })
    if (this.#intent !== 'kill' && !this.#awaited) this.#restart()
  }

  #restart(): void {
    if (this.spec.onExit === 'leave-dead' || this.#isFinal) return
    const controller = new AbortController()
    this.#revival = { controller, done: this.#revive(controller.signal) }
  }

  /** Restarts it with growing pauses until it is ready once. Never rejects. */
  async #revive(signal: AbortSignal): Promise<void> {
    const { clock, random, onEvent } = this.#around
    const { name } = this.spec
    while (!this.#isFinal) {
      // The delay before each spare already slows a process that keeps crashing.
      const inMs = this.#spare.hasSpare ? 0 : backoffMs(RESTART_BACKOFF, this.#attempts, random)
      this.#attempts += 1
      this.#phase = 'waiting'
      onEvent({ kind: 'restarting', name, inMs, attempt: this.#attempts })
      try {
        await clock.sleep(inMs, signal)
        await this.#run(signal)
        return
      } catch {
        // Either the caller asked to stop, or another attempt failed and `exited` has reported it. A hanging process is
        // killed first.
        if (signal.aborted) return
        // Its exit belongs to this attempt. Otherwise it would begin a second series of restarts beside this one.
        this.#awaited = true
        this.#send('SIGKILL')
        await this.#exited
        this.#awaited = false
      }
    }
  }

  async #endRevival(): Promise<void> {
    const revival = this.#revival
    if (revival === undefined) return
    revival.controller.abort(new MeridianError('INTERRUPTED', `the restart of ${this.spec.name} was cancelled`))
    await revival.done
    this.#revival = undefined
  }

  async #untilReady(signal?: AbortSignal): Promise<void> {
    const { clock } = this.#around
    const { name, logFile, command, readyTimeoutMs = READY_TIMEOUT_MS } = this.spec
    const refuse = (code: 'UNAVAILABLE' | 'TOOL_MISSING', what: string): never => {
      const tail = logTail(logFile)
      const end = tail === '' ? '' : `; last lines of ${logFile}:\n${tail.replace(/^/gm, '  ')}`
      throw new MeridianError(code, `${name} ${what}${end}`, { details: { process: name, log: logFile } })
    }
    for (const patience = new StartPatience(readyTimeoutMs, clock); ;) {
      if (this.#intent !== 'run' || signal?.aborted === true) {
        throw new MeridianError('INTERRUPTED', `${name} was stopped before it was ready`)
      }
      if (this.#child === undefined) {
        const exit = this.#lastExit ?? 'nothing'
        if (exit.startsWith('not started')) refuse('TOOL_MISSING', `cannot be run: ${command}: ${exit}`)
        refuse('UNAVAILABLE', `exited with ${exit} before it was ready`)
      }
      if (await this.#isReady()) return
      if (patience.isOver([{ pid: this.#child?.pid, logFile }]))
        refuse('UNAVAILABLE', `was not ready after ${readyTimeoutMs} ms without progress, and is stopped`)
      await clock.sleep(PROBE_EVERY_MS)
    }
  }

  async #isReady(): Promise<boolean> {
    try {
      // Another process may answer on the port after this one has exited.
      return (await this.spec.ready()) && this.#child !== undefined
    } catch {
      // A probe that fails means "not yet"; the timeout reports the failure in the end.
      return false
    }
  }

  /** Tells each run once: our programs end at once, without closing anything, when they are told twice. */
  #terminate(signal: NodeJS.Signals = this.spec.stopSignal ?? 'SIGTERM'): void {
    if (this.#child === this.#told) return
    this.#told = this.#child
    this.#send(signal)
    // A stopped process receives the signal only when it continues.
    if (this.#paused) this.resume()
  }

  /** Returns whether there was a process to send it to. */
  #send(signal: NodeJS.Signals): boolean {
    const pid = this.#child?.pid
    if (pid === undefined) return false
    const whole = signal === 'SIGKILL' || signal === 'SIGSTOP' || signal === 'SIGCONT'
    try {
      process.kill(whole ? -pid : pid, signal)
      return true
    } catch {
      // The process has exited, but the event has not arrived yet.
      return false
    }
  }

  #inOrder(work: () => Promise<void>): Promise<void> {
    const mine = this.#last.then(work)
    this.#last = mine.catch(() => {})
    return mine
  }
}
