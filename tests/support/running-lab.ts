import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { freeBasePort, waitFor } from '@meridian/testkit'
import { MAIN } from './program.ts'

export interface RunningLab extends AsyncDisposable {
  /** What it has printed. */
  said: string
}

/** `meridian up --postgres`, in a process of its own. */
export async function upPostgres(data: string, more: readonly string[] = []): Promise<RunningLab> {
  const args = ['--data', data, 'up', '--postgres', '--base-port', String(await freeBasePort()), ...more]
  const child = spawn(process.execPath, [MAIN, ...args])
  const ended = once(child, 'exit')
  const lab = { said: '', [Symbol.asyncDispose]: async (): Promise<void> => void (child.kill(), await ended) }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (lab.said += chunk))
  await waitFor('the lab', () => lab.said.includes('Press Ctrl-C'), {
    timeoutMs: 300_000,
    giveUp: () => (child.exitCode === null ? undefined : `ended with ${child.exitCode}`),
    diagnose: () => lab.said,
  }).catch(async (error: unknown) => {
    await lab[Symbol.asyncDispose]()
    throw error
  })
  return lab
}
