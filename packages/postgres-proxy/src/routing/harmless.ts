// Recognizes the statements that the fence cannot refuse. The fence is a database's check that refuses writes to tenants that it
// does not own, after which the proxy has to replay the transaction in another database. A transaction of such harmless
// statements needs no replay, so `pipeline.ts`, for example, may send it behind another.
//
// In an analysis, `isOpaque` means that a statement may do more than its text shows, and `reach: 'open'` that it may reach any
// tenant. `unproven`, `regional` and `homeOnly` are set if it is not known to be safe on a replica, is tied to its database (as
// by NOTIFY), or needs the database that owns the global tables. `pins` are the values that limit it to certain tenants.
// `perDatabase` lists the features that it uses and that databases do not share, such as advisory locks. `writes` and `locks` are
// the kinds of tables that it writes or locks. `hasUnknownName` means a table or function that the proxy's cached schema lacks.

import type { Named, StatementAnalysis } from '@meridian/postgres/statements'
import { NONE, ownerOf } from './facts/owners.ts'
import type { RoutedSession } from './routed-session.ts'

/** Whether a statement is known to change nothing that another session could notice after its commit. */
export const changesNothing = (analysis: StatementAnalysis | undefined): boolean =>
  analysis !== undefined &&
  !analysis.isOpaque &&
  !analysis.hasUnknownName &&
  analysis.changesRoles !== true &&
  analysis.commitsPrepared !== true &&
  analysis.writes.size + analysis.perDatabase.length === 0 &&
  (analysis.unproven ?? analysis.regional) === undefined

/** Whether a statement is known to change nothing and to lock no row, so that no fence can refuse it. */
export const onlyReads = (analysis: StatementAnalysis | undefined): boolean =>
  changesNothing(analysis) && analysis?.locks.size === 0

/** Whether a statement may run again in its database: it only reads, or writes tenants and shows no generated value. */
export const mayRunAgain = (analysis: StatementAnalysis | undefined): boolean =>
  onlyReads(analysis) ||
  (analysis?.isRepeatable === true &&
    analysis.locks.size + analysis.perDatabase.length === 0 &&
    analysis.writes.values().every((kind) => kind === 'tenant'))

/** Whether the fence of the session's database accepts a statement, unless a move begins. @param named its tenants */
export function isAcceptedHere(
  { server, destinations }: RoutedSession,
  analysis: StatementAnalysis | undefined,
  named: Named | undefined,
): boolean {
  if (analysis === undefined || onlyReads(analysis)) return analysis !== undefined
  const { writes, locks, pins, insertsOneRow, setsTenant, unproven, regional, homeOnly } = analysis
  // It must write only tenant tables, lock no global row, and not assign the tenant column, which could move a row away.
  if (!writes.has('tenant') || writes.size > 1 || locks.has('global') || setsTenant) return false
  if (analysis.reach === 'open' || (unproven ?? regional ?? homeOnly) !== undefined) return false
  // One of several new rows may have NULL as its tenant, and so be a global row.
  if (insertsOneRow !== true && pins.some(({ isInserted }) => isInserted)) return false
  // It must name tenants directly, and this database must own them all. A row's key would need a query to find its tenant.
  return (named?.tenants.length ?? 0) > 0 && ownerOf(named, NONE, server.address, destinations).owner === 'here'
}
