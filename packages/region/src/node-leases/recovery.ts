// Keeps the end of a partition from killing live nodes. Thousands of nodes cannot reconnect at once, and the brake on mass
// failover lets go as soon as few are missing. So the last to return would be declared dead. While missing nodes are returning,
// a grace period therefore delays every such verdict. It extends no lease: a node still stops when its own lease ends.
//
// Example: 5,000 nodes are cut off at 0 s, and return between 12 s and 17 s. The grace period lasts from 12.5 s until 27 s.

/** A grace period ends after this many times its length, so that nodes which keep coming and going cannot shield a dead one. */
const EXTENSIONS_MAX = 6
/** It may also last this long for each node that was missing at its start, ms. Busy servers take back 50 to 300 nodes a second. */
const MS_PER_MISSING_NODE = 40
/** So many returns are a recovery, however many nodes are missing. The handshakes of a tenth of 5,000 nodes take seconds. */
const RETURNS_ENOUGH = 100

export interface Recovery {
  /** The most nodes that were missing at once since the last return. Those that were declared dead since do not count. */
  readonly missing: number
  /** Stays set after `untilMs` until a node is declared dead, a partition is held or the brake is off, so that no second one can follow at once. */
  readonly grace?: { readonly untilMs: number; readonly latestMs: number }
}

export const isInGrace = (recovery: Recovery | undefined, nowMs: number): boolean =>
  nowMs < (recovery?.grace?.untilMs ?? -Infinity)

/**
 * Begins or extends the grace period if more than a tenth of the missing nodes has returned, or `RETURNS_ENOUGH`. Fewer prove
 * nothing, because among many healthy nodes some are always late for a moment.
 */
export function noteReturns(before: Recovery, missing: number, nowMs: number, graceMs: number): Recovery {
  const returned = before.missing - missing
  if (returned * 10 <= before.missing && returned < RETURNS_ENOUGH)
    return { ...before, missing: Math.max(missing, before.missing) }
  const latestMs =
    before.grace?.latestMs ?? nowMs + Math.max(EXTENSIONS_MAX * graceMs, MS_PER_MISSING_NODE * before.missing)
  return { missing, grace: { untilMs: Math.min(nowMs + graceMs, latestMs), latestMs } }
}
