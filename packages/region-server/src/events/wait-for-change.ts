import { aborted } from '@meridian/loop'
import type { InterruptibleSleep } from '@meridian/loop'

/**
 * Waits until `pause` is interrupted or `ms` have passed. With `Infinity` it sets no timer, and only a later interrupt counts: look
 * for work right before the call.
 *
 * @throws the reason of `signal`
 */
export async function waitForChange(pause: InterruptibleSleep, ms: number, signal: AbortSignal): Promise<void> {
  if (Number.isFinite(ms)) return pause.wait(Math.max(0, Math.ceil(ms)), signal)
  await pause.during(signal, aborted)
  signal.throwIfAborted()
}
