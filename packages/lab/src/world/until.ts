import { setTimeout as delay } from 'node:timers/promises'

import { StartPatience } from '@meridian/deploy'
import type { ProcessStatus } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { formatMs, isMeridianError, MeridianError } from '@meridian/topology'

import { interruptible } from './links-check.ts'

const POLL_MS = 100

/**
 * Calls a probe repeatedly until it returns a value. An exception means that there is none yet.
 *
 * @param what describes the missing value, for the error message
 * @param processes the wait goes on while they make progress, or the probe fails in a new way
 * @throws MeridianError UNAVAILABLE when nothing has advanced for `stillMsMax`, with the last error of the probe;
 * INTERRUPTED and CONFIG_INVALID of the probe
 */
export async function until<T>(
  what: string,
  stillMsMax: number,
  processes: () => readonly ProcessStatus[],
  signal: AbortSignal,
  probe: () => Promise<T | undefined>,
): Promise<T> {
  const patience = new StartPatience(stillMsMax, systemClock)
  let last: unknown
  const facts = (): string[] => [
    ...processes().map(({ name, state }) => `${name} ${state}`),
    ...(last instanceof Error ? [last.message.replaceAll(/\b\d+\b/g, '')] : []),
  ]
  while (!patience.isOver(processes(), facts())) {
    try {
      const answer = await interruptible(probe(), signal)
      if (answer !== undefined) return answer
    } catch (error) {
      if (isMeridianError(error, 'INTERRUPTED') || isMeridianError(error, 'CONFIG_INVALID')) throw error
      last = error
    }
    await delay(POLL_MS)
  }
  const why = last instanceof Error ? `: ${last.message}` : ''
  throw new MeridianError('UNAVAILABLE', `${what}, and nothing has advanced for ${formatMs(stillMsMax)}${why}`, {
    cause: last,
  })
}
