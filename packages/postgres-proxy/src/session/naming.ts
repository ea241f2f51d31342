import type { Key } from '@meridian/topology'
import { KEY_SETTING } from '../login/key-names.ts'
import { FAILED } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Line } from './line.ts'
import { relocate } from './relocation.ts'
import { KEY_HINT } from './statement-watch.ts'
import type { Naming } from './statement-watch.ts'
import { namedTooLate } from './tenancy.ts'

/** For the session. False until it is known whether a transaction runs. */
export function setTenant(line: Line, naming: Naming): boolean {
  const { tenancy, exchange } = line
  const key = tenancy.keyOf(naming)
  tenancy.setting = naming.setting
  if (key === undefined) tenancy.reset()
  if (key === undefined || key === tenancy.key) return true
  if (!exchange.isRunningBatch && !line.isAnswered()) return false
  if (!exchange.isIdle)
    throw new SqlError(SQLSTATE.inTransaction, `${KEY_SETTING} cannot change inside a transaction`, KEY_HINT)
  tenancy.set(key)
  return true
}

/** For the transaction. False if the message has to wait. */
export function nameTenant(line: Line, naming: Naming): boolean {
  const { tenancy, exchange } = line
  const key = tenancy.keyOf(naming)
  if (key === undefined || key === tenancy.named) return true
  if (tenancy.named !== undefined) {
    if (!line.isAnswered()) return false
    if (hasFailed(line)) return true
    if (!exchange.isIdle)
      throw new SqlError(SQLSTATE.inTransaction, 'a transaction cannot name a second tenant', KEY_HINT)
  }
  const outcome = leadTo(line, key)
  if (outcome === 'stuck') throw namedTooLate(line.globalWrite.table)
  if (outcome === 'there' || (outcome === 'waits' && line.phase.name === 'aside')) tenancy.name(key)
  return outcome !== 'waits'
}

const hasFailed = ({ exchange }: Line): boolean => exchange.status === FAILED || exchange.isSkipping

/**
 * Lets the transaction of the current message run at the owner of `key`.
 *
 * @returns `there`: the message may go on. `failed`: it may, because the database will not run it. `waits`: ask again. `stuck`: the
 *   transaction cannot leave its database
 */
export function leadTo(line: Line, key: Key): 'there' | 'failed' | 'waits' | 'stuck' {
  const { tenancy, exchange, upstream, permit } = line
  const found = line.destinations.find(key)
  const isHere = typeof found !== 'string' && found.clientAddress === line.server.address
  if (!(isHere && exchange.isRunningBatch) && !line.isAnswered()) return 'waits'
  if (hasFailed(line)) return 'failed'
  const before = tenancy.route
  tenancy.divert(key)
  if (permit === undefined) return 'there'
  if (upstream.isSettled || exchange.isIdle) {
    permit.end()
    line.permit = upstream.isSettled ? upstream.permit(line.events) : undefined
    return 'there'
  }
  tenancy.divert(before)
  if (!line.isAnswered()) return 'waits'
  if (!isHere && (line.recorder.hasWritten || line.globalWrite.table !== undefined)) return 'stuck'
  if (relocate(line, key)) return 'waits'
  if (!isHere) return 'stuck'
  permit.lose('its tenant is not open')
  return 'waits'
}
