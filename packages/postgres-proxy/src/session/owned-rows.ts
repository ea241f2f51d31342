// Sends a worker's `SELECT ... FOR UPDATE SKIP LOCKED` with a condition that limits it to the rows that its database owns.
// Without that, it could take the replicated copy of a job that a worker is running in another region.

import { parseStatement } from '../server-connection.ts'
import { STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { CLIENT, Fields, message } from '../wire/messages.ts'
import type { SessionContext } from './context.ts'

/** Stands for the changed statement while the proxy awaits its ParseComplete. No statement of a client has this name. */
const CHANGED = '\0'

/**
 * Returns the message that runs `sql` in place of the client's current Query or Bind. For a Bind, it first prepares `sql` as the
 * unnamed statement. The client's own is then missing, and is prepared again at its next use.
 *
 * @param translated the Bind with the type OIDs of this database, if those differ
 */
export function messageFor(
  session: SessionContext,
  sql: string,
  translated: Buffer | undefined,
): Buffer | 'incomplete' | 'waits' {
  const { client, watch, upstream } = session
  if (client.reader.type === CLIENT.query) return message(CLIENT.query, sql)
  const bind = translated ?? client.reader.whole(STATEMENT_BYTES_MAX)
  if (bind === undefined) return 'incomplete'
  // The next ParseComplete must be the one to drop.
  if (!session.isAnswered()) return 'waits'
  const parse = parseStatement('', sql, watch.statement?.types)
  session.beginPreparing(CHANGED)
  session.receipt.notePreparation(parse)
  session.exchange.sent(CLIENT.parse)
  session.toServer.add(session.translation?.parse(parse) ?? parse)
  if (watch.unnamed !== undefined) upstream.missing.set('', watch.unnamed)
  const fields = new Fields(bind)
  const [portal] = [fields.string(), fields.string()]
  return message(CLIENT.bind, portal, '', fields.rest())
}
