// Decides whether a transaction may be sent while earlier ones are not answered yet. Transactions that share a connection in
// this way cannot be replayed in another database. So all of them must be known to need no replay, or the later one waits.

import { namedBy } from '@meridian/postgres/statements'
import type { Named, StatementAnalysis } from '@meridian/postgres/statements'
import { CLIENT } from '../wire/messages.ts'
import { isUtf8 } from './catalog.ts'
import type { CheckState } from './check-state.ts'
import type { CheckedSession } from './checked-session.ts'
import { isPlainWrite } from './decide.ts'
import { NONE } from './find-owner.ts'
import { restOfBatch, typesOf } from './first-statement.ts'
import { onlyReads } from './forwarding.ts'
import { boundOf, ownerOf } from './owners.ts'

/** Matches the message types of one Query, or of a batch that executes one statement. */
const ONE_STATEMENT = /^(?:Q|P?D?BD?EH?S)$/

/** Whether the fence of the session's database accepts a statement, unless a move begins. @param named its tenants */
export function isAcceptedHere(
  { server, destinations }: CheckedSession,
  analysis: StatementAnalysis | undefined,
  named: Named | undefined,
): boolean {
  if (analysis === undefined || onlyReads(analysis)) return analysis !== undefined
  const { writes, pins, insertsOneRow, setsTenant, unproven } = analysis
  if (!isPlainWrite(analysis) || writes.size > 1 || setsTenant || unproven !== undefined) return false
  // One of several new rows may have NULL as its tenant, and so be a global row.
  if (insertsOneRow !== true && pins.some(({ isInserted }) => isInserted)) return false
  return (named?.tenants.length ?? 0) > 0 && ownerOf(named, NONE, server.address, destinations).owner === 'here'
}

/** Whether the batch that begins with the client's current message may be sent behind unanswered transactions. */
export function mayBePipelined({ session, transaction }: CheckState): boolean {
  const { destinations, server, client, watch } = session
  if (destinations.copyAt(server.address)?.ownsAll === true) return true
  if (!transaction.isAcceptedHere) return false
  // A single statement gets its database before it runs. In a longer transaction, a later one may need another.
  const batch = restOfBatch(client.reader)
  if (!ONE_STATEMENT.test(typesOf(batch))) return false
  // A Bind of the unnamed statement has none of its own, and runs that of the Parse before it.
  const statement = batch.flatMap((whole) => watch.statementOf(whole) ?? []).at(-1)
  const analyzed = statement?.shape.isAtomic === true ? destinations.catalog.analyze(statement, server) : undefined
  if (statement === undefined || analyzed === undefined) return false
  const bind = batch.find(([type]) => type === CLIENT.bind)
  const bound = bind && boundOf(bind, statement.types, isUtf8(server.parameters))
  return isAcceptedHere(session, analyzed.analysis, namedBy(analyzed, bound))
}
