import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { waitFor } from '../../packages/testkit/src/index.ts'
import { persistently } from './persistently.ts'
import type { Run } from './sample-data.ts'

/** Runs commands of the checkout `home` against the lab in `data`. */
export const launcherOf = (home: string, data: string): Run =>
  persistently(
    (...args) =>
      new Promise((resolve) => {
        const child = execFile(
          join(home, 'meridian'),
          ['--data', data, ...args],
          { maxBuffer: Infinity },
          (_, out, err) => resolve({ code: child.exitCode, out, err }),
        )
      }),
  )

/** Runs `meridian up` of the checkout `home` with these flags, until `work` has ended. */
export async function whileUp<T>(
  home: string,
  data: string,
  flags: readonly string[],
  work: (run: Run) => Promise<T>,
): Promise<T> {
  const up = spawn(join(home, 'meridian'), ['--data', data, 'up', ...flags])
  const ended = once(up, 'close')
  let said = ''
  for (const stream of [up.stdout, up.stderr]) stream.on('data', (chunk) => (said += chunk))
  try {
    await waitFor('the cluster', () => said.includes('regions are running'), {
      timeoutMs: 300_000,
      giveUp: () => (up.exitCode === null ? undefined : `ended with ${up.exitCode}`),
      diagnose: () => said,
    })
    return await work(launcherOf(home, data))
  } finally {
    up.kill()
    await ended
  }
}
