import { createHash } from 'node:crypto'

/** After so many replays with other responses, and none with the same, no further one is expected to do better. */
const DIFFERENCES_MAX = 3
const KINDS_MAX = 4096

/**
 * What the sessions of one proxy learn from replays, in which a transaction is rolled back and run again in its tenant's
 * database. A replay fails if it gets other responses there. A transaction that always does, as with `SELECT now()`, should
 * get a permanent error instead of a request to retry.
 *
 * This only chooses between two errors for a transaction that has failed. No route and no result may depend on it.
 */
export class ReplayStatistics {
  /** How often each kind of transaction has got other responses in a replay. -Infinity once it has got the same. */
  readonly #differences = new Map<string, number>()

  /** Counts a replay of this kind (see `kindOf`). Returns whether such transactions are now assumed to differ always. */
  noteReplay(kind: string, differs: boolean): boolean {
    const count = differs ? (this.#differences.get(kind) ?? 0) + 1 : -Infinity
    this.#differences.delete(kind)
    this.#differences.set(kind, count)
    const [oldest = kind] = this.#differences.keys()
    if (this.#differences.size > KINDS_MAX) this.#differences.delete(oldest)
    return count >= DIFFERENCES_MAX
  }
}

/** Returns a hash that is equal for transactions that differ only in their literals, and in the names of their savepoints. */
export const kindOf = (texts: readonly string[]): string =>
  createHash('sha256')
    .update(texts.map((sql) => sql.replaceAll(/'[^']*'|\d+/g, '')).join(';'))
    .digest('base64')
