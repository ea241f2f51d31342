/** An SQL text, cut into what all its runs share and what differs. */
export interface Shaped {
  /** Still SQL: each string is `''`, each number `1`, and each comment a space. */
  readonly shape: string
  /** Their values. Undefined for a string with escapes. */
  readonly literals: readonly (string | undefined)[]
  /** Where they are in the shape. */
  readonly starts: readonly number[]
}

const [QUOTE, DOUBLE_QUOTE, DOLLAR, AMPERSAND, STAR, MINUS, SLASH, BACKSLASH, LETTER_E, LETTER_U] =
  Buffer.from(`'"$&*-/\\eu`)
const LOWER_CASE = 32

const isDigit = (code: number): boolean => code >= 48 && code <= 57
const beginsWord = (code: number): boolean =>
  ((code | LOWER_CASE) >= 97 && (code | LOWER_CASE) <= 122) || code === 95 || code >= 128

const NUMBER = /0[xob]\w*|[\d_]+(?:\.(?!\.)[\d_]*)?(?:e[+-]?[\d_]+)?/iy
const DOLLAR_TAG = /\$(?:[A-Za-z_\x80-\uffff][\w\x80-\uffff]*)?\$/y
const REST_OF_LINE = /[^\n\r]*/y

/** Where a match that begins at `at` ends; 0 without one. */
function endOf(pattern: RegExp, sql: string, at: number): number {
  pattern.lastIndex = at
  return pattern.test(sql) ? pattern.lastIndex : 0
}

function endOfComment(sql: string, start: number): number {
  let depth = 0
  for (let at = start; at < sql.length; at += 1) {
    const step = sql.startsWith('/*', at) ? 1 : sql.startsWith('*/', at) ? -1 : 0
    if (step === 0) continue
    at += 1
    depth += step
    if (depth === 0) return at + 1
  }
  return 0
}

function endOfString(sql: string, quote: number): number {
  let end = sql.indexOf("'", quote + 1) + 1
  while (end > 0 && sql.charCodeAt(end) === QUOTE) end = sql.indexOf("'", end + 1) + 1
  return end
}

function endOfEscapedString(sql: string, quote: number): number {
  for (let at = quote + 1; at < sql.length; at += 1) {
    const code = sql.charCodeAt(at)
    if (code === BACKSLASH || (code === QUOTE && sql.charCodeAt(at + 1) === QUOTE)) at += 1
    else if (code === QUOTE) return at + 1
  }
  return 0
}

/**
 * Reads as PostgreSQL does with `standard_conforming_strings`. Undefined where the two might disagree: for a quote or
 * comment without an end, a string that is continued on the next line, and Unicode escapes.
 */
export function shapeOf(sql: string): Shaped | undefined {
  const literals: (string | undefined)[] = []
  const starts: number[] = []
  let shape = ''
  let copied = 0
  let followsString = false
  for (let at = 0, end = 0; at < sql.length; at = end) {
    const code = sql.charCodeAt(at)
    end = at + 1
    if (code <= 32) continue
    let next = sql.charCodeAt(end)
    let literal: string | undefined
    let stand: "''" | '1' | ' ' | undefined
    if (code === DOUBLE_QUOTE) end = sql.indexOf('"', end) + 1
    else if (code === QUOTE) {
      end = endOfString(sql, at)
      literal = sql.slice(at + 1, end - 1).replaceAll("''", "'")
      stand = "''"
    } else if (next === QUOTE && (code | LOWER_CASE) === LETTER_E) {
      end = endOfEscapedString(sql, end)
      const inner = sql.slice(at + 2, end - 1)
      literal = inner.includes('\\') ? undefined : inner.replaceAll("''", "'")
      stand = "''"
    } else if (beginsWord(code)) {
      if (next === AMPERSAND && (code | LOWER_CASE) === LETTER_U) return undefined
      while (beginsWord(next) || isDigit(next) || next === DOLLAR) next = sql.charCodeAt((end += 1))
    } else if (isDigit(code)) {
      end = endOf(NUMBER, sql, at)
      literal = sql.slice(at, end)
      stand = '1'
    } else if (code === DOLLAR && isDigit(next)) {
      while (isDigit(sql.charCodeAt(end))) end += 1
    } else if (code === DOLLAR) {
      const inner = endOf(DOLLAR_TAG, sql, at)
      const close = inner === 0 ? -1 : sql.indexOf(sql.slice(at, inner), inner)
      if (close < 0) return undefined
      end = close + inner - at
      literal = sql.slice(inner, close)
      stand = "''"
    } else if (code === MINUS && next === MINUS) {
      end = endOf(REST_OF_LINE, sql, at)
      stand = ' '
    } else if (code === SLASH && next === STAR) {
      end = endOfComment(sql, at)
      stand = ' '
    }
    if (end === 0 || (followsString && stand === "''")) return undefined
    if (stand !== ' ') followsString = stand === "''"
    if (stand === undefined) continue
    shape += sql.slice(copied, at)
    copied = end
    if (stand !== ' ') {
      starts.push(shape.length)
      literals.push(literal)
    }
    shape += stand
  }
  return { shape: shape + sql.slice(copied), literals, starts }
}
