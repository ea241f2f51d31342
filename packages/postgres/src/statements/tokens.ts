// A small SQL tokenizer. The proxy uses it to find SET, COMMIT and the like in a client's text without the cost of a full parse.

export interface SqlToken {
  /**
   * - `name`: a keyword or identifier, in lower case, with its dots and without quotes.
   * - `string`: the value of a string literal.
   * - `opaque`: a string with backslash escapes, which are not decoded, so `text` is not its value.
   * - `parameter`: the number of `$1` and the like.
   * - `sign`: any other single character, such as punctuation or a part of an operator.
   * - `comment`: the inside of a comment.
   */
  readonly kind: 'name' | 'string' | 'opaque' | 'number' | 'parameter' | 'sign' | 'comment'
  readonly text: string
}

const SPACE = /\s+/y
const LINE_COMMENT = /--[^\n\r]*/y
const WORD = /[a-z_\x80-\xff][\w$\x80-\xff]*/iy
const DOT = /\s*\.\s*/y
const NUMBER = /-?\d[\w.]*/y
const PARAMETER = /\$\d+/y
const DOLLAR_QUOTE = /\$(?:[a-z_\x80-\xff][\w\x80-\xff]*)?\$/iy

/**
 * The tokens of SQL, as far as needed to tell statements from strings and comments. Takes any text, in linear time.
 *
 * @param backslashes whether backslashes escape in every string: `standard_conforming_strings` is off
 * @param withComments whether comments are returned too
 */
export function* sqlTokens(sql: string, backslashes: boolean, withComments = false): Generator<SqlToken, undefined> {
  let at = 0
  const take = (pattern: RegExp): string | undefined => {
    pattern.lastIndex = at
    return pattern.test(sql) ? sql.slice(at, (at = pattern.lastIndex)) : undefined
  }
  // Reads from the quote at `at` to the closing one. A doubled quote stands for one quote.
  const quoted = (escapes: boolean): string => {
    const quote = sql.charAt(at)
    const start = ++at
    while (at < sql.length && (sql[at] !== quote || sql[at + 1] === quote))
      at += sql[at] === quote || (escapes && sql[at] === '\\') ? 2 : 1
    return sql.slice(start, at++).replaceAll(quote + quote, quote)
  }
  const string = (escapes: boolean): SqlToken => {
    const text = quoted(escapes)
    return { kind: escapes && text.includes('\\') ? 'opaque' : 'string', text }
  }
  const namePart = (): string | undefined => (sql[at] === '"' ? quoted(false) : take(WORD))
  // In PostgreSQL, block comments can be nested.
  const skipComment = (): void => {
    let depth = 0
    do {
      const step = sql.startsWith('/*', at) ? 1 : sql.startsWith('*/', at) ? -1 : 0
      depth += step
      at += step === 0 ? 1 : 2
    } while (depth > 0 && at < sql.length)
  }

  while (at < sql.length) {
    let text: string | undefined
    const first = sql.charAt(at)
    // The most frequent tokens of bulk statements need no search.
    if (first === ' ') at++
    else if (first === ',' || first === '(' || first === ')') yield { kind: 'sign', text: sql.charAt(at++) }
    else if (first >= '0' && first <= '9') yield { kind: 'number', text: take(NUMBER) ?? '' }
    else if (take(SPACE) !== undefined) continue
    else if ((text = take(LINE_COMMENT)) !== undefined) {
      if (withComments) yield { kind: 'comment', text: text.slice(2) }
    } else if (sql.startsWith('/*', at)) {
      const start = at + 2
      skipComment()
      if (withComments) yield { kind: 'comment', text: sql.slice(start, at - 2) }
    } else if (sql[at] === "'") yield string(backslashes)
    else if ((text = namePart()) !== undefined) {
      while (take(DOT) !== undefined) text += `.${namePart() ?? ''}`
      // In `E'...'`, backslashes always escape.
      if ((text === 'e' || text === 'E') && sql[at] === "'") yield string(true)
      else yield { kind: 'name', text: text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase()) }
    } else if ((text = take(NUMBER)) !== undefined) yield { kind: 'number', text }
    else if ((text = take(PARAMETER)) !== undefined) yield { kind: 'parameter', text: text.slice(1) }
    else if ((text = take(DOLLAR_QUOTE)) !== undefined) {
      const found = sql.indexOf(text, at)
      const end = found < 0 ? sql.length : found
      yield { kind: 'string', text: sql.slice(at, end) }
      at = end + text.length
    } else yield { kind: 'sign', text: sql.charAt(at++) }
  }
}
