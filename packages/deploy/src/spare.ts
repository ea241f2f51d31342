// Keeps a slow start of Node from causing a takeover. For example, a region's only server crashes on a busy machine. Its
// lease ends within 9 s, and a new process needs 12 s to load. So the supervisor keeps a spare: a second process that has
// loaded the same program, and waits for a line on its standard input. Until then it has no port, connection or lease, so
// the cluster sees nothing but a quick restart.
import type { ChildProcess } from 'node:child_process'
import { statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { identityOf, signalProcess } from './process-identity.ts'
import { processNamedIn } from './world-lock.ts'
import { replaceFile } from './write-file.ts'

export const SPARE_VARIABLE = 'MERIDIAN_SPARE'

/** The first delay leaves the CPU to the process that has just started. It doubles while spares keep ending. */
const DELAY_MS = { min: 3_000, max: 60_000 }

/** A loaded spare names itself in this file, in the data folder of its process. */
const spareFile = (dataDir: string): string => join(dataDir, 'spare')

/** The supervisor's side: keeps one spare for a process. */
export class SpareKeeper {
  readonly #spawn: () => ChildProcess
  #child: ChildProcess | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(spawn: () => ChildProcess) {
    this.#spawn = spawn
  }

  get hasSpare(): boolean {
    return this.#child?.pid !== undefined
  }

  /** Starts a spare soon, and another whenever that one ends. */
  keep(delayMs: number = DELAY_MS.min): void {
    if (this.#child !== undefined) return
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#start(Math.min(2 * delayMs, DELAY_MS.max)), delayMs).unref()
  }

  /** Tells the spare to do the work, and returns it. No further spare starts until `keep`. */
  promote(): ChildProcess | undefined {
    const child = this.#release()
    child?.stdin?.end('start\n')
    return child
  }

  /** Ends the spare. No further spare starts until `keep`. */
  discard(): void {
    this.#release()?.kill('SIGKILL')
  }

  #release(): ChildProcess | undefined {
    const child = this.#child
    clearTimeout(this.#timer)
    this.#child = undefined
    return child
  }

  #start(nextDelayMs: number): void {
    try {
      const child = this.#spawn()
      this.#child = child
      const onEnd = (): void => {
        if (this.#child !== child) return
        this.#child = undefined
        this.keep(nextDelayMs)
      }
      child.once('exit', onEnd).on('error', onEnd)
      child.stdin?.on('error', () => {
        // The spare has died, and its exit is handled.
      })
    } catch {
      // A lack of memory must not end the supervisor. `meridian status` shows that the spare is missing.
      this.keep(nextDelayMs)
    }
  }
}

/** Whether this process was started as a spare, and has not been promoted. */
export const isSpare = (): boolean => process.env[SPARE_VARIABLE] !== undefined

/** The spare's side. Returns false if it is not needed any more, because its supervisor has ended or `signal` has aborted. */
export async function waitForPromotion(id: string, dataDir: string, signal: AbortSignal): Promise<boolean> {
  const commandLine = [process.argv0, ...process.execArgv, ...process.argv.slice(1)].join(' ')
  process.title = `meridian spare of ${id}`
  // The spare also works without its file, as on a full disk.
  await replaceFile(spareFile(dataDir), JSON.stringify(identityOf(process.pid))).catch(() => {})
  const isPromoted = await new Promise<boolean>((resolve) => {
    createInterface({ input: process.stdin, signal })
      .once('line', () => resolve(true))
      .once('close', () => resolve(false))
  })
  process.stdin.destroy()
  if (!isPromoted) return false
  Reflect.deleteProperty(process.env, SPARE_VARIABLE)
  process.title = commandLine
  await rm(spareFile(dataDir), { force: true }).catch(() => {})
  return true
}

/** The process id of the loaded spare of the process that has this data folder. */
export const loadedSpare = (dataDir: string): Promise<number | undefined> =>
  processNamedIn(spareFile(dataDir)).catch(() => undefined)

/** Returns a text that changes when another release of this program, or of Node, is installed in its place. */
export function installedProgram(): string {
  const files = [process.execPath, process.argv[1] ?? ''].map((file) => statSync(file, { throwIfNoEntry: false }))
  return files.map((file) => `${file?.ino} ${file?.ctimeMs}`).join()
}

/**
 * Ends the spare before a planned stop, because a restart is meant to load the program that is installed now. Otherwise the
 * supervisor puts the spare in the place of the stopped process, as after a crash.
 */
export async function dismissSpare(dataDir: string): Promise<void> {
  const pid = await loadedSpare(dataDir)
  if (pid !== undefined && pid !== process.pid) signalProcess(pid, 'SIGKILL')
}
