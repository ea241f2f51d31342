// Tracks the settings that decide whether a session may read a replicated copy of other regions' tenants: the isolation
// level, `meridian.max_age` (how old the copy may be), `meridian.rows` (`owned`: only this database's tenants matter) and
// `meridian.regional` (the features, such as advisory locks, that the session shares only within its database).

import { COPY_LEASE } from '@meridian/postgres'
import { PER_DATABASE_USES } from '@meridian/postgres/statements'
import type { PerDatabase } from '@meridian/postgres/statements'
import type { Row } from '../../server-connection.ts'
import type { Statement } from '../../sql/statements.ts'

export const SETTINGS_SQL = `select ${[COPY_LEASE.maxAge, 'meridian.rows', 'transaction_isolation', 'meridian.regional']
  .map((name) => `pg_catalog.current_setting('${name}', true)`)
  .join(', ')}`

/** Heartbeats cannot prove a copy to be younger than this, ms. So a session that allows less reads exactly, which is quicker. */
const AGE_MS_MIN = 500
const UNITS_MS: Readonly<Record<string, number>> = { '': 1, ms: 1, s: 1e3, min: 60e3, h: 3_600e3, d: 86_400e3 }
/** A loose test for a text that may set or reset one of these settings. */
const MAY_CHANGE = /isolation|max_age|rows|regional|\b(?:reset|discard)\b/i
/** Matches the name of one of these settings. */
const NAMES_ONE = /isolation|meridian\.(?:max_age|rows|regional)/i
/** Matches a call of `set_config` whose setting is a parameter or an expression. */
const COMPUTED_NAME = /set_config"?\s*\((?!\s*'[\w.]+'\s*,)/i
const BECOMES_SERIALIZABLE = /isolation(?:\s+level|\W{1,9}to)?\W{1,99}serializable/i
const BECOMES_REPEATABLE = /isolation(?:\s+level|\W{1,9}to)?\W{1,99}repeatable/i
/** Matches RESET ALL, DISCARD ALL, and any mention of `meridian.rows` that does not set it to `owned`. */
const LEAVES_OWNED = /(?:^|;)\s*(?:reset|discard)\s+all\b|meridian\W{1,3}rows(?!(?:\W{1,9}to)?\W{1,9}owned)/i
const MAY_RESET_AGE = /(?:^|;)\s*(?:reset|discard)\s+all\b|max_age/i
/** The longest text that is matched against `LEVEL`, and the longest that is searched for the names of settings. */
const [LEVEL_CHARS_MAX, SEARCHED_CHARS_MAX] = [256, 16 * 1024]
/** Matches a text that is only a BEGIN, START TRANSACTION or SET TRANSACTION with an isolation level, and captures the level. */
const LEVEL =
  /^\s*(?:begin|start|set\s+transaction)\b[\w\s,]*?\bisolation\s+level\s+(serializable|repeatable\s+read|read)\b[\w\s,]*;?\s*$/i

/**
 * Parses `meridian.max_age`, which has the units of PostgreSQL's timeouts. Returns milliseconds, which are 0 without the
 * setting, or undefined for an invalid value.
 */
export function maxAgeOf(text: string): number | undefined {
  if (text === '') return 0
  const [, amount, unit = '?'] = /^\s*(\d{1,12}(?:\.\d+)?)\s*(ms|s|min|h|d|)\s*$/.exec(text) ?? []
  const ms = Number(amount) * (UNITS_MS[unit] ?? NaN)
  return Number.isNaN(ms) ? undefined : ms
}

/** How a text may make the settings stricter for its own later statements. */
export interface SettingChanges {
  readonly becomesSerializable: boolean
  readonly becomesRepeatable: boolean
  readonly leavesOwned: boolean
  readonly mayResetAge: boolean
}

export const settingChangesIn = (sql: string): SettingChanges => ({
  becomesSerializable: BECOMES_SERIALIZABLE.test(sql),
  becomesRepeatable: BECOMES_REPEATABLE.test(sql),
  leavesOwned: LEAVES_OWNED.test(sql),
  mayResetAge: MAY_RESET_AGE.test(sql),
})

/** Whether a statement may change a setting of {@link SETTINGS_SQL}. */
function mayChange(sql: string, { isAtomic, hasProcedure }: Statement['shape'], changesSettings: boolean): boolean {
  if (sql.length > SEARCHED_CHARS_MAX) return !isAtomic || changesSettings || sql.includes('set_config')
  // An atomic text is a single query or data change. Any other may contain SET, RESET or BEGIN, or a CALL or DO (`hasProcedure`)
  // whose code the analyzer has found to change some setting.
  if (!isAtomic) return MAY_CHANGE.test(sql) || COMPUTED_NAME.test(sql) || (hasProcedure && changesSettings)
  // Without `set_config` in the text, only a called function can change a setting, which the analyzer reports.
  return sql.includes('set_config') ? NAMES_ONE.test(sql) || COMPUTED_NAME.test(sql) : changesSettings
}

/**
 * A session's values of these settings, which its router keeps. Only the database knows them. So `sent` clears `isKnown` after
 * any statement that may have changed them, and the routing rules then have the proxy run `SETTINGS_SQL` again.
 */
export class ReadSettings {
  isKnown = false
  /** 0 without the setting, and undefined if it is invalid. */
  maxAgeMs: number | undefined = 0
  /** `meridian.rows` is `owned`. */
  keepsToOwned = false
  regional: readonly PerDatabase[] = []
  #isolation = 'read committed'
  /** The isolation level that the transaction has chosen explicitly. */
  #level: string | undefined
  /** The end of the transaction may change the settings again. */
  #mayRevert = false

  /** The session accepts a copy that is too old for a copy lease (`COPY_LEASE.ageMs`). */
  get allowsOld(): boolean {
    return typeof this.maxAgeMs === 'number' && this.maxAgeMs > COPY_LEASE.ageMs
  }

  /** The session must see every earlier commit. */
  get isExact(): boolean {
    return this.maxAgeMs !== undefined && this.maxAgeMs < AGE_MS_MIN
  }

  get isSerializable(): boolean {
    return (this.#level ?? this.#isolation) === 'serializable'
  }

  /** All statements of the transaction read one snapshot. */
  get keepsSnapshot(): boolean {
    return !(this.#level ?? this.#isolation).startsWith('read')
  }

  /** Stores the result of {@link SETTINGS_SQL}. */
  note([maxAge = '', rows, isolation = '', regional = '']: Row): void {
    this.isKnown = true
    this.maxAgeMs = maxAgeOf(maxAge)
    this.keepsToOwned = rows === 'owned'
    // `meridian.rows = 'owned'` implies every value of `meridian.regional`: a job for one region's rows shares locks and ids only
    // there.
    const words = regional.toLowerCase().split(/[\s,]+/)
    this.regional = PER_DATABASE_USES.filter((use) => this.keepsToOwned || words.includes(use))
    this.#isolation = isolation
    // If the transaction has chosen a level, the database has reported that one, which ends with the transaction.
    this.#mayRevert ||= this.#level !== undefined
    this.#level = undefined
  }

  /**
   * Returns the strictest settings under which a part of this text may run, as in
   * `BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT ...`.
   */
  during({
    sql = '',
    shape,
    scanned,
  }: Statement): Record<'isSerializable' | 'keepsSnapshot' | 'keepsToOwned' | 'isExact', boolean> {
    // `scanned` is what a worker thread has found in a long text. `afterEnd === 'work'` means that the text goes on after a
    // COMMIT or ROLLBACK, which may have reverted a setting.
    const changes = shape.isAtomic ? undefined : (scanned?.settingChanges ?? settingChangesIn(sql))
    const mayRevert = this.#mayRevert && (shape.afterEnd === 'work' || shape.worksAfterRewind)
    return {
      isExact: this.isExact || changes?.mayResetAge === true || mayRevert,
      isSerializable: this.isSerializable || changes?.becomesSerializable === true,
      keepsSnapshot: this.keepsSnapshot || changes?.becomesRepeatable === true,
      keepsToOwned:
        this.keepsToOwned && changes?.leavesOwned !== true && !(this.#mayRevert && shape.afterEnd === 'work'),
    }
  }

  /**
   * Notes a statement that goes to the database.
   *
   * @param changesSettings the analyzer has found that it may change some setting
   */
  sent({ sql, shape }: Statement, changesSettings = false): void {
    if (sql === undefined) return
    // A ROLLBACK TO (`rewinds`) or the end of the transaction (`afterEnd`) may revert an earlier change.
    const isUndone = this.#mayRevert && (shape.rewinds || shape.afterEnd !== undefined)
    if (!isUndone && !mayChange(sql, shape, changesSettings)) return
    const level = sql.length > LEVEL_CHARS_MAX ? undefined : LEVEL.exec(sql)?.[1]?.toLowerCase()
    this.#level = level
    // A statement that only chooses the isolation level is understood without asking the database.
    if (level !== undefined) return
    this.isKnown = false
    this.#mayRevert = true
  }

  endTransaction(): void {
    if (this.#mayRevert) this.isKnown = false
    this.#mayRevert = false
    this.#level = undefined
  }
}
