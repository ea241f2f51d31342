// Counts the statements that Meridian refuses for good, so that `meridian status` can show an operator what the application
// cannot do. Such an error comes from the proxy, or from the fence: the triggers in a database that refuse writes to tenants
// that it does not own. Both begin their messages with `meridian: `. The session calls `countRefusal` with the errors that it
// sends to its client, and this file picks those out.

import { shownText } from '@meridian/postgres/forecast'
import { REFUSALS } from '@meridian/postgres/routing'
import type { RefusalText } from '@meridian/postgres/routing'
import { replayPrefixOf } from '@meridian/postgres/statements'
import { cutText } from '@meridian/topology'
import type { Statement } from '../sql/statements.ts'
import { SQLSTATE } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'

/** The codes of Meridian's errors that no retry resolves. */
const PERMANENT: ReadonlySet<string> = new Set([SQLSTATE.notSupported, SQLSTATE.limitExceeded, SQLSTATE.inTransaction])
const TEXTS: Readonly<Partial<Record<string, RefusalText>>> = REFUSALS
const PREFIX = 'meridian: '
const CAUSE_CHARS_MAX = 300

/** Returns the message of an error without the names of tenants. Those are values of rows, which may have to stay in their region. */
function causeOf({ code, message, reason }: SqlError): string {
  const text = TEXTS[reason ?? '']
  // `reason` is the error's name in `REFUSALS`, the table of Meridian's error texts. A database with an older version of
  // Meridian's functions sends none, and its message may name tenants. An entry has `withoutTenants` if its usual text names
  // some.
  if (text === undefined && code === SQLSTATE.notSupported)
    return 'a database refuses it, with an error that only the application gets'
  return text?.withoutTenants ?? message.slice(PREFIX.length)
}

/**
 * Counts an error for `meridian status`, if it is a permanent refusal by the proxy or the fence. `meridian tax statements` lists
 * these too, and those that last as long as an outage.
 */
export function countRefusal(
  { destinations: { catalog }, server }: SessionContext,
  error: SqlError,
  statement: Statement | undefined,
): void {
  const { code, message, reason = code } = error
  const ofOutage = code === '57P03' ? TEXTS[reason] : undefined
  if (!(PERMANENT.has(code) || ofOutage) || !message.startsWith(PREFIX)) return
  // A statement that exceeds a limit of size or complexity has been replaced by one that fails, so its text is not known.
  const analyzed = statement && code !== SQLSTATE.limitExceeded ? catalog.analyze(statement, server) : undefined
  const cause = cutText(ofOutage?.when.replaceAll('`', '') ?? causeOf(error), CAUSE_CHARS_MAX)
  catalog.seen.cross(analyzed?.analysis, { outcome: 'refused', reason, why: cause })
  if (ofOutage !== undefined) return
  // The shape is the text without its literals. Its prefix, if any, is a SET LOCAL that the proxy itself has added.
  const { shape = '' } = analyzed?.analysis ?? {}
  // `seen` has the statistics of all sessions of this proxy.
  catalog.seen.refused.note({
    text: shownText(shape.slice(replayPrefixOf(shape).length)),
    sqlstate: code,
    cause,
  })
}
