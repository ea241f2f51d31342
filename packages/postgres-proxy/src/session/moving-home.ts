// Hides a move of the home from a transaction that writes a tenant and global rows, such as an INSERT that claims a unique
// value. The proxy holds back the statements of a moving tenant, but cannot know beforehand that this one needs the home.
// So the database refuses it, and the proxy rolls it back, waits until the home takes writes, and replays it.

import { systemClock } from '@meridian/loop'
import { CANCELED } from './cancel.ts'
import type { SessionContext } from './context.ts'

/** The shortest pause between two attempts, because the map and the databases learn of a move at different times, ms. */
const PAUSE_MS = 50

/** Whether the transaction that the database has just refused may wait for the home. Its hold begins with the first call. */
export function mayAwaitHome({ transaction, recorder, upstream }: SessionContext): boolean {
  if (!transaction.globalWrite.isHomeMoving || !recorder.isKept) return false
  const nowMs = systemClock.nowMs()
  recorder.awaitsHomeUntilMs ??= nowMs + upstream.options.holdMs
  return nowMs < recorder.awaitsHomeUntilMs
}

/** Waits until the map shows an open home, or the hold time is over. @throws CANCELED if the client cancels */
export async function awaitOpenHome(session: SessionContext): Promise<void> {
  const { destinations, recorder, ended } = session
  const startMs = systemClock.nowMs()
  for (;;) {
    await systemClock.sleep(PAUSE_MS, ended.signal)
    if (session.pendingCancel !== undefined) throw CANCELED
    const home = destinations.find(destinations.homeKey)
    const isOpen = typeof home !== 'string' && home.frozen !== true
    if (isOpen || systemClock.nowMs() >= (recorder.awaitsHomeUntilMs ?? 0)) break
  }
  session.events.onHeld(systemClock.nowMs() - startMs)
}
