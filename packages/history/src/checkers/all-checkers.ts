import type { EventKind, HistoryEvent } from '../events/event.ts'
import { missingFor, verdictOf } from './checker.ts'
import type { Checker, Judged } from './checker.ts'
import { CLOCK_AND_MOVE_CHECKERS } from './clock-and-move-checkers.ts'
import { livenessCheckers } from './liveness/liveness-checkers.ts'
import { MAP_CHECKERS } from './map-checkers.ts'
import { checkRecording } from './recording.ts'
import { SCHEMA_CHECKERS } from './schemas.ts'
import { SHARD_CHECKERS } from './shard-checkers.ts'
import { STORE_CHECKERS } from './store-checkers.ts'

/** Every checker of an invariant, for histories of a simulation, a test or the demo. */
export const ALL_CHECKERS: readonly Checker[] = [
  ...STORE_CHECKERS,
  ...SHARD_CHECKERS,
  ...MAP_CHECKERS,
  ...CLOCK_AND_MOVE_CHECKERS,
  ...SCHEMA_CHECKERS,
  ...livenessCheckers(),
]

/** @throws Error if there is no such checker; names are constants in the code */
export function checkerNamed(name: string): Checker {
  const found = ALL_CHECKERS.find((checker) => checker.name === name)
  if (found === undefined) throw new Error(`assertion: no checker ${name}`)
  return found
}

/**
 * Judges one history with all `checkers`. If the recording is incomplete, every claim is unknown. A claim without any
 * recorded event is unknown too, never valid.
 */
export function judgeAll(
  history: readonly HistoryEvent[],
  checkers: readonly Checker[] = ALL_CHECKERS,
): readonly Judged[] {
  const recording = checkRecording(history)
  const recorded = new Set<EventKind>(history.map(({ kind }) => kind))
  return checkers.map((checker) => {
    const { invariant, name, says } = checker
    const missing = missingFor(checker, recorded)
    const why =
      recording.verdict !== 'valid'
        ? `the recording is incomplete: ${recording.why}`
        : missing === undefined
          ? undefined
          : `the history has no events of kind ${missing}`
    const verdict = why === undefined ? verdictOf(checker, history) : { verdict: 'unknown' as const, why, counts: {} }
    return { invariant, name, says, ...verdict }
  })
}
