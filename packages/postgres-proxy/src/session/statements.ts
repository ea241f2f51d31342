import { Fields } from '../wire/messages.ts'
import type { KeyEffect } from './sql-effects.ts'
import { UNKNOWN_SHAPE } from './sql-shape.ts'
import type { SqlShape } from './sql-shape.ts'

/** PostgreSQL ignores the rest of a name. */
export const NAME_BYTES = 63
/** Limit for the texts of the named statements of one session, bytes. The least recently prepared are forgotten. */
const TEXTS_BYTES_MAX = 32 * 1024 * 1024
/** What an entry takes besides its text, bytes. */
const ENTRY_BYTES = 256

/** A Query, or what a Parse has prepared. */
export interface Statement {
  /** One character for each byte. Undefined if the proxy cannot be sure of it, as after SQL's PREPARE. */
  readonly sql: string | undefined
  /** OIDs of the parameters, as far as the Parse has declared them. */
  readonly types: readonly number[]
  readonly shape: SqlShape
  readonly effect: KeyEffect | undefined
  /** It may set the tenant, but only the database can tell. */
  readonly maySetKey: boolean
}

export const UNKNOWN: Statement = {
  sql: undefined,
  types: [],
  shape: UNKNOWN_SHAPE,
  effect: undefined,
  maySetKey: false,
}

/** The name of the statement of a Bind, or the text of a Parse. */
export function secondString(start: Buffer): string {
  const fields = new Fields(start)
  fields.string()
  return fields.string()
}

const bytesOf = ({ sql }: Statement): number => ENTRY_BYTES + (sql?.length ?? 0)

/** The named statements of a session. */
export class NamedStatements {
  /** How many of them may set the tenant. */
  keyCount = 0
  readonly #byName = new Map<string, Statement>()
  readonly #dropped = new Set<string>()
  #bytes = 0

  get(name: string): Statement {
    return this.#byName.get(name) ?? UNKNOWN
  }

  /** A second Parse of a name fails, unless the first has. So it is not known which text the database has. */
  add(name: string, statement: Statement): void {
    const known = this.#byName.get(name)
    const isSure = known === undefined || this.#dropped.has(name) || known.sql === statement.sql
    const kept = isSure ? statement : { ...statement, sql: undefined, shape: UNKNOWN_SHAPE }
    this.delete(name)
    this.#byName.set(name, kept)
    this.#bytes += bytesOf(kept)
    if (kept.effect !== undefined) this.keyCount++
    if (this.#bytes <= TEXTS_BYTES_MAX) return
    for (const [oldest, { effect }] of this.#byName) {
      if (effect === undefined) this.delete(oldest)
      if (this.#bytes <= TEXTS_BYTES_MAX) return
    }
  }

  delete(name: string): void {
    const known = this.#byName.get(name)
    if (known === undefined) return
    this.#byName.delete(name)
    this.#dropped.delete(name)
    this.#bytes -= bytesOf(known)
    if (known.effect !== undefined) this.keyCount--
  }

  /** The client drops this statement, or all. That may fail, so the texts are kept until others replace them. */
  doubt(name?: string): void {
    for (const each of name === undefined ? this.#byName.keys() : [name])
      if (this.#byName.has(each)) this.#dropped.add(each)
  }
}
