import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { freeBasePort, waitFor } from '@meridian/testkit'
import { MAIN } from './program.ts'

export interface RunningLab extends AsyncDisposable {
  readonly child: ChildProcess
  /** What it has printed. */
  said: string
}

export async function upPostgres(data: string, more: readonly string[] = []): Promise<RunningLab> {
  return up(data, ['--postgres', '--base-port', String(await freeBasePort()), ...more])
}

/** `meridian up`, in a process of its own. Resolves at the last line of its summary. */
export async function up(
  data: string,
  flags: readonly string[],
  { env = process.env, timeoutMs = 300_000 } = {},
): Promise<RunningLab> {
  const child = spawn(process.execPath, [MAIN, '--data', data, 'up', ...flags], { env })
  const ended = once(child, 'exit')
  const lab = { child, said: '', [Symbol.asyncDispose]: async (): Promise<void> => void (child.kill(), await ended) }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (lab.said += chunk))
  await waitFor('the lab', () => lab.said.includes('Press Ctrl-C'), {
    timeoutMs,
    giveUp: () => (child.exitCode === null ? undefined : `ended with ${child.exitCode}`),
    diagnose: () => lab.said,
  }).catch(async (error: unknown) => {
    await lab[Symbol.asyncDispose]()
    throw error
  })
  return lab
}
