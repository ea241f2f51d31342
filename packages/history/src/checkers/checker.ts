import { messageOf } from '@meridian/topology'
import type { EventKind, HistoryEvent } from '../events/event.ts'
import type { Verdict } from './verdict.ts'

/** One claim about a history, and the program that checks it. */
export interface Checker {
  /** Number in docs/internals/invariants.md: `I1`, `J3`, or several: `I23, I25`; empty for a claim that only supports others. */
  readonly invariant: string
  /** Unique; sample histories have this name. */
  readonly name: string
  readonly says: string
  /** The history must have an event of at least one kind of each group; otherwise there is nothing to check. */
  readonly needs: readonly (readonly EventKind[])[]
  readonly check: (history: readonly HistoryEvent[]) => Verdict
}

export interface Judged extends Verdict {
  readonly invariant: string
  readonly name: string
  readonly says: string
}

/** Describes the missing events that the checker needs; undefined if none is missing. */
export function missingFor({ needs }: Pick<Checker, 'needs'>, recorded: ReadonlySet<EventKind>): string | undefined {
  const missing = needs.filter((kinds) => !kinds.some((kind) => recorded.has(kind)))
  return missing.length === 0 ? undefined : missing.map((kinds) => kinds.join(' or ')).join(', and ')
}

/** If a checker throws, its claim is unknown. */
export function verdictOf({ check }: Pick<Checker, 'check'>, history: readonly HistoryEvent[]): Verdict {
  try {
    return check(history)
  } catch (error) {
    const why = `the checker failed: ${messageOf(error)}`
    return { verdict: 'unknown', why, counts: {} }
  }
}
