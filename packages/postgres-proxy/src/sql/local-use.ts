import { sqlTokens } from '@meridian/postgres/statements'
import type { Statement } from './statements.ts'

/** A text without these words, and without the name of a local table, needs no closer look. */
const WORDS: readonly string[] = ['notify', 'listen', 'advisory_']
/** The keywords that a table's name can follow. In a FROM list, it can also follow a comma, until a word of `ENDS_FROM`. */
const BEFORE_TABLE = new Set(['from', 'join', 'into', 'update', 'table', 'only', 'using', 'truncate', 'lock', 'copy'])
const ENDS_FROM = new Set(['select', 'where', 'set', 'group', 'order', 'returning', 'values', ';'])

/**
 * Finds a statement's use of something that each region's database has for itself: LISTEN, NOTIFY, an advisory lock, or a
 * local (unreplicated) table. The proxy refuses to take such a transaction to another region, where the effect would be
 * lost. Only the tokens are read, so uses inside functions are not found.
 *
 * @returns a phrase for the error message, or undefined
 */
export function localUse({ sql, scanned }: Statement, localTables: ReadonlySet<string>): string | undefined {
  // `scanned` is set for a long text, which a worker thread has read already, with this same function.
  if (scanned !== undefined) return scanned.localUse
  // Most texts have none of the words, and a search is far faster than reading the tokens of a bulk statement.
  const lower = sql?.toLowerCase() ?? ''
  if (![...WORDS, ...localTables].some((word) => lower.includes(word.toLowerCase().replaceAll('"', '""'))))
    return undefined
  let [last, isInFrom] = [';', false]
  for (const { kind, text } of sqlTokens(sql ?? '', false)) {
    // A name loses its schema, punctuation (`sign`) stays, and any literal or parameter becomes `?`.
    const word = kind === 'name' ? text.slice(text.lastIndexOf('.') + 1) : kind === 'sign' ? text : '?'
    if (last === ';' && (word === 'notify' || word === 'listen')) return `uses ${word.toUpperCase()}`
    if (word === '(' && last === 'pg_notify') return 'uses NOTIFY'
    if (word === '(' && /^pg_(?:try_)?advisory_(?:xact_)?lock/.test(last)) return 'takes an advisory lock'
    const isTable = BEFORE_TABLE.has(last) || (last === ',' && isInFrom)
    // `excluded.jobs`, after IS DISTINCT FROM, is a column.
    if (isTable && kind === 'name' && localTables.has(word) && !text.startsWith('excluded.'))
      return `uses the local table ${word}`
    isInFrom = word === 'from' || (isInFrom && !ENDS_FROM.has(word) && word !== ')')
    last = word
  }
  return undefined
}
