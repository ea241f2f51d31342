import { spawn } from 'node:child_process'
import { delimiter, dirname, join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'

/** How long a program and its children may take to end after a request, ms. Then they are killed. */
const KILL_GRACE_MS = 10_000
const GROUP_POLL_MS = 50

export interface ProgramOptions {
  /** Working folder, absolute. */
  readonly cwd: string
  readonly signal: AbortSignal
  /** Added to ours. */
  readonly env?: Readonly<Record<string, string>>
  /** Gives the program our input too, for the keys of `vitest watch`. */
  readonly interactive?: boolean
}

/**
 * Runs one program with our outputs. Resolves with its exit code, with 127 if it could not be started, and with 128 if
 * a signal ended it. Its PATH begins with the folder of this Node, then node_modules/.bin.
 *
 * The program gets its own process group, so that an abort also ends its children: test workers and the servers that
 * they started. The promise then resolves when the whole group has ended or was killed. If this process is killed by
 * SIGKILL, the group continues to run.
 */
export async function runProgram(command: string, args: readonly string[], options: ProgramOptions): Promise<number> {
  const { promise: ended, resolve } = Promise.withResolvers<number>()
  const binaries = join(import.meta.dirname, '..', '..', 'node_modules', '.bin')
  const path = [dirname(process.execPath), binaries, process.env['PATH'] ?? ''].join(delimiter)
  const child = spawn(command, args, {
    cwd: options.cwd,
    stdio: [options.interactive === true ? 'inherit' : 'ignore', 'inherit', 'inherit'],
    // Some of the tools treat a CI system as a terminal, but a log file is not one.
    env: { ...process.env, ...options.env, PATH: path, ...(process.stdout.isTTY ? {} : { NO_COLOR: '1' }) },
    detached: true,
  })
  child.once('error', (error) => {
    process.stderr.write(`${command} could not be started: ${error.message}\n`)
    resolve(127)
  })
  child.once('exit', (code) => resolve(code ?? 128))
  const group = child.pid
  if (group === undefined) return await ended

  const { promise: aborted, resolve: abort } = Promise.withResolvers<void>()
  const onAbort = (): void => abort()
  options.signal.addEventListener('abort', onAbort, { once: true })
  if (options.signal.aborted) abort()
  await Promise.race([ended, aborted])
  options.signal.removeEventListener('abort', onAbort)
  if (options.signal.aborted) await endGroup(group)
  return await ended
}

async function endGroup(group: number): Promise<void> {
  signalGroup(group, 'SIGTERM')
  const deadlineMs = performance.now() + KILL_GRACE_MS
  while (signalGroup(group, 0)) {
    if (performance.now() > deadlineMs) {
      signalGroup(group, 'SIGKILL')
      return
    }
    await delay(GROUP_POLL_MS)
  }
}

/** False if the group has already ended. Signal 0 only checks this. */
function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    process.kill(-group, signal)
    return true
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ESRCH') return false
    throw error
  }
}
