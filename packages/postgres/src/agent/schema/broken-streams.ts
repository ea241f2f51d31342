import { markOf, subscriptionOf } from '../state-queries.ts'
import type { DatabaseState } from '../state.ts'

/** A lost connection counts as one error. A row that is refused fails again after each restart of the worker. */
const ERRORS = 2

/** Finds a stream that fails again and again at the same place. */
export class BrokenStreams {
  #seen = new Map<string, { readonly n: number; readonly errors: number }>()

  /** @returns which one, for people */
  look(local: DatabaseState): string | undefined {
    const before = this.#seen
    this.#seen = new Map()
    for (const { name, source } of local.streams) {
      const now = { n: markOf(local, name)?.n ?? 0, errors: subscriptionOf(local, name)?.errors ?? 0 }
      const known = before.get(name)
      const since = known?.n === now.n ? known : now
      if (now.errors - since.errors >= ERRORS) return `this database refuses a row from ${source} (its log says why)`
      this.#seen.set(name, since)
    }
    return undefined
  }
}
