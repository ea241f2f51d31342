import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { KEY_SETTING } from '../login/key-names.ts'
import { FAILED } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Line } from './line.ts'
import { relocate } from './relocation.ts'
import type { Reason } from './relocation.ts'
import { failedReplay } from './replay.ts'
import { peekTenants, readTenants } from './session-state.ts'
import { KEY_HINT } from './statement-watch.ts'
import type { Naming } from './statement-watch.ts'
import { namedTooLate } from './tenancy.ts'

/** For the session. False until it is known whether a transaction runs. */
export function setTenant(line: Line, naming: Naming): boolean {
  const { tenancy, exchange } = line
  const key = tenancy.keyOf(naming)
  if (key !== undefined && key !== tenancy.key) {
    if (!exchange.isRunningBatch && !line.isAnswered()) return false
    if (!exchange.isIdle)
      throw new SqlError(SQLSTATE.inTransaction, `${KEY_SETTING} cannot change inside a transaction`, KEY_HINT)
  }
  tenancy.willSet(naming.setting, key)
  return true
}

/** For the transaction. False if the message has to wait. */
export function nameTenant(line: Line, naming: Naming): boolean {
  const { tenancy, exchange } = line
  const key = tenancy.keyOf(naming)
  if (key !== undefined && key === tenancy.named && naming.isComment !== true) tenancy.namedBy = naming.setting
  if (key === undefined || key === tenancy.named) return true
  if (tenancy.named !== undefined) {
    if (!line.isAnswered()) return false
    if (hasFailed(line)) return true
    if (!exchange.isIdle)
      throw new SqlError(SQLSTATE.inTransaction, 'a transaction cannot name a second tenant', KEY_HINT)
  }
  const outcome = leadTo(line, key, 'named')
  if (outcome === 'stuck' && line.recorder.isShared) {
    line.shared.hasPipelineFailed = true
    throw failedReplay('the transaction was sent behind another, and could not follow its tenant', true)
  }
  if (outcome === 'stuck') throw namedTooLate(line.globalWrite.table)
  if (outcome === 'there' || (outcome === 'waits' && line.phase.name === 'aside')) tenancy.name(key, naming)
  return outcome !== 'waits'
}

/** Asks the database for the tenant of the running transaction. If that is news, it becomes `line.found`. */
export async function findTenant(line: Line): Promise<void> {
  const { tenancy, server, destinations } = line
  const tenants = await line.step((signal) => peekTenants(server, destinations.keyNames.all, signal)).catch(untold)
  for (const [setting, tenant] of tenants) {
    const key = tenant === '' ? undefined : destinations.keyOf(tenant)
    if (key === undefined || key === tenancy.named) continue
    const isOld = key === tenancy.keyIn(setting)
    // The naming was taken back, and the tenant of the session counts again.
    const isUndone = isOld && setting === tenancy.namedBy && tenancy.isAwayFrom(key)
    if (isUndone || (!isOld && key !== tenancy.current)) line.found = { tenant, setting, isLocal: true }
  }
}

/** Between transactions: asks the database for the tenant of the session, and follows it. */
export async function followSessionTenant(line: Line): Promise<void> {
  const { tenancy, server, destinations } = line
  const tenants = await line.step((signal) => readTenants(server, destinations.keyNames.all, signal)).catch(untold)
  const keys = tenants.map(
    ([setting, tenant]) => [setting, tenant === '' ? undefined : destinations.keyOf(tenant)] as const,
  )
  const changed = keys.find(([setting, key]) => key !== undefined && key !== tenancy.keyIn(setting))
  for (const [setting, key] of keys) tenancy.noteKey(setting, key)
  tenancy.setting = changed?.[0] ?? tenancy.setting
  tenancy.set(tenancy.keyIn(tenancy.setting))
}

function untold(error: unknown): never {
  throw new SqlError(SQLSTATE.connectionFailure, `the database did not tell the tenant: ${messageOf(error)}`)
}

export const hasFailed = ({ exchange }: Line): boolean => exchange.status === FAILED || exchange.isSkipping

/**
 * Lets the transaction of the current message run at the owner of `key`.
 *
 * @returns `there`: the message may go on. `failed`: it may, because the database will not run it. `waits`: ask again. `stuck`: the
 *   transaction cannot leave its database
 */
export function leadTo(line: Line, key: Key, reason: Reason = 'rows'): 'there' | 'failed' | 'waits' | 'stuck' {
  const { tenancy, exchange, upstream, permit } = line
  const found = line.destinations.find(key)
  const isHere = typeof found !== 'string' && found.clientAddress === line.server.address
  if (!(isHere && exchange.isRunningBatch) && !line.isAnswered()) return 'waits'
  if (hasFailed(line)) return 'failed'
  const before = tenancy.route
  tenancy.divert(key)
  if (permit === undefined || upstream.isSettled || exchange.isIdle) {
    if (reason !== 'named') tenancy.visit(key)
    permit?.end()
    line.permit = permit && upstream.isSettled ? upstream.permit(line.events) : undefined
    return 'there'
  }
  tenancy.divert(before)
  if (!line.isAnswered()) return 'waits'
  if (!isHere && (line.recorder.hasWritten || line.globalWrite.table !== undefined)) return 'stuck'
  if (relocate(line, key, reason) === undefined) return 'waits'
  if (!isHere) return 'stuck'
  permit.lose('its tenant is not open')
  return 'waits'
}
