import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { nameOfRequest } from './operations.ts'
import type { Answered } from './operations.ts'

/** The requests in quarantine reports, each with its index. The same request may have another index elsewhere. */
export class DeclaredLosses {
  readonly #places: ReadonlySet<string>

  constructor(history: readonly HistoryEvent[]) {
    const reports = eventsOf(history, 'quarantine.report')
    this.#places = new Set(
      reports.flatMap(({ entries }) => entries.map((entry) => `${nameOfRequest(entry)} ${entry.idx}`)),
    )
  }

  has({ name, idx }: Pick<Answered, 'name' | 'idx'>): boolean {
    return this.#places.has(`${name} ${idx}`)
  }
}
