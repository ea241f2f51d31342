import { RUNS_QUERY } from './allow-list.ts'
import type { Catalog } from './catalog.ts'
import { fold, unfold } from './fold.ts'
import { isTooDeep, keywordsUsedAsNames, withQuotedNames } from './grammar.ts'
import { decodedShapeOf, scanLiterals, SHAPE_TOKEN, shapeOf } from './shape.ts'
import type { Shaped } from './shape.ts'
import { judgeByWords, ROW_LOCK } from './unparsed.ts'
import { doubtOf, judge, withCode } from './analysis.ts'
import type { StatementAnalysis } from './analysis.ts'
import { spend, withinSteps } from './work-limit.ts'

// The entry point of the statement analyzer. Tenants live in different regions, so the proxy must know whose rows a
// statement can reach before it picks a database: `select * from orders where tenant_id = 42` reaches only tenant 42.
//
// The proxy has an `Analyzer` for its snapshot of a database's schema (the catalog), and calls it before it routes a statement.
// The analysis is cached by shape: the text with placeholders for its literals. So it has no values, but pins, which say which
// literals or parameters (slots) name the tenants. A statement that may reach any tenant is called open.

export interface AnalyzedText {
  /** The analysis of the shape. All short statements of one shape share this object while it is cached. */
  readonly analysis: StatementAnalysis
  /** The values of this text's literals, to which the slots refer by index. Undefined stands for an unreadable value. */
  readonly literals: readonly (string | undefined)[]
}

/**
 * A longer text is folded before it is parsed: its repeated list items, such as the rows of a bulk INSERT, are removed. If even
 * the folded shape is longer than this, the returned analysis keeps only its first `SHOWN_CHARS` characters.
 */
const SHORT_CHARS_MAX = 16 * 1024
/** The parse tree of a longer shape can take several hundred megabytes. The 65,535 parameters that PostgreSQL allows fit. */
const SHAPE_CHARS_MAX = 1024 * 1024
const CACHE_BYTES = 8 * 2 ** 20
/** The estimated memory of a cached analysis without its text, of each pin, and of each slot. */
const [ANALYSIS_BYTES, PIN_BYTES, SLOT_BYTES] = [1_000, 400, 64]
/** The work limit of `analyzeBriefly`. A step is about one visited node of a parse tree. A SELECT of 500 qualified columns fits. */
const BRIEF_STEPS_MAX = 12_000
const PARSER_STEPS_PER_TOKEN = 2
const SHOWN_CHARS = 200
const HAS_DO = /(?:^|;)\s*do\b/i
const HAS_PREPARE = /(?:^|;)\s*prepare\b/i
/**
 * Matches any text that may itself use an advisory lock, a row lock, LISTEN or NOTIFY. Each database has these for itself, so
 * such a statement may have to run in one agreed region, the home. A name with Unicode escapes (`U&"`) could spell any of them.
 */
export const MAY_NEED_HOME = new RegExp(`advisory_(?:xact_)?lock|notify|listen|u&"|${ROW_LOCK.source}`, 'i')

/** Whether a string literal may be code: in a DO block, or for a function that runs SQL, such as `query_to_xml`. */
const hasCodeInLiterals = (shape: string): boolean => HAS_DO.test(shape) || RUNS_QUERY.test(shape)

/** Estimates the memory of a cached analysis. `probePlan` has the conditions from which queries for its tenants are built. */
const bytesOf = ({ shape, pins, probePlan }: StatementAnalysis): number =>
  (probePlan ? probePlan.uses.length * PIN_BYTES + probePlan.size * 2 * SLOT_BYTES : 0) +
  pins.reduce((sum, { slots }) => sum + PIN_BYTES + slots.length * SLOT_BYTES, ANALYSIS_BYTES + 2 * shape.length)

/** Analyzes statements against one snapshot of a database's schema. */
export class Analyzer {
  /**
   * Some function, view, trigger or policy matches {@link MAY_NEED_HOME}, so a statement may need the home without showing it.
   */
  readonly hasCodeOfHome: boolean
  readonly #catalog: Catalog
  /** Why any expression in this schema may reach any tenant, if so, as when a cast reads a tenant table. */
  readonly #schemaDoubt: string | undefined
  /** Keywords of the parser that are ordinary names in this database, such as `system_user` on PostgreSQL 15. */
  readonly #keywordNames: readonly string[]
  readonly #cacheBytes: number
  readonly #cache = new Map<string, StatementAnalysis>()
  #bytes = 0

  constructor(catalog: Catalog, cacheBytes = CACHE_BYTES) {
    this.#catalog = catalog
    this.#schemaDoubt = doubtOf(catalog)
    this.#keywordNames = keywordsUsedAsNames(catalog)
    this.#cacheBytes = cacheBytes
    const tables = [...catalog.tables.values()].flat()
    const code = [...[...catalog.routines.values()].flat(), ...tables.flatMap(({ hooks }) => hooks)]
    const sources = [...code.map(({ source }) => source), ...tables.map(({ stored }) => stored.view)]
    this.hasCodeOfHome = sources.some((source) => MAY_NEED_HOME.test(source ?? ''))
  }

  /**
   * Returns the analysis of a text, and never throws. A text that cannot be parsed is open, and its effects are estimated from
   * the names and keywords in it (`judgeByWords`). A text of megabytes takes seconds, so a server must not analyze it in its main
   * thread.
   *
   * @param sql one statement or several. A lone surrogate stands for a byte that could not be decoded.
   * @param hasStandardStrings the session's `standard_conforming_strings`
   * @param shapeCharsMax the length of the longest shape that is parsed
   */
  analyze(sql: string, hasStandardStrings = true, shapeCharsMax: number = SHAPE_CHARS_MAX): AnalyzedText {
    if (sql.includes('\0')) return this.#withoutShape(sql, 'has a text that the proxy does not know')
    const isLong = sql.length > SHORT_CHARS_MAX
    const folded = isLong ? fold(sql, hasStandardStrings) : undefined
    const shaped = isLong ? folded : shapeOf(sql, hasStandardStrings)
    if (shaped === undefined) return this.#withoutShape(sql, 'has a quote or comment that cannot be read')
    const { shape, literals } = shaped
    let analysis = this.#cache.get(shape)
    if (analysis === undefined) {
      // The cache gets a clone of the shape, because in V8 a substring keeps the whole original text in memory.
      analysis = this.#judge({ ...shaped, shape: structuredClone(shape) }, shapeCharsMax)
      // `withCode` scans the query of a PREPARE for advisory locks and other features that each database has for itself.
      if (HAS_PREPARE.test(shape) && analysis.isUnparsed !== true) analysis = withCode(analysis, [shape], this.#catalog)
      // The code of DO or `query_to_xml` is a literal, so its analysis holds for no other statement of the shape.
      if (hasCodeInLiterals(shape))
        analysis = this.#withCodeInLiterals(analysis, sql, hasStandardStrings, shapeCharsMax)
      else if (shape.length <= shapeCharsMax) this.#addToCache(analysis)
    }
    if (folded === undefined) return { analysis, literals }
    if (shape.length > SHORT_CHARS_MAX) analysis = { ...analysis, shape: structuredClone(shape.slice(0, SHOWN_CHARS)) }
    // Two results do not survive folding. The probe plan (queries that find the statement's tenants) refers to the literals of
    // the folded shape, where one row may stand for many. `shadowedSql` checks that DDL changes only a temporary table, but one
    // folded statement may stand for several, of which only the first would find that table.
    return unfold({ ...analysis, probePlan: undefined, shadowedSql: undefined }, folded, sql, hasStandardStrings)
  }

  /** Like {@link analyze} for a short text, but returns undefined instead of doing more work than a main thread can afford. */
  analyzeBriefly(sql: string, hasStandardStrings = true): AnalyzedText | undefined {
    return withinSteps(BRIEF_STEPS_MAX, () => this.analyze(sql, hasStandardStrings))
  }

  /** Caches the analysis that a worker thread's analyzer of the same catalog has made for a text of at most 16 KiB. */
  adopt(analysis: StatementAnalysis): void {
    const { shape, isUnparsed } = analysis
    if (isUnparsed !== true && !hasCodeInLiterals(shape) && !this.#cache.has(shape)) this.#addToCache(analysis)
  }

  #withoutShape(sql: string, why: string): AnalyzedText {
    return { analysis: judgeByWords(sql, '', why, this.#catalog), literals: [] }
  }

  #judge(shaped: Shaped, shapeCharsMax: number): StatementAnalysis {
    const { shape } = shaped
    const byWords = (why: string): StatementAnalysis => judgeByWords(shape, shape, why, this.#catalog)
    if (shape.length > shapeCharsMax)
      return byWords(`has more than ${shapeCharsMax} characters beside its literals and repetitions`)
    if (!shape.isWellFormed()) return byWords('has a name that is not in UTF-8')
    if (isTooDeep(shape)) return byWords('is nested too deeply')
    // The parser cannot be interrupted, so its work is counted in advance.
    spend(PARSER_STEPS_PER_TOKEN * (shape.slice(0, SHORT_CHARS_MAX).match(SHAPE_TOKEN)?.length ?? 0))
    // First try the shape with quotes around the words that are names in this database but keywords of the parser.
    for (const candidate of [withQuotedNames(shaped, this.#keywordNames), shaped]) {
      const analysis = candidate && judge(candidate, this.#catalog, this.#schemaDoubt)
      if (analysis !== undefined && analysis.isUnparsed !== true) return { ...analysis, shape }
    }
    return byWords('has a syntax error, or is nested too deeply')
  }

  #withCodeInLiterals(
    analysis: StatementAnalysis,
    sql: string,
    hasStandardStrings: boolean,
    charsMax: number,
  ): StatementAnalysis {
    // Any literal may be code. If all literals can be read, each is analyzed as code. Otherwise the words of the whole text
    // decide.
    const sources = new Set<string | undefined>()
    if (sql.length <= charsMax) scanLiterals(sql, hasStandardStrings, (value) => sources.add(value))
    if (sources.size > 0 && !sources.has(undefined)) return withCode(analysis, [...sources], this.#catalog)
    // In a string with escapes, `\n` separates two words.
    const words = sql.replaceAll(/\\[nrtf]/g, ' ')
    let byWords = judgeByWords(words, analysis.shape, 'runs code that may use any table', this.#catalog)
    // The words alone may miss a change of roles, which must run at the home (`homeOnly`). So also scan the decoded literals.
    const decoded = sql.length <= charsMax ? decodedShapeOf(sql, hasStandardStrings) : undefined
    const { changesRoles, homeOnly } = withCode(analysis, decoded?.literals ?? [], this.#catalog)
    if (changesRoles === true) byWords = { ...byWords, changesRoles, homeOnly, changesSettings: true }
    // EXECUTE may run any SQL. `unproven` keeps the statement at the owner of a tenant, and `needsLatest` off any lagging copy.
    const unproven = /\bexecute\b/i.test(words) ? 'runs code, which may write or lock any table' : analysis.unproven
    return unproven === undefined ? byWords : { ...byWords, unproven, needsLatest: true, changesSettings: true }
  }

  /** Adds an analysis, and evicts the oldest ones while the cache is too large. */
  #addToCache(analysis: StatementAnalysis): void {
    this.#cache.set(analysis.shape, analysis)
    this.#bytes += bytesOf(analysis)
    for (const [shape, oldest] of this.#cache) {
      if (this.#bytes <= this.#cacheBytes) return
      this.#cache.delete(shape)
      this.#bytes -= bytesOf(oldest)
    }
  }
}
