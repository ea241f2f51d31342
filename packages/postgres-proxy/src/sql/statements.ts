// A Bind carries only the name of a prepared statement, but the proxy routes by the statement's text. So each session
// remembers what its client has prepared, within a memory limit. A deallocated statement is kept while its transaction may
// still be replayed in another database.

import type { ScannedText } from '../scan/scan.ts'
import { Fields, SERVER } from '../wire/messages.ts'
import type { KeyEffect } from './effects.ts'
import { UNKNOWN_SHAPE } from './shape.ts'
import type { SqlShape } from './shape.ts'

/** PostgreSQL ignores the rest of a name. */
export const NAME_BYTES = 63
/** Limit for the texts of the named statements of one session, bytes. The least recently used are forgotten. */
const TEXTS_BYTES_MAX = 32 * 1024 * 1024
/** What an entry takes besides its text, bytes. */
const ENTRY_BYTES = 256

/** A Query, or what a Parse has prepared. */
export interface Statement {
  /** The text, with one character for each byte. Undefined if the proxy cannot be sure of it, as after SQL's PREPARE. */
  readonly sql: string | undefined
  /** OIDs of the parameters, as far as the Parse has declared them. */
  readonly types: readonly number[]
  readonly shape: SqlShape
  readonly effect: KeyEffect | undefined
  /** The statement may set the tenant, but only the database can tell. */
  readonly maySetKey: boolean
  /** What a worker has found in a long text. Use it instead of reading `sql`, which can have megabytes. */
  scanned?: ScannedText | undefined
}

export const UNKNOWN: Statement = {
  sql: undefined,
  types: [],
  shape: UNKNOWN_SHAPE,
  effect: undefined,
  maySetKey: false,
}

/** Returns the SQL text of a Parse message. */
export function textOfParse(start: Buffer): string {
  const fields = new Fields(start)
  fields.string()
  return fields.string()
}

const bytesOf = ({ sql }: Statement): number => ENTRY_BYTES + (sql?.length ?? 0)

/**
 * Stands for a statement whose text had to be forgotten. It may set the tenant or take a lock, so it needs the owner of all
 * tenants.
 */
const FORGOTTEN: Statement = { ...UNKNOWN, effect: { kind: 'refused' } }

/** The named statements of a session. */
export class NamedStatements {
  /** How many of the statements may set the tenant. */
  keyCount = 0
  readonly #byName = new Map<string, Statement>()
  /** The names that the client has tried to deallocate. That may fail, so their texts are kept at first. */
  readonly #dropRequested = new Set<string>()
  /** The names in `#dropRequested` whose DEALLOCATE the database has not answered yet. */
  readonly #dropUnanswered = new Set<string>()
  /** The names in `#dropRequested` that the database no longer has. Only a replay can still need them. */
  readonly #dropConfirmed = new Set<string>()
  /** How many DEALLOCATE and DISCARD ALL statements have been sent, and have not succeeded. */
  #dropsDue = 0
  /**
   * What `get` returns for a name without an entry. It becomes `FORGOTTEN` once the memory limit has evicted one that
   * matters.
   */
  #unknown = UNKNOWN
  #bytes = 0

  get(name: string): Statement {
    const known = this.#byName.get(name)
    if (known === undefined) return this.#unknown
    // The order of use matters only near the limit.
    if (this.#bytes > TEXTS_BYTES_MAX / 2 && this.#byName.delete(name)) this.#byName.set(name, known)
    return known
  }

  /** Remembers a Parse. A second Parse of a name fails, unless the first has. So it is not known which text the database has. */
  add(name: string, statement: Statement): void {
    const known = this.#byName.get(name)
    const isSure = known === undefined || this.#dropRequested.has(name) || known.sql === statement.sql
    const entry = isSure ? statement : { ...statement, sql: undefined, scanned: undefined, shape: UNKNOWN_SHAPE }
    this.delete(name)
    this.#byName.set(name, entry)
    this.#bytes += bytesOf(entry)
    if (entry.effect !== undefined) this.keyCount++
    while (this.#bytes > TEXTS_BYTES_MAX) {
      const [oldest = name] = this.#dropRequested.size > 0 ? this.#dropRequested : this.#byName.keys()
      const { effect, maySetKey } = this.#byName.get(oldest) ?? UNKNOWN
      if (effect !== undefined || maySetKey || !this.#dropRequested.has(oldest)) this.#unknown = FORGOTTEN
      this.delete(oldest)
    }
  }

  delete(name: string): void {
    const known = this.#byName.get(name)
    if (known === undefined) return
    for (const names of [this.#byName, this.#dropRequested, this.#dropUnanswered, this.#dropConfirmed])
      names.delete(name)
    this.#bytes -= bytesOf(known)
    if (known.effect !== undefined) this.keyCount--
  }

  /** Notes a statement that goes to the database, if it deallocates others. */
  sent(statement: Statement): void {
    // `deallocates` is a name, or true for all statements.
    const { deallocates } = statement.shape
    if (deallocates === undefined) return
    const exact = deallocatedBy(statement)
    // The shape has only the last name, in lower case.
    const isSure = exact !== undefined || deallocates === true
    this.#dropsDue += exact?.length ?? 1
    for (const name of exact ?? (deallocates === true ? this.#byName.keys() : [deallocates])) {
      if (!this.#byName.has(name)) continue
      this.#dropRequested.add(name)
      if (isSure) this.#dropUnanswered.add(name)
    }
  }

  /**
   * Notes a response of the database, and forgets the statements that are known to be deallocated.
   *
   * @param detail the response's command tag, SQLSTATE or transaction status
   * @param isAnswered no other response is due
   * @param mayReplay the running transaction may still be replayed
   */
  noteResponse(type: number, detail: string, isAnswered: boolean, mayReplay: boolean): void {
    if (this.#dropsDue > 0) {
      if (type === SERVER.commandComplete && /^(?:DEALLOCATE|DISCARD ALL)/.test(detail) && --this.#dropsDue === 0)
        for (const name of this.#dropUnanswered) this.#dropConfirmed.add(name)
      else if (type === SERVER.ready && isAnswered) this.#dropsDue = 0
      if (this.#dropsDue === 0) this.#dropUnanswered.clear()
    }
    if (this.#dropConfirmed.size > 0 && !mayReplay) for (const name of this.#dropConfirmed) this.delete(name)
  }

  /** The statements that the running transaction has deallocated. A rollback does not bring them back. */
  get deallocated(): [string, Statement][] {
    return [...this.#dropConfirmed].map((name) => [name, this.get(name)])
  }
}

const DEALLOCATE = /\s*deallocate\s+(?:prepare\s+)?(?:"((?:[^"]|"")+)"|(?!all\b)([\w$]+))\s*(?:;\s*|$)/giy
const DEALLOCATE_BYTES_MAX = 16 * 1024

/** The exact names in a text that has only statements of the form `DEALLOCATE name`. Undefined for any other text. */
export function deallocatedBy({ sql = '', shape }: Statement): string[] | undefined {
  if (shape.deallocates === undefined || sql.length > DEALLOCATE_BYTES_MAX) return undefined
  const found = [...sql.matchAll(DEALLOCATE)]
  if (found.reduce((length, [text]) => length + text.length, 0) < sql.length) return undefined
  return found.map(([, quoted, bare = '']) =>
    (quoted?.replaceAll('""', '"') ?? bare.toLowerCase()).slice(0, NAME_BYTES),
  )
}
