import type { Clock } from '@meridian/loop'
import { isMeridianError } from '@meridian/topology'

export interface Repeats {
  readonly triesMax: number
  readonly pauseMs: number
}

/**
 * Repeats a commit that was dropped, as etcd does while its leader moves.
 *
 * @throws the error of the last try; at once, any other error than UNAVAILABLE and OUTCOME_UNKNOWN
 */
export async function repeated<T>(
  { triesMax, pauseMs }: Repeats,
  clock: Clock,
  signal: AbortSignal,
  commit: () => Promise<T>,
): Promise<T> {
  for (let tries = 1; ; tries += 1) {
    try {
      return await commit()
    } catch (error) {
      const isDropped = isMeridianError(error, 'UNAVAILABLE') || isMeridianError(error, 'OUTCOME_UNKNOWN')
      if (!isDropped || tries >= triesMax) throw error
    }
    await clock.sleep(pauseMs, signal)
  }
}
