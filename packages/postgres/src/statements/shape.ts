// A lexer that separates an SQL text into its literals and the rest, its shape. `where id = 42` and `where id = 7` both
// have the shape `where id = 1`, so the proxy parses and analyzes them only once. A shape also has no values, so
// reports may show it.

/** An SQL text, cut into what all its runs share and what differs. */
export interface Shaped {
  /** The SQL with `''` for each string, `1` for each number, and a space for each comment. */
  readonly shape: string
  /** The values of the literals. A value is undefined if it has escapes, or characters that could not be decoded. */
  readonly literals: readonly (string | undefined)[]
  /** The offset of each literal's placeholder in the shape. */
  readonly starts: readonly number[]
}

const [QUOTE, DOUBLE_QUOTE, DOLLAR, AMPERSAND, STAR, MINUS, SLASH, BACKSLASH, LETTER_E, LETTER_U, EQUALS, SPACE] =
  Buffer.from(`'"$&*-/\\eu= `)
const LOWER_CASE = 32

const isDigit = (code: number): boolean => code >= 48 && code <= 57
const beginsWord = (code: number): boolean =>
  ((code | LOWER_CASE) >= 97 && (code | LOWER_CASE) <= 122) || code === 95 || code >= 128

const NUMBER = /0[xob]\w*|[\d_]+(?:\.(?!\.)[\d_]*)?(?:e[+-]?[\d_]+)?/iy
/** ORMs write this for an empty list. It stays in the shape, which would otherwise be that of `1=1`. */
const NEVER_TRUE = /(?:1 ?= ?0|0 ?= ?1)(?![\w.])/y
/** The proxy refuses such a password, so its shape has `'md5'` in place of the hash. */
const MD5_PASSWORD = /\bpassword\s*E?'md5[\da-f]{32}'$/i
const DOLLAR_TAG = /\$(?:[A-Za-z_\x80-\uffff][\w\x80-\uffff]*)?\$/y
const REST_OF_LINE = /[^\n\r]*/y
const SPACES = /[ \t\n\r\f\v]*/y
const UESCAPE = /\s*uescape\s*'([^'])'/iy
/** The pieces of a shape are joined in groups of this size, because millions of small strings take far more memory than their text. */
const PIECES_MAX = 4096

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

/** PostgreSQL joins two strings that only white space with a line break separates. Returns where the second one begins, or 0. */
function continuationAfter(sql: string, end: number): number {
  const code = sql.charCodeAt(end)
  if (code > 32 && code !== MINUS) return 0
  let at = endOf(SPACES, sql, end)
  while (sql.startsWith('--', at)) at = endOf(SPACES, sql, endOf(REST_OF_LINE, sql, at))
  return sql.charCodeAt(at) === QUOTE && /[\n\r]/.test(sql.slice(end, at)) ? at : 0
}

const ESCAPE = /''|\\(?:([0-7]{1,3})|(x[\da-fA-F]{1,2}|u[\da-fA-F]{4}|U000[\da-fA-F]{5})|([^]))/g
const CONTROL_CHARACTERS: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' }

/** Decodes the content of `E'...'`. An escaped byte above 127 is taken for a character, whatever the server's encoding. */
const decodeEscapes = (text: string): string =>
  text.replaceAll(ESCAPE, (_, octal?: string, hex?: string, other: string = "'") => {
    if (octal !== undefined) return String.fromCodePoint(Number.parseInt(octal, 8))
    if (hex !== undefined) return String.fromCodePoint(Number.parseInt(hex.slice(1), 16))
    return CONTROL_CHARACTERS[other] ?? other
  })

/** Reads a string with its continuations. `end` is 0 if the string is not closed. */
function readString(
  sql: string,
  quote: number,
  hasEscapes: boolean,
  decode?: (text: string) => string,
): { end: number; literal: string | undefined } {
  let [at, end, text] = [quote, 0, '']
  do {
    end = hasEscapes ? endOfEscapedString(sql, at) : endOfString(sql, at)
    text += sql.slice(at + 1, end - 1)
  } while (end > 0 && (at = continuationAfter(sql, end)) > 0)
  return { end, literal: hasEscapes && text.includes('\\') ? decode?.(text) : text.replaceAll("''", "'") }
}

/** Reads `U&'...'` or `U&"..."` with its UESCAPE clause, and decodes it. `end` is 0 if that is not possible. */
function readUnicode(sql: string, quote: number): { end: number; literal: string } {
  let [end, text] = [quote, '']
  if (sql.charCodeAt(quote) === QUOTE) ({ end, literal: text = '' } = readString(sql, quote, false))
  else {
    while (end > 0 && sql.charCodeAt(end) === DOUBLE_QUOTE) end = sql.indexOf('"', end + 1) + 1
    text = sql.slice(quote + 1, end - 1).replaceAll('""', '"')
  }
  const clauseEnd = end === 0 ? 0 : endOf(UESCAPE, sql, end)
  const escape = clauseEnd === 0 ? '\\' : sql.charAt(clauseEnd - 2)
  const sign = RegExp.escape(escape)
  const escapes = new RegExp(`${sign}(?:${sign}|([\\da-fA-F]{4}|\\+(?:0[\\da-fA-F]|10)[\\da-fA-F]{4}))`, 'g')
  const literal = text.replaceAll(escapes, (_, hex?: string) =>
    hex === undefined ? escape : String.fromCodePoint(Number.parseInt(hex, 16)),
  )
  return { end: clauseEnd || end, literal }
}

/**
 * Returns the shape of a text, and calls `onLiteral` with the value of each literal and its position in the shape. The result is
 * undefined if the literals cannot be told from the rest, as when a quote or a comment has no end.
 *
 * @param hasStandardStrings the session's `standard_conforming_strings`
 * @param decode gives the value of a string with escapes, which is otherwise undefined
 */
export function scanLiterals(
  sql: string,
  hasStandardStrings: boolean,
  onLiteral: (value: string | undefined, start: number) => void,
  decode?: (text: string) => string,
): string | undefined {
  const pieces: string[] = []
  let [shape, length, copied] = ['', 0, 0]
  let [followsString, followsUnicode] = [false, false]
  for (let at = 0, end = 0; at < sql.length; at = end) {
    const code = sql.charCodeAt(at)
    end = at + 1
    if (code <= 32) continue
    let next = sql.charCodeAt(end)
    let literal: string | undefined
    let placeholder: string | undefined
    const isUnicode = next === AMPERSAND && (code | LOWER_CASE) === LETTER_U && /['"]/.test(sql.charAt(at + 2))
    if (code === DOUBLE_QUOTE) end = sql.indexOf('"', end) + 1
    else if (code === QUOTE || (next === QUOTE && (code | LOWER_CASE) === LETTER_E)) {
      ;({ end, literal } =
        code === QUOTE ? readString(sql, at, !hasStandardStrings, decode) : readString(sql, end, true, decode))
      placeholder = literal?.length === 35 && MD5_PASSWORD.test(sql.slice(Math.max(0, at - 40), end)) ? "'md5'" : "''"
    } else if (isUnicode) {
      ;({ end, literal } = readUnicode(sql, at + 2))
      placeholder = sql.charCodeAt(at + 2) === QUOTE ? "''" : ` "${literal.replaceAll('"', '""')}" `
    } else if (beginsWord(code)) {
      while (beginsWord(next) || isDigit(next) || next === DOLLAR) next = sql.charCodeAt((end += 1))
      // This UESCAPE clause has a form that `readUnicode` does not know, so the token before it was decoded wrongly.
      if (followsUnicode && sql.slice(at, end).toLowerCase() === 'uescape') return undefined
    } else if (isDigit(code) && (next === EQUALS || next === SPACE) && endOf(NEVER_TRUE, sql, at) > 0) {
      end = NEVER_TRUE.lastIndex
    } else if (isDigit(code)) {
      end = endOf(NUMBER, sql, at)
      literal = sql.slice(at, end)
      placeholder = '1'
    } else if (code === DOLLAR && isDigit(next)) {
      while (isDigit(sql.charCodeAt(end))) end += 1
    } else if (code === DOLLAR) {
      const inner = endOf(DOLLAR_TAG, sql, at)
      const close = inner === 0 ? -1 : sql.indexOf(sql.slice(at, inner), inner)
      if (close < 0) return undefined
      end = close + inner - at
      literal = sql.slice(inner, close)
      placeholder = "''"
    } else if (code === MINUS && next === MINUS) {
      end = endOf(REST_OF_LINE, sql, at)
      placeholder = ' '
    } else if (code === SLASH && next === STAR) {
      end = endOfComment(sql, at)
      placeholder = ' '
    }
    // 0 means an unclosed quote or comment. Two strings in a row could be read as one once they are replaced.
    if (end === 0 || (followsString && placeholder === "''")) return undefined
    if (placeholder !== ' ') {
      followsString = placeholder === "''"
      followsUnicode = isUnicode
    }
    if (placeholder === undefined) continue
    length += at - copied
    if (placeholder === '1' || placeholder === "''")
      onLiteral(literal?.isWellFormed() === true ? literal : undefined, length)
    length += placeholder.length
    if (pieces.push(sql.slice(copied, at), placeholder) >= PIECES_MAX) shape += pieces.splice(0).join('')
    copied = end
  }
  return shape + pieces.join('') + sql.slice(copied)
}

/** Returns the shape of a text with all its literals. See {@link scanLiterals}. */
export function shapeOf(sql: string, hasStandardStrings = true, decode?: (text: string) => string): Shaped | undefined {
  const literals: (string | undefined)[] = []
  const starts: number[] = []
  const shape = scanLiterals(
    sql,
    hasStandardStrings,
    (value, start) => {
      literals.push(value)
      starts.push(start)
    },
    decode,
  )
  return shape === undefined ? undefined : { shape, literals, starts }
}

/** Like {@link shapeOf}, but also decodes strings with escapes. Their values serve to find keywords, and must not name a tenant. */
export const decodedShapeOf = (sql: string, hasStandardStrings = true): Shaped | undefined =>
  shapeOf(sql, hasStandardStrings, decodeEscapes)

/** Matches a quoted name, a word, a parameter or any other character of a shape. Copy it before you use its `lastIndex`. */
export const SHAPE_TOKEN: RegExp = /(?:"[^"]*")+|[A-Za-z_\x80-\uffff][\w$\x80-\uffff]*|\$\d+|''|\S/g
