// To know which tenants a statement touches, the proxy needs the schema: tables, views and functions. This file loads that
// catalog from the reading database, where this proxy's sessions without a tenant run, and analyzes statements with it. It loads
// the catalog again when the database's fingerprint changes, a value that the proxy polls and that depends on the schema.
//
// `routing/admit.ts` analyzes statements to route them. `routing/statement-counter.ts` also analyzes a sample of those that need
// no routing, for statistics. A text that is too costly for the main thread is scanned (read and analyzed) by a worker thread.

import { systemClock, withTimeLimit } from '@meridian/loop'
import type { SeenStatements } from '@meridian/postgres/forecast'
import {
  Analyzer,
  CATALOG_FINGERPRINT_SQL,
  CATALOG_SQL,
  MAY_NEED_HOME,
  parseCatalog,
} from '@meridian/postgres/statements'
import type { AnalyzedText, Catalog } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import type { Destinations } from '../../destinations.ts'
import { ownLogin } from '../../fence-watch.ts'
import { openShared } from '../../login/proxy-login.ts'
import { ScanPool } from '../../scan/scan-pool.ts'
import { INLINE_BYTES_MAX } from '../../scan/scan.ts'
import type { Scan, ScanContext } from '../../scan/scan.ts'
import { statement } from '../../server-connection.ts'
import type { ServerConnection, ServerLogin } from '../../server-connection.ts'
import { SessionCatalog } from '../../sql/session-catalog.ts'
import type { Statement } from '../../sql/statements.ts'
import { decodeSql } from '../../wire/decode-sql.ts'
import { asBytes } from '../../wire/messages.ts'
import { unlessRefused } from '../../wire/sql-error.ts'
import type { RoutedSession } from '../routed-session.ts'
import { AnalysisCache } from './analysis-cache.ts'
import { COPY_EVERY_MS } from './copy-watch.ts'
import type { CatalogFingerprint } from './copy-watch.ts'

const LOAD_MS = 30_000
/** The pause between two loads, ms. */
const AGAIN_MS = 1_000
/** A login waits until the catalog is known to have matched the database within the last `ageMs`, but for at most `waitMs`. */
const LOGIN = { ageMs: 1_000, waitMs: 2_000 }
/** While one database owns all tenants, this many statements per second are analyzed, only for statistics. */
const SAMPLES_MAX = 200
/** The limit for the sampled texts that wait for the first catalog, characters. */
const WAITING_MAX = 64 * 1024
/** Stands for an unknown text. The analyzer assumes that it may touch any tenant. */
const UNREADABLE = '\0'

const decoded = (bytes: string): string => Buffer.from(bytes, 'latin1').toString()

/**
 * The catalog of the reading database, and its analyzer. All databases of a keyspace have the same schema, so all sessions
 * share it.
 */
export class SharedCatalog {
  /** Why the last load has failed. */
  failure: string | undefined
  /** The statistics of statements, from which the dry run of a move tells which of them the move would affect. */
  readonly seen: SeenStatements
  /**
   * The part of the catalog that sessions use without an analysis, such as the local tables and the functions that may set the
   * tenant. Local tables are those that are not replicated.
   */
  readonly forSessions = new SessionCatalog()
  readonly scanPool: ScanPool = new ScanPool()
  /** The text of the catalog, from which the workers of the pool build their own analyzers. */
  json: string | undefined
  /** The relations, by their names without the schema. */
  tables: Catalog['tables'] = new Map()
  /** When a session last created, altered or dropped a function, which may have made the catalog outdated. */
  doubtedAtMs = -Infinity
  /** When the catalog is last known to have matched the database. */
  matchedAtMs = -Infinity
  #analyzer: Analyzer | undefined
  #fingerprint: CatalogFingerprint | undefined
  #known = new AnalysisCache()
  /** The last text that was too much work for the main thread. */
  #costlySql: string | undefined
  #isSampleInWorker = false
  #nextLoadMs = -Infinity
  /** The present second, and how many samples it has had. */
  #second = 0
  #samples = 0
  /** Sampled texts that wait for the first catalog. */
  #waiting: string[] = []
  #waitingChars = 0
  readonly #closed = new AbortController()

  constructor(seen: SeenStatements) {
    this.seen = seen
  }

  /**
   * Whether the loaded catalog is known to match the database. If it differs or is missing, a load starts.
   *
   * @param fingerprint the database's fingerprint, or undefined if that is not known
   * @param login the credentials of any session
   */
  isFresh(fingerprint: CatalogFingerprint | undefined, address: string, login: ServerLogin): boolean {
    // A different fingerprint shows a change of the schema only if it was read after the catalog. An unknown one shows nothing:
    // it is no reason for a load, and no proof that the catalog is fresh.
    const own = this.#fingerprint
    if (fingerprint !== undefined && fingerprint.text === own?.text)
      this.matchedAtMs = Math.max(this.matchedAtMs, fingerprint.atMs)
    if (
      own !== undefined &&
      (fingerprint === undefined || fingerprint.text === own.text || fingerprint.atMs <= own.atMs)
    )
      return fingerprint !== undefined
    this.loadSoon(address, login)
    return false
  }

  /** Starts a load, unless one runs or has just ended. */
  loadSoon(address: string, login: ServerLogin): void {
    if (systemClock.nowMs() >= this.#nextLoadMs) void this.#load(address, login)
  }

  /** Notes that a session has changed a function, so that later logins wait for a newer fingerprint. */
  doubt(): void {
    this.doubtedAtMs = systemClock.nowMs()
  }

  /**
   * Analyzes a statement. Returns undefined until a catalog is loaded, and for a statement that {@link needsWorker}.
   *
   * @param server the connection whose settings tell how to read the text
   */
  analyze(prepared: Statement, { parameters }: ServerConnection): AnalyzedText | undefined {
    // `scanned` is a worker thread's result for this statement. `analyzeBriefly` gives up if the text needs too much work.
    const { scanned } = prepared
    if (scanned !== undefined && scanned.sql === prepared.sql) return scanned.analyzed
    let analyzed = this.#known.get(prepared)
    if (analyzed !== undefined) return analyzed
    const { sql = UNREADABLE } = prepared
    if (sql === this.#costlySql) return undefined
    const text = decodeSql(sql, parameters.get('client_encoding'))
    analyzed = this.#analyzer?.analyzeBriefly(text, parameters.get('standard_conforming_strings') !== 'off')
    if (analyzed !== undefined) this.#known.add(prepared, analyzed)
    if (analyzed === undefined && this.#analyzer !== undefined) this.#costlySql = sql
    return analyzed
  }

  /** Whether `analyze` has just given up on this statement, which a worker thread has to scan instead. */
  needsWorker({ sql }: Statement): boolean {
    return sql !== undefined && sql === this.#costlySql
  }

  /**
   * Scans a text in a worker thread. The analysis of a short text then serves all statements that differ from it only in their
   * literals.
   */
  async scan(sql: string, context: ScanContext, signal: AbortSignal): Promise<Scan> {
    const scan = await this.scanPool.scan(sql, context, signal)
    if (sql.length <= INLINE_BYTES_MAX && scan.analyzed !== undefined && context.catalogJson === this.json)
      this.#analyzer?.adopt(scan.analyzed.analysis)
    if (sql === this.#costlySql) this.#costlySql = undefined
    return scan
  }

  /** Analyzes a text for statistics in a worker thread. Returns undefined if that fails, or another such text is there. */
  async sampleInWorker(sql: string, context: ScanContext): Promise<AnalyzedText | undefined> {
    if (this.#isSampleInWorker) return undefined
    this.#isSampleInWorker = true
    const scan = await this.scan(sql, context, this.#closed.signal).catch(() => undefined)
    this.#isSampleInWorker = false
    return scan?.analyzed
  }

  /**
   * Whether a statement may use an advisory lock, a row lock, LISTEN or NOTIFY. Databases do not share these, so the
   * statement may have to run in one agreed database, the home. This is far cheaper than `analyze`: it only searches for such
   * words, in the text (`hasWordOfHome`) and in all stored code (`hasCodeOfHome`).
   */
  mayNeedHome({ sql = '', scanned }: Statement): boolean {
    return (
      this.#analyzer?.hasCodeOfHome === true || (scanned?.sql === sql ? scanned.hasWordOfHome : MAY_NEED_HOME.test(sql))
    )
  }

  /** Whether the next statement may be analyzed for statistics, of which there are at most `SAMPLES_MAX` per second. */
  takesSample(nowMs: number): boolean {
    const second = Math.floor(nowMs / 1000)
    if (second !== this.#second) [this.#second, this.#samples] = [second, 0]
    return ++this.#samples <= SAMPLES_MAX
  }

  /** Analyzes a statement for statistics. If there is no catalog yet, the statement is counted as soon as there is one. */
  analyzeSample(prepared: Statement, server: ServerConnection): AnalyzedText | undefined {
    const { sql = '' } = prepared
    if (sql.length > INLINE_BYTES_MAX && prepared.scanned?.analyzed === undefined) return undefined
    const analyzed = this.analyze(prepared, server)
    if (this.#analyzer === undefined && (this.#waitingChars += sql.length + 1) <= WAITING_MAX) this.#waiting.push(sql)
    return analyzed
  }

  close(): void {
    this.#closed.abort()
    this.scanPool.close()
  }

  /**
   * Loads the catalog on a connection of its own: reading a view's text waits for table locks, which must not delay the polls of
   * the database, on which all sessions depend.
   */
  async #load(address: string, login: ServerLogin): Promise<void> {
    this.#nextLoadMs = Infinity
    const atMs = systemClock.nowMs()
    const read = async (signal: AbortSignal): Promise<void> => {
      const server = await openShared(address, ownLogin(login, 'meridian catalog'), signal)
      try {
        const ask = async (sql: string): Promise<string> =>
          (await server.ask([statement(asBytes(sql), [])], signal))[0]?.[0] ?? ''
        // A database without Meridian's schema has no fingerprint. A session's first statement reports that problem.
        const text = (await ask(CATALOG_FINGERPRINT_SQL).catch(unlessRefused)) ?? ''
        await this.forSessions.read(server, signal)
        const json = decoded(await ask(CATALOG_SQL))
        const catalog = parseCatalog(json)
        const analyzer = (this.#analyzer = new Analyzer(catalog))
        this.tables = catalog.tables
        // An unchanged text keeps its old string, so that comparisons with it stay cheap.
        if (json !== this.json) this.json = json
        this.seen.useCatalog(this.json)
        this.#fingerprint = { text, atMs }
        this.matchedAtMs = atMs
        this.#known = new AnalysisCache()
        for (const sql of this.#waiting.splice(0)) {
          const analyzed = analyzer.analyzeBriefly(decoded(sql))
          if (analyzed !== undefined) this.seen.note(analyzed.analysis)
        }
      } finally {
        server.close()
      }
    }
    this.failure = await withTimeLimit(systemClock, LOAD_MS, read, this.#closed.signal).then(() => undefined, messageOf)
    this.#nextLoadMs = systemClock.nowMs() + AGAIN_MS
  }
}

/** Whether the shared catalog matches the reading database. @param sinceMs the match must have been seen at this time or later */
export function isCatalogFresh({ destinations, upstream, server }: RoutedSession, sinceMs?: number): boolean {
  const { address = server.address } = destinations.reading
  const { login } = upstream.options
  const fingerprint = destinations.watch(address, login).copy.fingerprint(systemClock.nowMs(), sinceMs)
  return destinations.catalog.isFresh(fingerprint, address, login)
}

/**
 * Delays a login until the catalog has the database's present functions. The proxy must know them from the session's first
 * statement on, because a call such as `SELECT log_in('ann')` may set the tenant.
 *
 * @param address the database at which the session has just logged in
 * @throws Error if there is no catalog at all; the reason of `signal`
 */
export async function awaitCatalog(
  { destinations, login, holdMs }: { destinations: Destinations; login: ServerLogin; holdMs: number },
  address: string,
  signal: AbortSignal,
): Promise<void> {
  const { catalog } = destinations
  const startMs = systemClock.nowMs()
  const sinceMs = Math.max(startMs - LOGIN.ageMs, catalog.doubtedAtMs)
  const { address: reading = address } = destinations.reading
  for (let nowMs = startMs; ; nowMs = systemClock.nowMs()) {
    // `watch` is the proxy's monitoring connection to a database. Its `copy` polls the state of replication, and the
    // fingerprint.
    const { copy, failure } = destinations.watch(reading, login)
    const hasAnswered = (copy.view?.polledAtMs ?? -Infinity) > startMs - LOGIN.waitMs
    // No session can do without a catalog, so the first one comes from the login's database if the reading database is silent.
    // Afterwards, an old catalog is better than a blocked login. So the wait also ends if a poll or a load has failed, if the
    // reading database is another one and is silent, or after `LOGIN.waitMs`.
    if (!catalog.forSessions.isRead) {
      if (nowMs - startMs > holdMs)
        throw new Error(`the proxy cannot read the catalog: ${catalog.failure ?? 'it has no answer yet'}`)
      catalog.loadSoon(hasAnswered ? reading : address, login)
    } else if (
      (failure ?? catalog.failure) !== undefined ||
      !(hasAnswered || reading === address) ||
      catalog.isFresh(copy.fingerprint(nowMs, sinceMs), reading, login) ||
      nowMs - startMs > LOGIN.waitMs
    )
      return
    // Ask for a poll, and sleep until its result arrives or the interval has passed.
    await copy.next('reader', startMs, COPY_EVERY_MS, signal)
    signal.throwIfAborted()
  }
}

/** Whether a session's `client_encoding` is UTF-8. */
export const isUtf8 = (parameters: ReadonlyMap<string, string>): boolean => parameters.get('client_encoding') === 'UTF8'
