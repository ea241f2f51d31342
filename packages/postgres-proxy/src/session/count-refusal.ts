import { shownText } from '@meridian/postgres/forecast'
import { cutText } from '@meridian/topology'
import type { Statement } from '../sql/statements.ts'
import { SQLSTATE } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'

/** The codes of Meridian's errors that no retry resolves. */
const PERMANENT: ReadonlySet<string> = new Set([SQLSTATE.notSupported, SQLSTATE.limitExceeded, SQLSTATE.inTransaction])
const PREFIX = 'meridian: '
/** Matches where the fence's messages name tenants. These are values of rows, which may have to stay in their region. */
const TENANTS = /(?<=cannot pass from ).*(?=, because)|(?<= for tenant ).*(?=, which)/s
const ADDED_BY_REPLAY = /^(?:set local meridian\.(?:relocated|visitor|replayed) = \?; )+/
const CAUSE_CHARS_MAX = 300

/** Counts an error for `meridian status`, if it is a permanent refusal by the proxy or the fence. */
export function countRefusal(
  { destinations: { catalog }, server }: SessionContext,
  { code, message }: SqlError,
  statement: Statement | undefined,
): void {
  if (!PERMANENT.has(code) || !message.startsWith(PREFIX)) return
  // A statement that exceeds a limit has been replaced before it was read.
  const analyzed = statement && code !== SQLSTATE.limitExceeded ? catalog.analyze(statement, server) : undefined
  const cause = message.slice(PREFIX.length).replace(TENANTS, message.includes('cannot pass from') ? '? to ?' : '?')
  catalog.seen.refused.note({
    text: shownText(analyzed?.analysis.shape ?? '').replace(ADDED_BY_REPLAY, ''),
    sqlstate: code,
    cause: cutText(cause, CAUSE_CHARS_MAX),
  })
}
