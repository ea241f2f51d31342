import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdir, readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
import { readFileUpTo, unlessAborted } from '@meridian/loop'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import type { StartedFault } from './fault.ts'

const GUARD = fileURLToPath(new URL('./hook-guard.ts', import.meta.url))

/** A fault that a program of the user's makes. */
export interface Hook {
  readonly command: readonly string[]
  readonly undo: readonly string[]
  readonly region: string
  readonly forMs: number
}

/** A file that exists until the undo has succeeded. */
export interface OwedUndo extends Hook {
  readonly cwd: string
  /** The id of the process that guards it. */
  readonly guard?: number
}

const owedFolder = (): string =>
  join(process.env['XDG_STATE_HOME'] || join(homedir(), '.local/state'), 'meridian/drill-undo')

/**
 * Runs the command through a guard: a process of its own, which runs the undo when this one tells it to, or dies, or the
 * time is over.
 *
 * @throws MeridianError UNAVAILABLE if the command fails; its undo has run then
 */
export async function startHook(hook: Hook, signal: AbortSignal): Promise<StartedFault> {
  const file = join(owedFolder(), `${Date.now()}-${randomBytes(4).toString('hex')}.json`)
  try {
    await replaceFile(file, JSON.stringify({ ...hook, cwd: process.cwd() } satisfies OwedUndo), PRIVATE_FILE)
  } catch (cause) {
    const why = `the undo cannot be noted: ${messageOf(cause)}; set XDG_STATE_HOME to a folder that you can write to`
    throw new MeridianError('UNAVAILABLE', why, { cause })
  }
  const guard = startGuard(file, 'run')
  const ran = guard.next(hook.command.join(' '))
  const advice = '; the fault may be in force still. Try: meridian drill cleanup'
  const undone = ran.catch(() => {}).then(() => guard.next(`undo ${hook.undo.join(' ')}`, advice))
  let isEnding = false
  const end = (): Promise<void> => {
    isEnding = true
    guard.release()
    return undone
  }
  const lapsed = new Promise<string>((resolve) => {
    void undone.catch(() => {}).then(() => isEnding || resolve('its guard was stopped'))
  })
  try {
    await unlessAborted(ran, signal)
  } catch (error) {
    await end()
    throw error
  }
  return { hit: [hook.command[0] ?? ''], note: 'A program of the user made it.', end, lapsed }
}

/** An undo of this user that has not succeeded. */
export interface Owed {
  readonly what: string
  /** @throws MeridianError also while its drill still runs */
  run(): Promise<void>
}

/** The latest first. */
export async function owedUndos(): Promise<Owed[]> {
  const names = await readdir(owedFolder()).catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT') return []
    throw error
  })
  const files = names.filter((name) => name.endsWith('.json')).map((name) => join(owedFolder(), name))
  return Promise.all(files.toSorted().toReversed().map(owedIn))
}

async function owedIn(file: string): Promise<Owed> {
  const advice = `. If you have undone it by hand, delete ${file}`
  const refused = (what: string, why: string): Owed => ({
    what,
    run: () => Promise.reject(new MeridianError('UNAVAILABLE', why)),
  })
  try {
    const { undo, guard } = JSON.parse(String(await readFileUpTo(file))) as OwedUndo
    const what = `undo ${undo.join(' ')}`
    // The id alone may be that of another process by now.
    const running = await readFile(`/proc/${guard}/cmdline`, 'utf8').catch(() => '')
    if (running.includes(file)) return refused(what, 'its drill still runs, and undoes it when it ends')
    const run = (): Promise<void> => {
      const again = startGuard(file, 'undo')
      again.release()
      return again.next('it', advice)
    }
    return { what, run }
  } catch (error) {
    return refused('an undo', `its file cannot be read (${messageOf(error)})${advice}`)
  }
}

function startGuard(file: string, task: 'run' | 'undo') {
  // Detached, so that Ctrl-C and the end of the terminal leave it alone.
  const child = spawn(process.execPath, [GUARD, file, task], { detached: true, stdio: ['pipe', 'pipe', 'ignore'] })
  child.stdin.on('error', () => {})
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const failed = once(child, 'error').then(([error]) => ({ value: JSON.stringify(messageOf(error)) }))
  return {
    release: (): void => void child.stdin.end(),
    /** Waits for the outcome of the next program. */
    async next(what: string, advice = ''): Promise<void> {
      const { value } = await Promise.race([lines.next(), failed])
      const failure = typeof value === 'string' ? String(JSON.parse(value)) : 'its guard has ended'
      if (failure !== '') throw new MeridianError('UNAVAILABLE', `${what} failed: ${failure}${advice}`)
    },
  }
}
