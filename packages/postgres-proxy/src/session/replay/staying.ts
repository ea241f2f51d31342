// Tells `relocation.ts` where to replay (roll back and run again) a transaction whose first write is to a global table, one
// that belongs to no tenant. Normally that is the home, the database that owns the global tables. That would fail for `BEGIN;
// SELECT ... WHERE tenant = 57; UPDATE users ...` if the home has no replica of tenant 57. So such a transaction stays: it is
// replayed in its present database, which sends the changed global rows to the home at the commit.

import { staysForGlobalWrite } from '@meridian/postgres/routing'
import type { Statement } from '../../sql/statements.ts'
import { CLIENT, Fields } from '../../wire/messages.ts'
import type { SessionContext } from '../context.ts'

/** Returns the statements that these messages run, without those that they only prepare. */
function statementsRunBy({ watch }: SessionContext, sent: readonly Buffer[]): Statement[] {
  let unnamed: Statement | undefined
  return sent.flatMap((whole) => {
    const statement = watch.statementOf(whole)
    if (whole[0] !== CLIENT.parse) return (whole[0] === CLIENT.bind ? (statement ?? unnamed) : statement) ?? []
    if (new Fields(whole).string() === '') unnamed = statement
    return []
  })
}

/**
 * Whether a transaction that is about to go to the home should write its global rows in its present database instead.
 *
 * @param sent the messages that a replay would send
 * @param isRefused the database has refused a global write. Otherwise the client's current statement has not run yet
 */
export function shouldStay(session: SessionContext, sent: readonly Buffer[], isRefused: boolean): boolean {
  const { destinations, server, upstream, watch } = session
  const home = destinations.find(destinations.homeKey)
  // Staying is an option only while the home is known, is another database, and no move has paused it or the session's tenant.
  if (typeof home === 'string' || !upstream.isOwnedElsewhere(destinations.homeKey)) return false
  const current = isRefused || watch.statement === undefined ? [] : [watch.statement]
  const statements = [...statementsRunBy(session, sent), ...current]
  const analyses = statements.flatMap((each) => destinations.catalog.analyze(each, server)?.analysis ?? [])
  // The home must be able to repeat the transaction's reads. For a session with a tenant (`upstream.key`), a copy of that tenant
  // is enough. One without may have read any tenant, so the home needs a copy of all (`holdsAll`). That keeps it here only after
  // a refusal. Before one, routing has chosen the home itself, as for an UPDATE that could miss a row in a lagging replica.
  const homeLacksRows =
    upstream.key === undefined
      ? isRefused && destinations.owners.some(({ address, holdsAll }) => address === home.clientAddress && !holdsAll)
      : !destinations.hasCopyAt(upstream.key, home.clientAddress)
  // A replay would also repeat a tenant's write that ROLLBACK TO (`rewinds`) has undone, and the home would refuse that write.
  return staysForGlobalWrite(analyses, { rewinds: statements.some(({ shape }) => shape.rewinds), homeLacksRows })
}
