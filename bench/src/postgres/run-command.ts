import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { MeridianError } from '@meridian/topology'
import type { OutageOptions } from '../outage/outage-world.ts'
import { residentBytes } from '../process-use.ts'

const LOOK_EVERY_MS = 100

export interface Cost {
  readonly seconds: number
  /** The largest resident size of one process. */
  readonly megabytes: number
}

/** How long `work` takes, and how much memory these processes have meanwhile. */
export async function costOf(pids: readonly (number | undefined)[], work: () => Promise<unknown>): Promise<Cost> {
  let bytes = 0
  const look = async (pid: number | undefined): Promise<void> => {
    // A process that has ended has no size.
    const now = await residentBytes(pid).catch(() => 0)
    if (now > bytes) bytes = now
  }
  using _timer = setInterval(() => pids.forEach((pid) => void look(pid)), LOOK_EVERY_MS)
  const begunMs = performance.now()
  await work()
  return { seconds: (performance.now() - begunMs) / 1000, megabytes: bytes / 1e6 }
}

/** Runs `meridian` for the cluster in the folder `data`. @throws MeridianError UNAVAILABLE at another exit code */
export async function runCommand(
  { binaries, signal }: Pick<OutageOptions, 'binaries' | 'signal'>,
  data: string,
  args: readonly string[],
  codes: readonly number[] = [0],
): Promise<Cost & { readonly out: string }> {
  const child = spawn(process.execPath, [binaries.main, '--data', data, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    signal,
  })
  const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  const cost = await costOf([child.pid], () => ended).finally(() => signal.throwIfAborted())
  const [out, errors] = await ended
  if (codes.includes(child.exitCode ?? -1)) return { ...cost, out }
  throw new MeridianError('UNAVAILABLE', `meridian ${args.join(' ')} failed:\n${out}${errors}`)
}
