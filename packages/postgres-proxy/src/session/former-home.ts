// Sessions of all regions share advisory locks and LISTEN by using them in one database, the home. When the home moves, a
// lock in the former home excludes nobody, so two sessions could both believe that they hold it. The periodic review of
// sessions prevents that.

import { HOME_OBSTACLES } from '../sql/obstacles.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'
import { isBusy } from './phase.ts'
import { readObstacles } from './session-state.ts'

const leftBehind = (what: string): SqlError =>
  new SqlError(SQLSTATE.ended, `the home is in another database now, and the session ${what}`, 'Connect again.')

/**
 * Ends a session that holds an advisory lock, or listens, in the former home. Its own tenant may have stayed there.
 *
 * @returns the query for the session's locks and channels, if one has begun
 */
export function leaveFormerHome(session: SessionContext): Promise<void> | undefined {
  const { destinations, server, homeUsedAt } = session
  if (homeUsedAt === undefined || isBusy(session.phase)) return undefined
  const home = destinations.find(destinations.homeKey)
  if (typeof home === 'string' || home.clientAddress === homeUsedAt) return undefined
  session.forgetHomeUse()
  if (server.address !== homeUsedAt) return undefined
  // The locks are queried only between transactions, so a busy session is assumed to have some.
  if (!session.isIdle) {
    session.stopAfterTransaction(session.stopReason ?? leftBehind('may have advisory locks or LISTEN'))
    session.transaction.permit?.lose('the home has moved during a transaction that may hold an advisory lock')
    return undefined
  }
  return session.aside(async () => {
    const obstacles = await session.step((signal) => readObstacles(server, session.watch, signal))
    const held = obstacles.filter((each) => HOME_OBSTACLES.includes(each))
    if (held.length > 0) throw leftBehind(`has ${held.join(' and ')}`)
  })
}
