import type { HybridClock } from '@meridian/hlc'
import { InterruptibleSleep } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { StampedWriter } from '@meridian/store'
import type { Leadership, Store } from '@meridian/store'
import { isMeridianError } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { PAUSE_KEY, PAUSE_MS_MAX, pauseOf, remainingMs } from './pause-record.ts'

/** During a pause the wall clock is read so often, because somebody may set it right, ms. */
const LOOK_EVERY_MS = 1000

export interface PauseEnding {
  readonly store: Store
  readonly view: GlobalView
  readonly hlc: HybridClock
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}

/**
 * Deletes a pause at its end, until `signal` aborts. For the leader of the global tier.
 *
 * A wall clock that is behind cannot prolong a pause: it also ends when this server has watched it for its whole length. One that
 * is ahead cannot end it early: the deletion has a stamp, and a server whose clock is outvoted issues none.
 */
export async function endPauses(options: PauseEnding, leadership: Leadership, signal: AbortSignal): Promise<void> {
  const { store, view, hlc, clock, wallMs, log } = options
  const writer = new StampedWriter(store, hlc, 'global')
  const sleep = new InterruptibleSleep(clock)
  const stored = (): Revision | undefined => view.record(PAUSE_KEY)?.modRevision
  let watched = { revision: stored(), sinceMs: clock.nowMs() }
  const unsubscribe = view.subscribe(() => {
    if (stored() === watched.revision) return
    watched = { revision: stored(), sinceMs: clock.nowMs() }
    sleep.interrupt()
  })
  const end = async (revision: Revision): Promise<void> => {
    const guards = [{ kind: 'mod-revision', key: PAUSE_KEY, equals: revision } as const]
    try {
      const txn = { guards, operations: [{ kind: 'delete', key: PAUSE_KEY } as const] }
      if ((await writer.commit(txn, leadership, signal)).committed) log.info({}, 'the pause of takeovers has ended')
    } catch (error) {
      if (signal.aborted) return
      if (!isMeridianError(error)) throw error
      log.warn({ err: error }, 'the pause of takeovers is due to end, and was not ended')
    }
  }
  try {
    while (!signal.aborted) {
      const [pause, { revision, sinceMs }] = [pauseOf(view), watched]
      let waitMs = PAUSE_MS_MAX
      if (pause !== undefined && revision !== undefined) {
        const leftMs = Math.min(remainingMs(pause, wallMs()), sinceMs + pause.lengthMs - clock.nowMs())
        if (leftMs <= 0) await end(revision)
        waitMs = leftMs <= 0 ? LOOK_EVERY_MS : Math.min(Math.ceil(leftMs), LOOK_EVERY_MS)
      }
      await sleep.wait(waitMs, signal).catch(() => {})
    }
  } finally {
    unsubscribe()
  }
}
