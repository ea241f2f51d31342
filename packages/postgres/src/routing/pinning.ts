// Decides whether a transaction may leave its database, or is pinned to it. The routing rules in this directory ask `mayGo`
// before they send a statement elsewhere. A transaction leaves by a replay: the proxy rolls it back, and sends its messages to
// the other database. So a transaction that has locked rows must stay, or it would lose the locks. One that has written a tenant
// must stay too, because only that tenant's owner accepts the write. The home is the database that owns the global tables.
//
// Each reason to stay is called a bond. `BONDS` has the test for each, and `BONDS_AGAINST` says which apply to which destination.
// A `Situation` has the analysis of the statement, and the facts about its session and transaction.

import type { StatementAnalysis } from '../statements/analysis.ts'
import type { Situation, TransactionFacts } from './facts.ts'

/** The most times that a transaction may change its database. Each change is a hop. */
const HOPS_MAX = 3

/** Returns what ties the transaction to its region, by this statement or an earlier one, as a phrase such as `uses NOTIFY`. */
export const regionalUseOf = ({ analysis, facts }: Situation): string | undefined =>
  facts.transaction.regional ?? analysis.regional

/** Whether a statement locks global rows, or can only run at the home for another reason (`homeOnly`), as to change a role. */
export const needsHome = ({ locks, homeOnly }: StatementAnalysis): boolean =>
  locks.has('global') || homeOnly !== undefined

/** Whether another database could write again all that the transaction has written. That is possible only for global rows. */
const canWriteAgain = ({ hasWrittenOnlyGlobal, hasFailed }: TransactionFacts): boolean =>
  hasWrittenOnlyGlobal && !hasFailed

/**
 * Whether a statement may have written a tenant, also inside WITH or a function. `hasWritten` knows only what command tags
 * show.
 */
const mayHaveWritten = ({ facts: { transaction } }: Situation): boolean =>
  transaction.mayHaveWritten && !transaction.hasWrittenOnlyGlobal

/** The bonds: every reason that can keep a transaction in its database. */
const BONDS = {
  'has-locked': ({ facts }) => facts.transaction.hasLocked,
  'has-written': ({ facts: { transaction } }) =>
    (transaction.hasWritten || transaction.hasWrittenGlobal) && !canWriteAgain(transaction),
  // A failed transaction is not replayed. So if the text goes on after a ROLLBACK TO (a rewind), or after the transaction's
  // end, the rest would run here.
  'has-failed': ({ facts: { transaction, statement } }) =>
    transaction.hasFailed && (statement.worksAfterRewind || statement.worksAfterEnd),
  // The proxy has brought the transaction here by another tenant than its session's (`isDiverted`). It stays while that replay
  // is running. It also stays if it came because another database refused its write (`wasRerouted`): only this owner accepts it.
  'was-led-here': ({ facts: { transaction } }) =>
    transaction.isDiverted && (transaction.isReplaying || (transaction.wasRerouted && !canWriteAgain(transaction))),
  'too-many-hops': ({ facts }) => facts.transaction.hops >= HOPS_MAX,
  // The session has state that cannot move, such as temporary tables.
  'session-state': ({ hasObstacles }) => hasObstacles === true,
  // The transaction may have written a tenant here. `completeCopy` is set if this database lacks tenants, and another has a
  // copy of all. A replay there would repeat that write outside the tenant's owner.
  'may-have-written-before-forwarding': (at) => at.completeCopy !== undefined && mayHaveWritten(at),
  'may-have-written': mayHaveWritten,
  'regional-use': (at) => regionalUseOf(at) !== undefined,
  // `SET meridian.rows = 'owned'` limits the session to this database's own tenants. Elsewhere, that would mean other rows.
  'owned-rows-only': ({ facts }) => facts.session.keepsToOwned,
  'needs-home': ({ analysis }) => needsHome(analysis),
  'writes-global-rows': ({ analysis }) => analysis.writes.has('global'),
  // The statement reads any tenant, but its values (`targetPins`) have chosen this database for the rows that it writes or locks.
  'has-targets': ({ analysis }) => analysis.targetPins !== undefined,
  // The statement may read any tenant (`open`), but is not only a read: it writes or locks rows of this database, or may do so in
  // code that the analyzer cannot follow (`unproven`). A copy could serve its reads, but not its writes and locks.
  'has-targets-or-unknown-code': ({ analysis: { reach, targetPins, unproven } }) =>
    reach === 'open' && (targetPins ?? unproven) !== undefined,
} satisfies Record<string, (at: Situation) => boolean>

type Bond = keyof typeof BONDS

const ALWAYS: readonly Bond[] = [
  'has-locked',
  'has-written',
  'has-failed',
  'was-led-here',
  'too-many-hops',
  'session-state',
  'may-have-written-before-forwarding',
]

/**
 * For each destination, the bonds that keep a transaction from going there.
 *
 * - `anywhere` asks whether it can leave at all. That includes a return to its session's own database, which is where a
 *   `regional-use` such as NOTIFY belongs. At all other destinations, its effect would be lost.
 * - `needs-home` applies because an owner or a complete copy need not be the home.
 * - `owned-rows-only` is not listed for owners. The other rules keep such a session here, unless it inserts rows, which must go
 *   to their owner, or writes global rows.
 */
const BONDS_AGAINST = {
  anywhere: ALWAYS,
  home: [...ALWAYS, 'regional-use', 'owned-rows-only'],
  owner: [...ALWAYS, 'regional-use', 'needs-home'],
  /** The next owner at which a missing row is searched. */
  'next-owner': [...ALWAYS, 'regional-use'],
  /**
   * An owner that queries with the statement's conditions (probes) have found. They show only where the rows that it searches
   * for are. That owner need not accept the other writes: earlier ones, those whose tenant the statement names, and global ones.
   */
  'probed-owner': [...ALWAYS, 'regional-use', 'may-have-written', 'has-targets', 'writes-global-rows'],
  /** Another owner that has a copy of all tenants. */
  'complete-copy': [...ALWAYS, 'regional-use', 'has-targets-or-unknown-code', 'needs-home', 'owned-rows-only'],
} satisfies Record<string, readonly Bond[]>

type Destination = keyof typeof BONDS_AGAINST

/** Returns the first reason why the transaction cannot go to a destination, or undefined if it can. */
export const whyPinned = (at: Situation, destination: Destination): Bond | undefined =>
  BONDS_AGAINST[destination].find((bond) => BONDS[bond](at))

export const mayGo = (at: Situation, destination: Destination): boolean => whyPinned(at, destination) === undefined

/**
 * Whether a transaction whose first write is global should stay in its present database, and not be replayed at the home. It then
 * commits together with the home, as a mixed transaction. For example, a replay of
 * `BEGIN; SELECT ... WHERE tenant = 57; UPDATE users ...` would fail if the home has no copy of tenant 57.
 *
 * @param analyses those of all statements that the replay would run
 * @param rewinds one of them is ROLLBACK TO
 * @param homeLacksRows the home has no copy of a tenant that they may read
 */
export function staysForGlobalWrite(
  analyses: readonly StatementAnalysis[],
  { rewinds, homeLacksRows }: Readonly<Record<'rewinds' | 'homeLacksRows', boolean>>,
): boolean {
  if (analyses.some(needsHome)) return false
  // A tenant's rows can be locked only at its owner. The statements are checked because the database does not know of a lock
  // that was undone, or whose statement is pipelined behind the global write.
  if (analyses.some(({ locks }) => locks.has('tenant'))) return true
  // The database has also forgotten a write of a tenant that ROLLBACK TO has undone, but a replay would repeat it.
  if (rewinds && analyses.some(({ writes }) => writes.has('tenant'))) return true
  // `reach` is `none` if a statement uses no tenant table.
  return homeLacksRows && analyses.some(({ reach }) => reach !== 'none')
}
