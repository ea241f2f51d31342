import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { waitFor } from '../../packages/testkit/src/index.ts'
import { persistently } from './persistently.ts'
import type { Run } from './sample-data.ts'

/** Runs `meridian up` of the checkout `home` with these flags, until `work` has ended. */
export async function whileUp<T>(
  home: string,
  data: string,
  flags: readonly string[],
  work: (run: Run) => Promise<T>,
): Promise<T> {
  const launcher = join(home, 'meridian')
  const up = spawn(launcher, ['--data', data, 'up', ...flags])
  const ended = once(up, 'close')
  let said = ''
  for (const stream of [up.stdout, up.stderr]) stream.on('data', (chunk) => (said += chunk))
  try {
    await waitFor('the cluster', () => said.includes('regions are running'), {
      timeoutMs: 300_000,
      giveUp: () => (up.exitCode === null ? undefined : `ended with ${up.exitCode}`),
      diagnose: () => said,
    })
    return await work(
      persistently(
        (...args) =>
          new Promise((resolve) => {
            const child = execFile(launcher, ['--data', data, ...args], { maxBuffer: Infinity }, (_, out, err) =>
              resolve({ code: child.exitCode, out, err }),
            )
          }),
      ),
    )
  } finally {
    up.kill()
    await ended
  }
}
