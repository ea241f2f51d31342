// Finds the statements that release advisory locks as a side effect. `ROLLBACK TO` releases the transaction-level locks that
// were taken since its savepoint, and the reset query of a connection pool releases all session-level locks. The proxy holds a
// session's locks on a second connection, so it has to repeat these releases there. `session-locks.ts` calls `releasesIn`
// before it sends a statement of such a session.

import { sqlTokens } from '@meridian/postgres/statements'
import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'

/**
 * A statement that releases locks, or changes the savepoints that a later ROLLBACK TO refers to. The proxy acts on it when the
 * session's database reports this command tag, and so has run it. `SELECT 1` is the tag of `SELECT pg_advisory_unlock_all()`,
 * which returns one row.
 */
export interface Release {
  readonly tag: 'SAVEPOINT' | 'RELEASE' | 'ROLLBACK' | 'DISCARD ALL' | 'SELECT 1'
  readonly savepoint?: string | undefined
}

const TEXT_BYTES_MAX = 64 * 1024
const MAY_RELEASE = /\b(?:savepoint|release|rollback|abort|discard)\b/i
const UNLOCK_ALL = /^select (?:pg_catalog\.)?pg_advisory_unlock_all \( \)$/
/** Matches the commands that cannot have the tag `SELECT 1`. */
const WITHOUT_RESULT = /^(?:set|reset|close|unlisten|deallocate|discard|rollback|abort|commit|end|begin)\b/

/**
 * Returns a text's statements that concern advisory locks, in order. `unread` means that the text is too long, and `unlocks`
 * that it calls an unlock function in a way that another connection cannot repeat.
 *
 * @param backslashes whether `standard_conforming_strings` is off
 */
export function releasesIn({ sql = '', shape }: Statement, backslashes: boolean): Release[] | 'unread' | 'unlocks' {
  const mayUnlock = /advisory_unlock/i.test(sql)
  // An atomic text is a single query or data change, and so has no savepoint command or rollback.
  if (!mayUnlock && (shape.isAtomic || !MAY_RELEASE.test(sql))) return []
  if (sql.length > TEXT_BYTES_MAX) return mayUnlock ? 'unlocks' : 'unread'
  // Split the text into statements, each a list of its names and punctuation. Any other token, such as a literal, becomes `?`.
  const statements: string[][] = [[]]
  for (const { kind, text } of sqlTokens(sql, backslashes)) {
    if (kind === 'sign' && text === ';') statements.push([])
    else statements.at(-1)?.push(kind === 'name' || kind === 'sign' ? text : '?')
  }
  const releases: Release[] = []
  // After another statement that may have the tag `SELECT 1`, that tag would not prove that the unlock has run.
  let mayHaveSelected = false
  for (const words of statements) {
    const [form, savepoint] = [words.join(' '), words.at(-1)?.slice(0, NAME_BYTES)]
    if (words[0] === 'savepoint') releases.push({ tag: 'SAVEPOINT', savepoint })
    else if (words[0] === 'release') releases.push({ tag: 'RELEASE', savepoint })
    else if (words[0] === 'rollback' || words[0] === 'abort')
      releases.push({ tag: 'ROLLBACK', savepoint: words.includes('to') ? savepoint : undefined })
    else if (form === 'discard all') releases.push({ tag: 'DISCARD ALL' })
    else if (UNLOCK_ALL.test(form) && !mayHaveSelected) releases.push({ tag: 'SELECT 1' })
    else if (/\bpg_advisory_unlock\w* \(/.test(form)) return 'unlocks'
    else mayHaveSelected ||= !WITHOUT_RESULT.test(form)
  }
  return releases
}
