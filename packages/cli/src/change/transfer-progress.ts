import type { Operation } from '@meridian/protocol'

/** Phases of a planned transfer in which the range accepts no writes. */
export const FROZEN_PHASES: ReadonlySet<string> = new Set(['freeze', 'catch-up', 'commit'])

export interface PhaseSeen {
  readonly phase: string
  /** When the phase was first seen, ms since the following began. */
  readonly atMs: number
}

/** The phases of a transfer, as seen by repeated reads. */
export interface TransferProgress {
  readonly operation: Operation
  readonly phases: readonly PhaseSeen[]
  /** Time of the latest read, ms. */
  readonly lookedMs: number
  /**
   * From the last read before the freeze to the first read after it. This is no bound for the pause of a client, which also
   * waits for the new leaders and for their routes.
   * Undefined until the freeze is over, and when no read saw it.
   */
  readonly frozenMsMax: number | undefined
  /** Time of the last read at which the range was not frozen yet. */
  readonly openMs: number
  readonly wasFrozen: boolean
}

/** @param nowMs ms since the following began */
export function beginProgress(operation: Operation, nowMs: number): TransferProgress {
  const isFrozen = FROZEN_PHASES.has(operation.phase)
  return {
    operation,
    phases: [{ phase: operation.phase, atMs: nowMs }],
    lookedMs: nowMs,
    frozenMsMax: undefined,
    // If the range was frozen at the first read, the length of the freeze is not known.
    openMs: isFrozen ? Number.NaN : nowMs,
    wasFrozen: isFrozen,
  }
}

/** Adds a read. A phase that begins and ends between two reads is not seen. */
export function lookAgain(before: TransferProgress, operation: Operation, nowMs: number): TransferProgress {
  const isFrozen = FROZEN_PHASES.has(operation.phase)
  const isNew = operation.phase !== before.operation.phase
  const over = before.wasFrozen && !isFrozen && before.frozenMsMax === undefined
  const frozenMs = nowMs - before.openMs
  return {
    operation,
    phases: isNew ? [...before.phases, { phase: operation.phase, atMs: nowMs }] : before.phases,
    lookedMs: nowMs,
    frozenMsMax: over && !Number.isNaN(frozenMs) ? frozenMs : before.frozenMsMax,
    openMs: before.wasFrozen || isFrozen ? before.openMs : nowMs,
    wasFrozen: before.wasFrozen || isFrozen,
  }
}

/** How long each phase lasted as far as seen, ms, in order. */
export function phaseTimes({ phases, lookedMs }: TransferProgress): readonly { phase: string; ms: number }[] {
  return phases.map(({ phase, atMs }, at) => ({ phase, ms: (phases[at + 1]?.atMs ?? lookedMs) - atMs }))
}
