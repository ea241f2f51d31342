// A statement can name its tenant through a setting, as under the policy `tenant =
// current_setting('app.tenant')::bigint`. Its analysis then has a narrower variant, `bySettings`, whose pins (the conditions
// that limit it to certain tenants) refer to settings. This file caches their values for one session, so that the proxy can
// route such a statement to the tenant's owner.

import { MISSING_RELATION, settingQueries } from '@meridian/postgres/statements'
import type { AnalyzedText, StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../../sql/statements.ts'

const VALUES_MAX = 1_000

/**
 * The values of the settings that confine a session's statements to a tenant, as under row-level security. Only the database
 * knows them, and whether a policy applies to the current role. Its responses are kept until a statement may have changed
 * them.
 */
export class SettingValues {
  /**
   * The response to each query that `apply` has returned, by its SQL. It is undefined if the query gave no row, as when the
   * policy does not apply to the role.
   */
  readonly answers: Map<string, string | undefined> = new Map()
  /** The transaction has changed a setting, so its end or a rollback may change that again. */
  #hasChanged = false
  #catalogFingerprint: string | undefined

  /**
   * Returns the analysis that holds in this session, or the queries that the database has to answer first.
   *
   * @param catalogFingerprint a value that changes with the schema, and so with its policies
   */
  apply(analyzed: AnalyzedText, catalogFingerprint: string | undefined): AnalyzedText | string[] {
    const { analysis, literals } = analyzed
    const { bySettings } = analysis
    if (bySettings === undefined) return analyzed
    // `targetPins` is set if only the rows that the statement writes or locks are limited to certain tenants. `settingQueries`
    // read a pin's settings, and `conditions` are further queries, such as whether an unknown table is temporary. The narrower
    // variant holds only if each of them returns a row.
    const pins = bySettings.targetPins ?? bySettings.pins
    const queries = [...new Set(pins.flatMap((pin) => settingQueries(pin, literals))), ...(bySettings.conditions ?? [])]
    if (catalogFingerprint !== undefined && catalogFingerprint !== this.#catalogFingerprint) this.answers.clear()
    this.#catalogFingerprint = catalogFingerprint ?? this.#catalogFingerprint
    if (queries.some((sql) => !this.answers.has(sql))) return queries
    const holds = queries.every((sql) => this.answers.get(sql) !== undefined)
    return holds ? { analysis: { ...analysis, ...bySettings }, literals } : analyzed
  }

  /** Stores the database's responses to the queries that `apply` has returned. */
  note(queries: readonly string[], results: readonly (string | undefined)[]): void {
    for (const [at, sql] of queries.entries()) this.answers.set(sql, results[at])
  }

  /** Notes a statement that goes to the database. @param analysis undefined if the statement was not analyzed */
  sent({ shape }: Statement, analysis: StatementAnalysis | undefined): void {
    // DDL may create or drop a temporary table, and so change which relation a name in the cached queries means. Such DDL is
    // always tied to its database (`regional`). Among those statements, a single query or data change (`isAtomic`) counts only
    // if it writes an unreplicated (`local`) table.
    const mayDefine = analysis?.regional !== undefined && (!shape.isAtomic || analysis.writes.has('local'))
    const mayChange =
      analysis === undefined || mayDefine || analysis.changesSettings === true || analysis.isUnparsed === true
    this.#hasChanged ||= mayChange
    // After a change, any text that is not atomic may be a ROLLBACK or COMMIT that reverts it.
    if (mayChange || (this.#hasChanged && !shape.isAtomic) || this.answers.size > VALUES_MAX) this.#forget()
  }

  /** Forgets that relations were missing, because any session may create them. */
  forgetMissing(): void {
    for (const [sql, answer] of this.answers) if (answer === MISSING_RELATION) this.answers.delete(sql)
  }

  /**
   * Notes an Execute that may change a setting. Its Bind has cleared the cache too, but that may have been filled again since.
   */
  changed(): void {
    this.#hasChanged = true
    this.#forget()
  }

  endTransaction(): void {
    if (this.#hasChanged) this.#forget()
    this.#hasChanged = false
  }

  #forget(): void {
    if (this.answers.size > 0) this.answers.clear()
  }
}
