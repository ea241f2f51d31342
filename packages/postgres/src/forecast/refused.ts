// Remembers which statements a proxy has recently refused, so that `meridian status` can show them to the operator.

/** A statement that Meridian has refused. It has no literals and no comments, so it may leave its region. */
interface Refused {
  /** Empty if the statement is not known. */
  readonly text: string
  readonly sqlstate: string
  /** Why it was refused, in words that name no tenant. */
  readonly cause: string
}

const STATEMENTS_MAX = 20
const KEPT_MS = 5 * 60_000

/** A proxy's count of the statements that were refused in the last five minutes, for `meridian status`. */
export class RefusedStatements {
  readonly #nowMs: () => number
  /** The entries in the order of their last refusals. */
  readonly #entries = new Map<string, Refused & { readonly calls: number; readonly lastMs: number }>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  note(refused: Refused): void {
    const [key, lastMs] = [`${refused.cause}\0${refused.text}`, this.#nowMs()]
    const known = this.#entries.get(key)
    const calls = known !== undefined && lastMs - known.lastMs <= KEPT_MS ? known.calls + 1 : 1
    this.#entries.delete(key)
    this.#entries.set(key, { ...refused, calls, lastMs })
    const [oldest = ''] = this.#entries.keys()
    if (this.#entries.size > STATEMENTS_MAX) this.#entries.delete(oldest)
  }

  /** Returns the statements, the most frequent first. `agoMs` is the time since the last refusal. */
  list(): (Refused & { readonly calls: number; readonly agoMs: number })[] {
    const nowMs = this.#nowMs()
    return [...this.#entries.values()]
      .map(({ lastMs, ...entry }) => ({ ...entry, agoMs: nowMs - lastMs }))
      .filter(({ agoMs }) => agoMs <= KEPT_MS)
      .toSorted((a, b) => b.calls - a.calls)
  }
}
