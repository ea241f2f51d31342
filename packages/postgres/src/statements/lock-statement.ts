// Recognizes the statements that do nothing but take or release advisory locks, such as
// `SELECT pg_try_advisory_xact_lock(hashtext($1)) AS got`. They use no rows, so another connection can run them.
// The proxy runs them all in one region's database, so that sessions in different regions exclude each other.

import { sqlTokens } from './tokens.ts'

const TEXT_BYTES_MAX = 4096
const LOCK_FUNCTION = /^pg_(?:(?:try_)?advisory_(?:xact_)?lock(?:_shared)?|advisory_unlock(?:_shared|_all)?)$/
/**
 * The keywords, types and functions that a lock's key or the result may be computed with. None of them reads a table. `x` is
 * the prefix of a hexadecimal bit string, as in `x'1f'`.
 */
const WORDS: ReadonlySet<string> = new Set(
  `as cast case when then else end and or not is null true false coalesce x
  bigint int8 integer int int4 smallint int2 numeric bit text varchar bytea uuid bool boolean oid regclass
  hashtext hashtextextended hashint4 hashint8 hashint8extended uuid_hash uuid_hash_extended md5 sha224 sha256 crc32
  abs mod concat concat_ws lower upper left right lpad substr substring replace translate encode decode convert_to
  current_database current_schema`.split(/\s+/),
)

export interface LockStatement {
  readonly takesSessionLock: boolean
  readonly takesTransactionLock: boolean
}

/**
 * Returns which locks a text takes, or undefined unless it is a SELECT that only takes or releases advisory locks.
 */
export function lockStatementIn(sql: string): LockStatement | undefined {
  if (sql.length > TEXT_BYTES_MAX || !/advisory_/i.test(sql)) return undefined
  // Where a string ends depends on `standard_conforming_strings` only if a backslash precedes a quote.
  if (sql.includes("\\'")) return undefined
  const [first, ...tokens] = sqlTokens(sql, false)
  if (first?.text !== 'select') return undefined
  // Literals and parameters become `?`, so that their content is never taken for a name or for punctuation (a `sign`).
  const words = tokens.map(({ kind, text }) =>
    kind === 'name' || kind === 'sign' ? text.replace(/^pg_catalog\./, '') : '?',
  )
  const isCall = (at: number): boolean => LOCK_FUNCTION.test(words[at] ?? '') && words[at + 1] === '('
  let [depth, hasFrom] = [0, false]
  // Make sure that the text reads no table. FROM is allowed only before a lock function, and without a second item. Every other
  // name must be a lock function, one of `WORDS`, or an alias.
  for (const [at, word] of words.entries()) {
    if (word === '(') depth++
    else if (word === ')') depth--
    else if (word === ',' && depth === 0 && hasFrom) return undefined
    else if (word === 'from' && isCall(at + 1)) hasFrom = true
    else if (tokens[at]?.kind === 'name' && !isCall(at) && !WORDS.has(word)) {
      // An alias follows AS, or stands between a closing parenthesis and the end of its item.
      const isAlias = words[at - 1] === 'as' || (words[at - 1] === ')' && [',', ';'].includes(words[at + 1] ?? ';'))
      if (depth > 0 || !isAlias) return undefined
    }
  }
  const calls = words.filter((_, at) => isCall(at))
  if (calls.length === 0) return undefined
  return {
    // This matches neither `advisory_xact_lock` nor `advisory_unlock`.
    takesSessionLock: calls.some((name) => name.includes('advisory_lock')),
    takesTransactionLock: calls.some((name) => name.includes('xact_lock')),
  }
}
