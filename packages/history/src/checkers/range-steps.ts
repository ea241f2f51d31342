import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { byRevision } from './witnessed.ts'

/** One committed record of a range, and its role in the operation that it names. */
export interface RangeStep {
  readonly commit: EventOf<'g.commit'>
  /** A complete operation, a step of a planned transfer, or the commit or abort that ends the transfer. */
  readonly part: 'whole' | 'step' | 'end'
}

/** In the order of revisions; removals name no operation and are left out. */
export function rangeSteps(history: readonly HistoryEvent[]): readonly RangeStep[] {
  /** The running transfer of each range. */
  const moving = new Map<string, string>()
  const steps: RangeStep[] = []
  for (const { events } of byRevision(eventsOf(history, 'g.commit'))) {
    for (const commit of events) {
      if (commit.status === 'gone') continue
      const name = `${commit.keyspace} ${commit.range}`
      const between = commit.status === 'moving' || commit.status === 'frozen'
      const ends = !between && moving.get(name) === commit.op
      steps.push({ commit, part: between ? 'step' : ends ? 'end' : 'whole' })
      if (between) moving.set(name, commit.op)
      else moving.delete(name)
    }
  }
  return steps
}
