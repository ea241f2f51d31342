import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Line } from './line.ts'
import { isBusy } from './phase.ts'
import { HOME_OBSTACLES, readObstacles } from './session-state.ts'

const leftBehind = (what: string): SqlError =>
  new SqlError(SQLSTATE.ended, `the home is in another database now, and the session ${what}`, 'Connect again.')

/**
 * Ends a session that holds an advisory lock, or listens, where the home has been. Its own tenant may have stayed there.
 *
 * @returns the question to its database, if one has begun
 */
export function leaveFormerHome(line: Line): Promise<void> | undefined {
  const { destinations, server, homeUsedAt } = line
  if (homeUsedAt === undefined || isBusy(line.phase)) return undefined
  const home = destinations.find(destinations.homeKey)
  if (typeof home === 'string' || home.clientAddress === homeUsedAt) return undefined
  line.homeUsedAt = undefined
  if (server.address !== homeUsedAt) return undefined
  if (!line.isIdle) {
    line.stop ??= leftBehind('may have advisory locks or LISTEN')
    line.permit?.lose('the home has moved during a transaction that may hold an advisory lock')
    return undefined
  }
  return line.aside(async () => {
    const obstacles = await line.step((signal) => readObstacles(server, line.watch, signal))
    const held = obstacles.filter((each) => HOME_OBSTACLES.includes(each))
    if (held.length > 0) throw leftBehind(`has ${held.join(' and ')}`)
  })
}
