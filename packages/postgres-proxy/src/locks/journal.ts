import type { SqlError } from '../wire/sql-error.ts'
import type { Release } from './releases.ts'

/** The responses to a lock statement, or its error. */
export type Outcome = Buffer | SqlError

interface Entry {
  readonly request: Buffer
  readonly outcome: Outcome
  /** The savepoint that precedes the statement on the lock connection, until a rollback has used it. */
  savepoint: string | undefined
}

/**
 * The lock statements of one transaction. When the proxy replays the transaction in another database, they get their first
 * outcomes again, so no lock is released in between or taken twice. The journal also knows which of them a ROLLBACK TO undoes.
 */
export class Journal {
  readonly #entries: Entry[] = []
  /** How many entries the present run of the transaction has passed. */
  #position = 0
  /** The client's savepoints since the first entry. Undefined if one may be missing. */
  #savepoints: { readonly name: string | undefined; readonly position: number }[] | undefined = []

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  /** The entry of the next lock statement, if that has run already. */
  get next(): Entry | undefined {
    return this.#entries[this.#position]
  }

  add(entry: Entry): void {
    this.#entries.push(entry)
  }

  advance(): void {
    this.#position++
  }

  rewind(): void {
    this.#position = 0
    this.#savepoints &&= []
  }

  /** Forgets the savepoints of a lock connection that has ended. */
  forgetConnection(): void {
    for (const entry of this.#entries) entry.savepoint = undefined
  }

  /** Keeps all locks until the transaction ends, because the proxy could not read a text with savepoints. */
  forgetSavepoints(): void {
    this.#savepoints = undefined
  }

  /** Follows a SAVEPOINT, RELEASE or ROLLBACK. Returns the savepoint to which the lock connection has to roll back, if any. */
  follow({ tag, savepoint: name }: Release): string | undefined {
    const savepoints = this.#savepoints
    if (tag === 'SAVEPOINT') savepoints?.push({ name, position: this.#position })
    if (tag === 'SAVEPOINT' || savepoints === undefined) return undefined
    // A savepoint that is not listed is older than every entry.
    const at = savepoints.findLastIndex((each) => each.name === name)
    savepoints.length = tag === 'RELEASE' ? Math.max(at, 0) : at + 1
    if (tag === 'RELEASE') return undefined
    const undone = this.#entries.slice(savepoints[at]?.position ?? 0, this.#position)
    const first = undone.find(({ savepoint }) => savepoint !== undefined)?.savepoint
    for (const entry of undone) entry.savepoint = undefined
    return first
  }
}
