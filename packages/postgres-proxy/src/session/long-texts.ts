// All sessions share one thread, so the time that one statement takes there delays all others. Reading an INSERT of a million rows
// takes seconds. Therefore a long text is scanned in a worker thread first, and only its own session waits for the result.
// The same goes for a short text whose analysis is too much work, such as a join of hundreds of views.

import { reject } from '../scan/rejection.ts'
import { INLINE_BYTES_MAX } from '../scan/scan.ts'
import type { ScanContext, ScannedText } from '../scan/scan.ts'
import { STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { textOfParse } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT, Fields } from '../wire/messages.ts'
import type { SessionContext } from './context.ts'
import { RECORDING_BYTES_MAX } from './replay/recording.ts'

/** After this many scans for one message, a further change of the catalog no longer delays it. */
const SCANS_MAX = 3

/** Holds the messages of one session back until their long texts are scanned. */
export class LongTexts {
  readonly #session: SessionContext
  /** The texts of the current transaction, the newest first. A replay reads them again. */
  #recent: ScannedText[] = []
  #isScanning = false
  /** The text whose scan has ended without a result. */
  #failed: string | undefined
  /** The number of scans for the current message. */
  #scans = 0

  constructor(session: SessionContext) {
    this.#session = session
  }

  /** Returns the scan of a text of the current transaction, if a worker thread has scanned it. */
  find(sql: string): ScannedText | undefined {
    return this.#recent.find((each) => each.sql === sql)
  }

  /** Returns whether the current message of the client can be read now. It replaces a message that is too long. */
  isMessageReady(): boolean {
    const session = this.#session
    const { reader } = session.client
    const { type, size } = reader
    if (this.#isScanning) return session.block()
    if (size <= INLINE_BYTES_MAX || (type !== CLIENT.query && type !== CLIENT.parse)) return true
    if (size > STATEMENT_BYTES_MAX) {
      if (reader.firstByte() === undefined) return false
      reject(reader, 'long')
      return true
    }
    const whole = reader.peek(size)
    if (whole === undefined) return false
    const sql = type === CLIENT.query ? new Fields(whole).string() : textOfParse(whole)
    return sql.length <= INLINE_BYTES_MAX || this.#scan(sql) !== undefined || session.block()
  }

  /** Returns whether a statement can be judged now. A long one is scanned again if the catalog has changed since its Parse. */
  isStatementReady(statement: Statement, isCostly = false): boolean {
    const { sql = '', scanned } = statement
    if (sql.length <= INLINE_BYTES_MAX && scanned === undefined && !isCostly) return true
    if (scanned?.sql === sql && this.#isCurrent(scanned)) return true
    const current = this.#scan(sql)
    if (current !== undefined) statement.scanned = current
    return current !== undefined || this.#session.block()
  }

  /** Notes that the session has taken its current message. */
  taken(): void {
    this.#scans = 0
    this.#failed = undefined
  }

  /** Frees the texts of a transaction that has ended. */
  endTransaction(): void {
    if (this.#recent.length > 0 && this.#session.client.reader.unread === 0) this.#recent = []
  }

  /** Returns the current scan of a text. Without one it returns undefined, and resumes the session when that can go on. */
  #scan(sql: string): ScannedText | undefined {
    const session = this.#session
    if (this.#failed === sql) {
      reject(session.client.reader, 'complex')
      this.#failed = undefined
      queueMicrotask(() => session.events.onResume())
      return undefined
    }
    const known = this.find(sql)
    if (known !== undefined && this.#isCurrent(known)) return known
    this.#scans++
    void this.#run(sql, this.context())
    return undefined
  }

  async #run(sql: string, context: ScanContext): Promise<void> {
    const { destinations, ended, events } = this.#session
    this.#isScanning = true
    try {
      const scan = await destinations.catalog.scan(sql, context, ended.signal)
      // The previous text stays in any case, because an EXECUTE needs both its own text and its expansion.
      let bytes = 0
      const older = this.#recent.filter((each, at) => at === 0 || (bytes += each.sql.length) <= RECORDING_BYTES_MAX)
      this.#recent = [{ ...scan, sql, context }, ...older]
    } catch {
      this.#failed = sql
    }
    this.#isScanning = false
    events.onResume()
  }

  #isCurrent({ context: then }: ScannedText): boolean {
    const now = this.context()
    return (
      (then.catalogJson === now.catalogJson || (then.catalogJson !== undefined && this.#scans >= SCANS_MAX)) &&
      then.keyNames.all.join() === now.keyNames.all.join() &&
      then.encoding === now.encoding &&
      then.hasStandardStrings === now.hasStandardStrings
    )
  }

  /** Returns what a scan for this session depends on. */
  context(): ScanContext {
    const { catalog, keyNames } = this.#session.destinations
    const { parameters } = this.#session.server
    return {
      catalogJson: catalog.json,
      keyNames,
      keyFunctions: catalog.forSessions.keyFunctions(keyNames.all),
      localTables: catalog.forSessions.localTables,
      encoding: parameters.get('client_encoding'),
      hasStandardStrings: parameters.get('standard_conforming_strings') !== 'off',
    }
  }
}
