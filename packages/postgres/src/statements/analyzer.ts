import type { Catalog } from './catalog.ts'
import { shapeOf } from './shape.ts'
import { doubtOf, judge, unreadable, withCode } from './verdict.ts'
import type { Verdict } from './verdict.ts'

export interface Analysis {
  /** The same object for all statements of a shape, while it is cached. */
  readonly verdict: Verdict
  readonly literals: readonly (string | undefined)[]
}

/** A longer one would hold up all other sessions while it is parsed. */
const SHAPE_CHARS_MAX = 16 * 1024
const CACHE_BYTES = 8 * 2 ** 20
/** What a verdict takes beside its text, and each of its values. */
const [VERDICT_BYTES, PIN_BYTES, SLOT_BYTES] = [1_000, 400, 64]
const SHOWN_CHARS = 200
const HAS_CODE = /(?:^|;)\s*(?:(do)|prepare)\b/i
const ROW_LOCK = /\b(?:for|key)\s+(?:update|share)\b/i
/** A text without it uses no advisory lock, row lock, LISTEN or NOTIFY by itself. */
export const WORD_OF_HOME = new RegExp(`advisory_(?:xact_)?lock|notify|listen|${ROW_LOCK.source}`, 'i')

const bytesOf = ({ shape, pins }: Verdict): number =>
  pins.reduce((sum, { slots }) => sum + PIN_BYTES + slots.length * SLOT_BYTES, VERDICT_BYTES + 2 * shape.length)
/** A part of a string keeps all of it alive. */
const copyOf = (text: string): string => Buffer.from(text).toString()

const UNCLEAR_QUOTES = unreadable('', 'has an open quote or comment, a continued string, or Unicode escapes')
const OLD_STRINGS = unreadable('', 'has a backslash while standard_conforming_strings is off')
const NOT_UTF8 = unreadable('', 'is not in UTF-8')

/** Of a text that is not parsed. If it has the words of a row lock, those may be rows of any tenant. */
const unread = (verdict: Verdict, text: string): Analysis => ({
  verdict: ROW_LOCK.test(text) ? { ...verdict, locks: new Set(['tenant']) } : verdict,
  literals: [],
})

/** Judges statements by one version of a catalog. */
export class Analyzer {
  /** Some function, view or policy has a {@link WORD_OF_HOME}. */
  readonly hasCodeOfHome: boolean
  readonly #catalog: Catalog
  readonly #standingDoubt: string | undefined
  readonly #cacheBytes: number
  readonly #verdicts = new Map<string, Verdict>()
  #bytes = 0

  constructor(catalog: Catalog, cacheBytes = CACHE_BYTES) {
    this.#catalog = catalog
    this.#standingDoubt = doubtOf(catalog)
    this.#cacheBytes = cacheBytes
    const tables = [...catalog.tables.values()].flat()
    const code = [...[...catalog.routines.values()].flat(), ...tables.flatMap(({ hooks }) => hooks)]
    const sources = [...code.map(({ source }) => source), ...tables.map(({ stored }) => stored.view)]
    this.hasCodeOfHome = sources.some((source) => WORD_OF_HOME.test(source ?? ''))
  }

  /**
   * It never throws: what it cannot read is open.
   *
   * @param sql one statement or several, decoded as UTF-8
   * @param hasStandardStrings the session's `standard_conforming_strings`
   */
  analyze(sql: string, hasStandardStrings = true): Analysis {
    if (!hasStandardStrings && sql.includes('\\')) return unread(OLD_STRINGS, sql)
    if (sql.includes('\ufffd') || sql.includes('\0')) return unread(NOT_UTF8, sql)
    const shaped = shapeOf(sql)
    if (shaped === undefined) return unread(UNCLEAR_QUOTES, sql)
    const { shape, literals } = shaped
    if (shape.length > SHAPE_CHARS_MAX) {
      const why = `has more than ${SHAPE_CHARS_MAX} characters beside its literals`
      return unread(unreadable(copyOf(shape.slice(0, SHOWN_CHARS)), why), shape)
    }
    const known = this.#verdicts.get(shape)
    if (known !== undefined) return { verdict: known, literals }
    const verdict = judge({ ...shaped, shape: copyOf(shape) }, this.#catalog, this.#standingDoubt)
    const code = HAS_CODE.exec(shape)
    if (code === null) {
      this.#keep(verdict)
      return { verdict, literals }
    }
    // The code of DO is a literal, so this holds for no other statement of the shape.
    return { verdict: withCode(verdict, code[1] === undefined ? [shape] : literals, this.#catalog), literals }
  }

  #keep(verdict: Verdict): void {
    this.#verdicts.set(verdict.shape, verdict)
    this.#bytes += bytesOf(verdict)
    for (const [shape, oldest] of this.#verdicts) {
      if (this.#bytes <= this.#cacheBytes) return
      this.#verdicts.delete(shape)
      this.#bytes -= bytesOf(oldest)
    }
  }
}
