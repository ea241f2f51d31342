import { COPY_LEASE } from '@meridian/postgres'
import type { PerDatabase } from '@meridian/postgres/statements'
import type { Row } from '../server-connection.ts'
import type { Statement } from '../session/statements.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

/** A list of what a session is content to share only with the sessions in its own database. */
export const REGIONAL_SETTING = 'meridian.regional'
const PER_DATABASE: readonly PerDatabase[] = ['locks', 'row-locks', 'notify', 'ids']

export const SETTINGS_SQL = `select ${[COPY_LEASE.maxAge, 'meridian.rows', 'transaction_isolation', REGIONAL_SETTING]
  .map((name) => `pg_catalog.current_setting('${name}', true)`)
  .join(', ')}`

const UNITS_MS: Readonly<Record<string, number>> = { '': 1, ms: 1, s: 1e3, min: 60e3, h: 3_600e3, d: 86_400e3 }
const MAY_CHANGE = /isolation|max_age|rows|regional|\b(?:reset|discard)\b/i
const NAMES_ONE = /isolation|meridian\.(?:max_age|rows|regional)/i
const LEVEL =
  /^\s*(?:begin|start|set\s+transaction)\b[\w\s,]*?\bisolation\s+level\s+(serializable|repeatable\s+read|read)\b[\w\s,]*;?\s*$/i

/** In the units of PostgreSQL's timeouts. An error if it is no such time. */
export function maxAgeOf(text: string): number | SqlError {
  if (text === '') return COPY_LEASE.ageMs
  const [, amount, unit = '?'] = /^\s*(\d{1,12}(?:\.\d+)?)\s*(ms|s|min|h|d|)\s*$/.exec(text) ?? []
  const ms = Number(amount) * (UNITS_MS[unit] ?? NaN)
  const hint = `Use a number and one of ms, s, min, h and d, as in: SET ${COPY_LEASE.maxAge} = '1h'`
  return Number.isNaN(ms) ? new SqlError(SQLSTATE.invalidValue, `meridian: ${COPY_LEASE.maxAge} is no time`, hint) : ms
}

/** The settings that the checks depend on. Only the database knows them, so it is asked whenever they may have changed. */
export class ReadSettings {
  isKnown = false
  maxAgeMs: number | SqlError = COPY_LEASE.ageMs
  keepsToOwned = false
  regional: readonly PerDatabase[] = []
  #isolation = 'read committed'
  /** That the transaction has chosen in so many words. */
  #level: string | undefined
  /** The end of the transaction may change them again. */
  #isPassing = false

  get allowsOld(): boolean {
    return typeof this.maxAgeMs === 'number' && this.maxAgeMs > COPY_LEASE.ageMs
  }

  get isSerializable(): boolean {
    return (this.#level ?? this.#isolation) === 'serializable'
  }

  /** All statements of the transaction read one snapshot. */
  get keepsSnapshot(): boolean {
    return !(this.#level ?? this.#isolation).startsWith('read')
  }

  /** Of the answer to {@link SETTINGS_SQL}. */
  note([maxAge = '', rows, isolation = '', regional = '']: Row): void {
    this.isKnown = true
    this.maxAgeMs = maxAgeOf(maxAge)
    this.keepsToOwned = rows === 'owned'
    // A job for the rows of one region shares its locks and ids with that region only.
    const words = regional.toLowerCase().split(/[\s,]+/)
    this.regional = PER_DATABASE.filter((use) => this.keepsToOwned || words.includes(use))
    this.#isolation = isolation
    this.#isPassing ||= this.#level !== undefined
    this.#level = undefined
  }

  /** The statement goes to the database. */
  sent({ sql, shape }: Statement): void {
    if (
      sql === undefined ||
      !(shape.isAtomic ? sql.includes('set_config') && NAMES_ONE.test(sql) : MAY_CHANGE.test(sql))
    )
      return
    const level = LEVEL.exec(sql)?.[1]?.toLowerCase()
    this.#level = level
    if (level !== undefined) return
    this.isKnown = false
    this.#isPassing = true
  }

  endTransaction(): void {
    if (this.#isPassing) this.isKnown = false
    this.#isPassing = false
    this.#level = undefined
  }
}
