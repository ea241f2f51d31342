import { spawn } from 'node:child_process'
import type { ChildProcessByStdio } from 'node:child_process'
import type { Readable } from 'node:stream'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { formatMs, MeridianError, messageOf } from '@meridian/topology'

const LINE_CHARS_MAX = 65_536
/** Of one program. The history is kept in memory. */
const LINES_MAX = 500_000
const SILENCE_MS_MAX = 60_000
const STOP_MS_MAX = 5000
const STDERR_CHARS_KEPT = 1000
/** Its input ends when this process does, however that happens. It then kills a process group. */
const GUARD = 'read -r _; kill -s KILL -- "-$1"'

export interface ProgramOptions {
  /** For messages. */
  readonly name: string
  readonly command: readonly string[]
  /** Added to the environment of this process. */
  readonly env: Readonly<Record<string, string>>
  /** If it throws, the program is broken. */
  readonly onLine: (line: string) => void
  readonly clock: Clock
}

/** A program of the user's that prints lines until it is stopped. Neither it nor its children outlive this process. */
export class UserProgram implements AsyncDisposable {
  /** Rejects if it ends by itself, is silent for a minute, or prints a wrong line. */
  readonly broken: Promise<never>
  /** Resolves with its first line, or rejects as `broken`. */
  readonly ready: Promise<void>
  readonly #options: ProgramOptions
  readonly #child: ChildProcessByStdio<null, Readable, Readable>
  readonly #broken = Promise.withResolvers<never>()
  readonly #first = Promise.withResolvers<void>()
  readonly #closed = Promise.withResolvers<void>()
  readonly #stopping = new AbortController()
  /** Kills the program and its children. */
  readonly #kill: () => Promise<void>
  #failure: MeridianError | undefined
  #lines = 0
  #heardMs: number
  #rest = ''
  #stderr = ''

  constructor(options: ProgramOptions) {
    const [program = '', ...args] = options.command
    this.#options = options
    this.#heardMs = options.clock.nowMs()
    this.broken = this.#broken.promise
    this.ready = Promise.race([this.#first.promise, this.broken])
    this.ready.catch(() => {})
    // In a group of its own, so that Ctrl-C reaches only the runner.
    const child = spawn(program, args, {
      detached: true,
      env: { ...process.env, ...options.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#child = child
    this.#kill = child.pid === undefined ? () => Promise.resolve() : guarded(child.pid)
    child.stdout.setEncoding('utf8').on('data', (text: string) => this.#read(text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-STDERR_CHARS_KEPT)
    })
    child.on('error', (error) => this.#fail(`could not be started: ${messageOf(error)}`))
    // Its children may hold its output open.
    child.on('exit', () => void this.#kill())
    child.on('close', (code, signal) => {
      const how = signal === null ? `exit code ${code}` : signal
      if (!this.#stopping.signal.aborted) this.#fail(`has ended with ${how}; it must run until it gets SIGTERM`)
      this.#closed.resolve()
    })
    void this.#watch()
  }

  /** SIGTERM, and SIGKILL after five seconds. @throws as `broken` */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('stopped'))
    this.#child.kill('SIGTERM')
    await withTimeLimit(this.#options.clock, STOP_MS_MAX, (late) => {
      late.addEventListener('abort', () => this.#closed.resolve())
      return this.#closed.promise
    })
    await this[Symbol.asyncDispose]()
    if (this.#failure !== undefined) throw this.#failure
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort(new Error('stopped'))
    this.#child.stdout.destroy()
    this.#child.stderr.destroy()
    await this.#kill()
  }

  #read(text: string): void {
    const lines = (this.#rest + text).split('\n')
    this.#rest = lines.pop() ?? ''
    if (this.#rest.length > LINE_CHARS_MAX) lines.push(this.#rest)
    for (const line of lines) {
      if (this.#failure !== undefined) return
      this.#lines += 1
      try {
        if (line.length > LINE_CHARS_MAX) throw new Error(`it has more than ${LINE_CHARS_MAX} characters`)
        if (this.#lines > LINES_MAX) throw new Error(`at most ${LINES_MAX} lines are allowed; keep to the rate`)
        this.#options.onLine(line)
      } catch (error) {
        return this.#fail(`printed a wrong line ${this.#lines}: ${messageOf(error)}`)
      }
      this.#heardMs = this.#options.clock.nowMs()
      this.#first.resolve()
    }
  }

  async #watch(): Promise<void> {
    const { clock } = this.#options
    const { signal } = this.#stopping
    const leftMs = (): number => this.#heardMs + SILENCE_MS_MAX - clock.nowMs()
    // Stopped during the sleep: the condition ends the loop.
    while (leftMs() > 0 && !signal.aborted) await clock.sleep(leftMs(), signal).catch(() => {})
    if (!signal.aborted)
      this.#fail(
        `has printed no line for ${formatMs(SILENCE_MS_MAX)}; give its requests a shorter timeout, and flush each line`,
      )
  }

  #fail(what: string): void {
    const said = this.#stderr.trim() === '' ? '' : `. Its stderr ends with: ${this.#stderr.trim()}`
    this.#failure ??= new MeridianError('INVALID_ARGUMENT', `${this.#options.name} ${what}${said}`)
    this.#broken.reject(this.#failure)
    void this[Symbol.asyncDispose]()
  }
}

/** Has the process group killed when this process ends. @returns kills it now; idempotent */
export function guarded(group: number): () => Promise<void> {
  const guard = spawn('/bin/sh', ['-c', GUARD, 'guard', String(group)], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  const ended = new Promise<void>((resolve) => guard.on('close', () => resolve()).on('error', () => resolve()))
  return () => {
    guard.stdin.destroy()
    return ended
  }
}
