// Hides a move of the home from a statement that writes a tenant and global rows, such as an INSERT that claims a unique
// value. The proxy holds back the statements of a moving tenant, but cannot know beforehand that this one needs the home.
// So the database refuses it, and the proxy sends it again when the home takes writes.

import { systemClock } from '@meridian/loop'
import type { SessionContext } from './context.ts'

/** The shortest pause between two attempts, because the map and the databases learn of a move at different times, ms. */
const PAUSE_MS = 50

/** When the present statement of each session was first refused. */
const FIRST_REFUSED_AT_MS = new WeakMap<SessionContext, number>()

function deadlineOf(session: SessionContext): number {
  return (FIRST_REFUSED_AT_MS.get(session) ?? -Infinity) + session.upstream.options.holdMs
}

/** Whether a refused statement may wait for the home. Call it for each refusal. */
export function mayAwaitHome(session: SessionContext): boolean {
  const nowMs = systemClock.nowMs()
  if (!session.recorder.isRepeat) FIRST_REFUSED_AT_MS.set(session, nowMs)
  return session.transaction.globalWrite.isHomeMoving && nowMs < deadlineOf(session)
}

/** Holds the client's messages until the map shows an open home, the client cancels, or the hold time is over. */
export function holdForHome(session: SessionContext): void {
  const { destinations, ended } = session
  const isOpen = (): boolean => {
    const home = destinations.find(destinations.homeKey)
    return typeof home !== 'string' && home.frozen !== true
  }
  session.transaction.endPermit()
  void session.aside(async () => {
    const startMs = systemClock.nowMs()
    do await systemClock.sleep(PAUSE_MS, ended.signal)
    while (!isOpen() && session.pendingCancel === undefined && systemClock.nowMs() < deadlineOf(session))
    session.events.onHeld(systemClock.nowMs() - startMs)
  })
}
