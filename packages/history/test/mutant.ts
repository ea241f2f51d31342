import type { EventKind, EventOf, HistoryEvent } from '../src/events/event.ts'
import { numbered } from './timeline.ts'

/** One change that makes a correct history incorrect. */
export interface Mutant {
  readonly name: string
  /** Every one of these checkers must notice it. */
  readonly caughtBy: readonly string[]
  /** @returns undefined if the history has nothing that can be changed in this way */
  readonly spoil: (history: readonly HistoryEvent[], pick: number) => HistoryEvent[] | undefined
}

type Change<E> = (event: E, history: readonly HistoryEvent[]) => E | 'drop' | undefined

/** Changes one event of a kind, among those for which `change` returns something. */
export function one<K extends EventKind>(kind: K, change: Change<EventOf<K>>): Mutant['spoil'] {
  return (history, pick) => {
    const candidates = history.flatMap((event, i) => {
      if (event.kind !== kind) return []
      // The comparison above narrows the type.
      const changed = change(event as EventOf<K>, history)
      return changed === undefined ? [] : [{ i, changed }]
    })
    const chosen = candidates[pick % Math.max(1, candidates.length)]
    if (chosen === undefined) return undefined
    const { i, changed } = chosen
    return numbered(changed === 'drop' ? history.toSpliced(i, 1) : history.with(i, changed))
  }
}
