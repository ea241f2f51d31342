// Finds the owner of the rows of the statement that is being judged. A look-up is a query for the tenant of a row that the
// statement names by its key.

import { namedBy } from '@meridian/postgres/statements'
import type { AnalyzedText, Named, StatementAnalysis } from '@meridian/postgres/statements'
import { STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT } from '../wire/messages.ts'
import type { Admission } from './admission.ts'
import { isUtf8 } from './catalog.ts'
import type { CheckState, Facts } from './check-state.ts'
import type { Situation } from './decide.ts'
import { completeCopyFor } from './forwarding.ts'
import { OwnerSearch } from './owner-search.ts'
import { boundOf, hasReusableKey, ownerOf } from './owners.ts'
import type { Found, Owned } from './owners.ts'
import { areChecksOn } from './situation.ts'
import { askVisibility } from './waits.ts'

export const NONE: Found = new Map()
/** How many look-ups a transaction remembers. */
const FOUND_MAX = 1_000

/** Finds the owner of a statement's rows, and a complete copy if this database lacks one. It may first have to ask the database. */
export function findOwner(
  state: CheckState,
  analysis: StatementAnalysis,
  at: Situation,
  { view, pending }: Facts,
): Owned | Admission {
  const [session, transaction, { named }] = [state.session, state.transaction, pending]
  // A row that an earlier look-up missed may have arrived since.
  if (at.hasLatest && pending.isFoundLatest === false && pending.found?.values().some((tenant) => tenant === undefined))
    pending.found = undefined
  const isReusable = hasReusableKey(analysis)
  const found = pending.found ?? (at.isReading || isReusable ? undefined : transaction.found) ?? NONE
  const owned = ownerOf(named, found, session.server.address, session.destinations)
  const lacksRows =
    areChecksOn(state, view) && at.copy === 'absent' && owned.owner !== 'here' && owned.owner !== 'unasked'
  pending.completeCopy = lacksRows ? completeCopyFor(session, pending.sinceMs) : undefined
  if (owned.owner !== 'missing' || named === undefined || session.hasFailed) return owned
  // An application that chooses its own keys may insert a row before its parent, if the foreign key is deferred.
  if (isReusable && at.hasTenant && analysis.onlyInserts === true) return { owner: 'unknown' }
  if (pending.visible === undefined) return askVisibility(state, analysis, view, pending)
  // A view or a SECURITY DEFINER function may reach a row that the session itself cannot read.
  if (pending.visible === 'none' && analysis.onlyInserts !== true) return { owner: 'unknown' }
  if (!lacksRows || pending.completeCopy !== undefined || at.keepsToOwned) return owned
  if (!at.mayLeave || at.regional !== undefined || session.destinations.owners.length === 0) return owned
  // Probes ask all owners at once, and need no replay of the transaction.
  const { remote } = pending.probed ?? {}
  const mayProbe =
    analysis.probePlan !== undefined &&
    analysis.targetPins === undefined &&
    !state.settings.keepsSnapshot &&
    at.asksOwnership !== true
  if (mayProbe && (remote === undefined || remote.tenants !== undefined)) return owned
  return (transaction.search ??= new OwnerSearch()).next(session, analysis, named, found, pending.visible === 'all')
}

export function namedIn(
  state: CheckState,
  { types }: Statement,
  analyzed: AnalyzedText,
): Named | 'incomplete' | undefined {
  const { client, server } = state.session
  const { reader } = client
  if (reader.type !== CLIENT.bind || analyzed.analysis.pins.length === 0)
    return namedBy(analyzed, [], state.values.answers)
  const start = reader.peek(Math.min(reader.size, STATEMENT_BYTES_MAX))
  return start === undefined
    ? 'incomplete'
    : namedBy(analyzed, boundOf(start, types, isUtf8(server.parameters)), state.values.answers)
}

export function remember(state: CheckState, lookUp: string, tenant: string | undefined): void {
  const found = (state.transaction.found ??= new Map())
  if (tenant !== undefined && found.size < FOUND_MAX) found.set(lookUp, tenant)
}
