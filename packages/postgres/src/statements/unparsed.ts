// A statement that the analyzer cannot parse may still be valid, so it must not escape a check. For example, a sum of ten thousand
// terms is too deep for the parser, and may stand beside `pg_advisory_lock(1)`. Such a statement is judged by its words: each word
// that could name a table or a function is assumed to do so.

import { SYSTEM_COLUMNS } from './allow-list.ts'
import type { Catalog } from './catalog.ts'
import { Effects } from './effects.ts'
import { factsOf, unreadable } from './analysis.ts'
import type { StatementAnalysis } from './analysis.ts'

const WORD = /[a-z_][a-z\d_]*/g
/** PostgreSQL truncates longer identifiers. */
const NAME_BYTES_MAX = 63
/** Matches the words of a row lock. A comment may stand between them. */
export const ROW_LOCK: RegExp = /\b(?:for|key)(?:\s+(?:update|share)\b|\s*(?:\/\*|--))/i
const TABLE_LOCK = /(?:^|;)\s{0,999}lock\b|\block table\b/
const WRITE = /\b(?:insert|delete|merge|truncate|copy|(?<!\b(?:for|key) )update)\b/
/** Matches the name of a role and its first option. A message such as "create user failed" has neither. */
const ROLE_AND_OPTION = String.raw`$|[%"]|if\s|\S{1,63}\s+(?:with|password|encrypted|(?:no)?login|valid|connection|(?:re)?set|in|rename)\b`
/** Matches a command for roles in a text in lower case that cannot be parsed. */
const ROLE_COMMAND = new RegExp(
  String.raw`(?:^|;)\s{0,999}(?:create|alter|drop)\s+(?:role|user|group)\s+(?!mapping\b)(?:${ROLE_AND_OPTION})`,
)
/** Functions whose effects are local to one database, even if the catalog does not list them. */
const LOCAL_FUNCTIONS: readonly string[] = ['pg_advisory_lock', 'pg_notify', 'nextval']

/** Returns the names that may occur in a text, which must be in lower case. */
function namesIn(text: string, names: readonly string[]): string[] {
  // A name with Unicode escapes can be any name.
  if (text.includes('u&"')) return [...names]
  const wanted = new Set(names)
  const found = new Set<string>()
  for (const [word] of text.matchAll(WORD)) {
    const name = word.slice(0, NAME_BYTES_MAX)
    if (wanted.has(name)) found.add(name)
  }
  const isUndecoded = !text.isWellFormed()
  const hasUnusual = (name: string): boolean =>
    text.includes(name.toLowerCase().replaceAll('"', '""')) || (isUndecoded && /\P{ASCII}/u.test(name))
  return names.filter((name) => (/^[a-z_][a-z\d_]*$/.test(name) ? found.has(name) : hasUnusual(name)))
}

/**
 * Returns the analysis by which the proxy routes such a statement: it may reach any tenant, and has every
 * effect that its words may have.
 *
 * @param sql the statement's shape (its text with placeholders for literals), or its whole text if that could not be
 * made
 * @param shape the text for reports, which must have no literals
 * @param why why it was not parsed, as a phrase that continues "This statement"
 */
export function judgeByWords(sql: string, shape: string, why: string, catalog: Catalog): StatementAnalysis {
  const text = sql.toLowerCase()
  const effects = new Effects(catalog)
  const [mayWrite, mayLock] = [WRITE.test(text), ROW_LOCK.test(text) || TABLE_LOCK.test(text)]
  const builtIn = catalog.builtIn.get('pg_catalog') ?? []
  for (const name of namesIn(text, [
    ...catalog.tables.keys(),
    ...catalog.routines.keys(),
    ...builtIn,
    ...LOCAL_FUNCTIONS,
  ])) {
    // `false`: the word need not be a call, so it does not count as an unknown function.
    effects.call(undefined, name, false)
    for (const table of catalog.tables.get(name) ?? []) {
      effects.table(table.stored.schema, name, mayWrite, mayLock)
      effects.access(table, 'read')
      if (mayWrite) for (const access of ['insert', 'update', 'delete'] as const) effects.access(table, access)
    }
  }
  effects.operators(text)
  effects.readsCursor ||= /\b(?:fetch|move)\b/.test(text)
  effects.changesSettings ||= /\b(?:set|reset|discard)\b/.test(text)
  if (/\b(?:notify|listen)\b/.test(text)) {
    effects.perDatabase.add('notify')
    effects.regional ??= 'may use LISTEN or NOTIFY'
  }
  if (ROLE_COMMAND.test(text)) effects.changeRole()
  if (/(?:^|;)\s{0,999}prepare\s+transaction\b/.test(text)) effects.perDatabase.add('two-phase')
  if (mayLock) effects.locks.add('tenant')
  for (const name of namesIn(text, [...SYSTEM_COLUMNS]))
    for (const kind of effects.touches) effects.systemColumn(kind, name)
  return { ...unreadable(shape, why), ...factsOf(effects) }
}
