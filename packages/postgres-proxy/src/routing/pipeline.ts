// Decides whether a transaction may be sent while earlier ones are not answered yet. `session/requests.ts` asks that through the
// session's router. If a database refuses a write to a tenant that it does not own, the proxy normally replays the transaction:
// it rolls back, and runs it again at the owner. That is impossible for pipelined transactions. So all of them must be known to
// need no replay, or the later one waits. A batch is what a client sends up to a Sync, or one Query.

import { namedBy } from '@meridian/postgres/statements'
import { CLIENT } from '../wire/messages.ts'
import { isUtf8 } from './facts/catalog.ts'
import { boundOf } from './facts/owners.ts'
import { restOfBatch, typesOf } from './first-statement.ts'
import { isAcceptedHere } from './harmless.ts'
import type { RoutedSession } from './routed-session.ts'

/** Matches one Query, or a batch that executes one statement: Parse, Describe, Bind, Describe, Execute, Flush (H) and Sync. */
const ONE_STATEMENT = /^(?:Q|P?D?BD?EH?S)$/

/**
 * Whether the batch that begins with the client's current message may be sent behind unanswered transactions.
 *
 * @param areEarlierAccepted the database cannot refuse a row of those
 */
export function mayBePipelined(session: RoutedSession, areEarlierAccepted: boolean): boolean {
  const { destinations, server, client, watch } = session
  // `copyAt` has what the proxy's polls show of this database. One that owns all tenants has no write to refuse.
  if (destinations.copyAt(server.address)?.ownsAll === true) return true
  if (!areEarlierAccepted) return false
  // A single statement gets its database before it runs. In a longer transaction, a later one may need another.
  const batch = restOfBatch(client.reader)
  if (!ONE_STATEMENT.test(typesOf(batch))) return false
  // `statementOf` gives nothing for a Bind of the unnamed statement, so the last result is then that of the Parse before it.
  const statement = batch.flatMap((whole) => watch.statementOf(whole) ?? []).at(-1)
  // `isAtomic` means that the text is a single query or data change, which cannot commit a part of its work.
  const analyzed = statement?.shape.isAtomic === true ? destinations.catalog.analyze(statement, server) : undefined
  if (statement === undefined || analyzed === undefined) return false
  const bind = batch.find(([type]) => type === CLIENT.bind)
  const bound = bind && boundOf(bind, statement.types, isUtf8(server.parameters))
  // `namedBy` finds the tenants in the statement's literals and bound parameters. The statement passes if it only reads, or if
  // it writes only those tenants and this database owns them.
  return isAcceptedHere(session, analyzed.analysis, namedBy(analyzed, bound))
}
