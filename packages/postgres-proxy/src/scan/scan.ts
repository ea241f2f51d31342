// The messages between the proxy and its worker threads. A worker scans a long SQL text once, and returns everything that
// routing needs, so that the main thread, which all sessions share, does not have to parse it.

import type { AnalyzedText } from '@meridian/postgres/statements'
import type { KeyNames } from '../login/key-names.ts'
import type { SettingChanges } from '../routing/facts/settings.ts'
import type { Ending, KeyFunctions, SqlEffects } from '../sql/effects.ts'
import type { SqlShape } from '../sql/shape.ts'

/** The longest text of a statement that the main thread reads by itself, bytes. */
export const INLINE_BYTES_MAX: number = 16 * 1024

/** Everything besides the text that the result of a scan depends on. */
export interface ScanContext {
  /** The catalog, which is the database's schema as the analyzer needs it, in JSON. Undefined while none is loaded. */
  readonly catalogJson: string | undefined
  /** The settings that name the tenant, and the stored functions that may set them. */
  readonly keyNames: KeyNames
  readonly keyFunctions: KeyFunctions | undefined
  /** The tables that are not replicated, so that each region has its own rows. */
  readonly localTables: ReadonlySet<string>
  /** The session's `client_encoding` and `standard_conforming_strings`, which decide how the text is read. */
  readonly encoding: string | undefined
  readonly hasStandardStrings: boolean
}

/** What the proxy needs to know about the text of a long statement. */
export interface Scan {
  /** What the text does to settings, and so to the session's tenant. */
  readonly effects: SqlEffects | undefined
  /** The text's transaction control, such as BEGIN or SAVEPOINT. */
  readonly shape: SqlShape
  /** Set if the text's first statement is COMMIT or ROLLBACK. */
  readonly ending: Ending | undefined
  /** A phrase such as `uses NOTIFY`, if the text uses something that each region's database has for itself. */
  readonly localUse: string | undefined
  /** The text names the system catalog of types. That matters because the OIDs of types differ between databases. */
  readonly isAboutTypes: boolean
  /** The text may create session state that cannot move to another database, such as a temporary table. */
  readonly makesObstacle: boolean
  /** The text has a word that suggests a lock, LISTEN or NOTIFY, which may need the database that owns the global tables. */
  readonly hasWordOfHome: boolean
  /** The names in the text's PREPARE statements. */
  readonly prepares: readonly string[]
  /** The names in the text's EXECUTE statements. */
  readonly executes: readonly string[]
  /** Whether the text may switch to SERIALIZABLE, or away from `meridian.rows = owned`, before its own later statements. */
  readonly settingChanges: SettingChanges
  /** Which tables and tenants the text reads and writes. Undefined while no catalog is loaded. */
  readonly analyzed: AnalyzedText | undefined
}

/** A long text with the result of its scan. */
export interface ScannedText extends Scan {
  readonly sql: string
  readonly context: ScanContext
}

/** The message to a worker. Its `catalogJson` is undefined if the worker has that catalog already. */
export interface ScanRequest extends ScanContext {
  /** The SQL text, with one character for each byte. */
  readonly sql: string
  /**
   * A text that is longer than this without its literals and repeated list items is not parsed, but judged only by its words.
   * Undefined stands for the analyzer's own limit.
   */
  readonly shapeCharsMax: number | undefined
}

/** The message from a worker. */
export interface ScanResponse {
  readonly scan: Scan
  /** The size of the worker's heap and buffers. Its parser's memory grows in proportion. */
  readonly memoryBytes: number
}
