// Spares the proxy from analyzing a repeated statement again. An analysis says which tables and tenants a statement touches,
// and decides its route. It is computed from the text and the catalog, the proxy's cached copy of the schema.

import type { AnalyzedText } from '@meridian/postgres/statements'
import { INLINE_BYTES_MAX } from '../../scan/scan.ts'
import type { Statement } from '../../sql/statements.ts'

const BYTES_MAX = 8 * 1024 * 1024
/** The estimated memory of an entry without its text, and of each condition that names its tenants (`pins`). */
const ENTRY_BYTES = 1024
/** Only a text with such a character can depend on `client_encoding` or `standard_conforming_strings`. */
const DEPENDS_ON_SETTINGS = /[\\\x80-\xff]/

/**
 * The analyses of repeated statements under one catalog. Most drivers send `UPDATE ... WHERE id = $1` in a new Parse each time, so all
 * sessions share an analysis by its text. An analysis depends on the text, the catalog and two settings. A text is shared only if those
 * settings cannot matter, and a new catalog gets a new cache, so no entry can be stale.
 */
export class AnalysisCache {
  readonly #byText = new Map<string, AnalyzedText>()
  /** A prepared statement keeps its analysis even if its text is not shared. */
  readonly #byStatement = new WeakMap<Statement, AnalyzedText>()
  #bytes = 0

  get(statement: Statement): AnalyzedText | undefined {
    return (
      (statement.sql === undefined ? undefined : this.#byText.get(statement.sql)) ?? this.#byStatement.get(statement)
    )
  }

  add(statement: Statement, analyzed: AnalyzedText): void {
    const { sql, types } = statement
    const hasParameters = types.length > 0 || sql?.includes('$1') === true
    if (hasParameters) this.#byStatement.set(statement, analyzed)
    // A text that has its values as literals seldom comes again.
    else if (analyzed.literals.length > 0) return
    // A text above `INLINE_BYTES_MAX` is analyzed by a worker thread, and is too long to be a key.
    if (sql === undefined || sql.length > INLINE_BYTES_MAX || DEPENDS_ON_SETTINGS.test(sql)) return
    // A table or function that the catalog lacks may be created at any moment, so such an analysis is not shared.
    if (analyzed.analysis.hasUnknownName === true) return
    if (this.#bytes > BYTES_MAX) {
      this.#byText.clear()
      this.#bytes = 0
    }
    this.#byText.set(sql, analyzed)
    this.#bytes += ENTRY_BYTES * (1 + analyzed.analysis.pins.length) + 2 * sql.length
  }
}
