// Routes a session by the tenant that its client names, as by `SET meridian.key = 42`. A statement has to run in the database
// that owns the tenant of its settings, or row-level security shows it stale replicated rows. `requests.ts` calls
// `followTenant` for each message of the client. A `Naming` is the tenant that a message names, with the setting that it uses,
// and `session.tenancy` keeps the tenants of the session and of its transaction.
//
// This file changes only the key (the encoded tenant) by which the session is routed. The session then changes its database in
// `mayBegin` (`requests.ts`) or, if the transaction has begun, by a replay (`replay/relocation.ts`), which rolls it back and
// runs it again at the owner.
//
// After `BEGIN; SET app.tenant_id = 42`, the transaction belongs to tenant 42, but the session does so only if it commits. So
// inside a transaction, SET counts as SET LOCAL. The proxy asks the database for the settings whenever the change may have been
// undone or made permanent: after ROLLBACK TO, and at the end of the transaction.

import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import type { Reason } from '../routing/admission.ts'
import type { Meaning, Naming } from '../sql/statement-watch.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'
import { asksForReplay } from './mixed-commit.ts'
import { relocate } from './replay/relocation.ts'
import { failedReplay } from './replay/replay.ts'
import { peekTenants, readTenants } from './session-state.ts'
import { namedTooLate } from './tenancy.ts'

/** What a change of the tenant applies to, as far as the route is concerned. */
export type Scope = 'session' | 'transaction'

/** Whether a replay is sending the current message again. The transaction is then at the owner of its last tenant already. */
export const isRepeated = ({ phase }: SessionContext): boolean => phase.name === 'replaying' && phase.replay.isRepeating

/**
 * Updates the route if the client's current message sets or resets the tenant.
 *
 * @returns the scope of the change, `waits` if the message has to wait, or the error with which it fails
 */
export function followTenant(session: SessionContext, meaning: Meaning): Scope | SqlError | 'waits' | undefined {
  // `meaning` is a `Naming` if the message names a tenant, and `reset` if it restores the login's tenant, as RESET does.
  if (typeof meaning !== 'object' && meaning !== 'reset') return undefined
  const { tenancy, exchange, phase, watch } = session
  const naming = meaning === 'reset' ? undefined : meaning
  if (naming?.isLocal !== true) {
    // A SET or RESET for the session. It first waits for earlier responses, which show whether a transaction is open. A reset
    // that changes nothing need not wait: pools send one together with other statements.
    const isNoOpReset = naming === undefined && tenancy.hasLoginTenant
    if (!isNoOpReset && !exchange.isRunningBatch && !session.isAnswered()) return 'waits'
    // The change counts for the session only outside a transaction, and only if the text does not begin one.
    if (isNoOpReset || (exchange.isIdle && phase.name !== 'replaying' && watch.statement?.shape.begins !== true)) {
      if (naming !== undefined) tenancy.willSet(naming.setting, tenancy.keyOf(naming))
      return 'session'
    }
  }
  // From here on, the change counts for the transaction only. One that has written global tables (those of no tenant) can leave
  // its database only after a query there, which `asksForReplay` starts.
  const key = session.transaction.globalWrite.mayBeReplayed && naming ? tenancy.keyOf(naming) : undefined
  if (key !== undefined && !isRepeated(session) && tenancy.isAwayFrom(key) && asksForReplay(session)) return 'waits'
  return (naming && nameTenant(session, naming)) ?? 'transaction'
}

/**
 * Leads the transaction to the owner of the tenant that the client has named.
 *
 * @returns undefined if the current message may go on, `waits` if it is to be handled again later, or the error with which it
 *   fails
 */
export function nameTenant(session: SessionContext, naming: Naming): SqlError | 'waits' | undefined {
  const { tenancy } = session
  const key = tenancy.keyOf(naming)
  if (key === undefined || isRepeated(session)) return undefined
  // Nothing changes if the transaction has named this tenant already. Neither does it if it names its present tenant while the
  // proxy has led it to another database for other rows (`isVisiting`).
  if (key === tenancy.named || (key === tenancy.current && tenancy.isVisiting)) return undefined
  if (tenancy.named !== undefined && !session.isAnswered()) return 'waits'
  const outcome = leadTo(session, key, 'named')
  // A transaction that was pipelined behind another just before a move has no recording to replay.
  if (outcome === 'stuck' && session.recorder.isShared)
    throw failedReplay('the transaction was sent behind another, and could not follow its tenant', true)
  // The transaction cannot leave its database, as after a write. The error names the global table that it has written, if any.
  if (outcome === 'stuck') return namedTooLate(session.transaction.globalWrite.table)
  // In the phase `aside` the proxy works while the client waits, so here it shows that the replay at the owner has begun.
  if (outcome === 'there' || (outcome === 'waits' && session.phase.name === 'aside')) tenancy.name(key)
  return outcome === 'waits' ? outcome : undefined
}

/**
 * Asks the database for the tenant of the running transaction, after a statement whose effect on it the proxy could not read. A
 * new tenant is stored as the transaction's `reportedTenant`, which `requests.ts` follows before the next statement.
 */
export async function findTenant(session: SessionContext): Promise<void> {
  const { tenancy, server, destinations } = session
  const tenants = await session
    .step((signal) => peekTenants(server, destinations.keyNames.all, signal))
    .catch(tenantUnreadable)
  const all = tenants.map(([setting, tenant]) => ({
    setting,
    tenant,
    key: tenant === '' ? undefined : destinations.keyOf(tenant),
  }))
  // `currentIn` is the value that the proxy last knew for a setting, and `current` is the transaction's tenant.
  const changed = all.filter(({ setting, key }) => key !== tenancy.currentIn(setting))
  const isCleared = changed.some(
    ({ setting, key }) => key === undefined && tenancy.currentIn(setting) === tenancy.current,
  )
  // A changed setting names the new tenant. If the tenant's setting was emptied, any other that has a value does.
  const next = [...changed, ...(isCleared ? all : [])].find(({ key }) => key !== undefined)
  // The setting's new value is not noted until the transaction has followed it, so that it is found again.
  if (next !== undefined && next.key !== tenancy.current) {
    session.transaction.reportTenant({ tenant: next.tenant, setting: next.setting, isLocal: true })
    return
  }
  for (const { setting, key } of changed) tenancy.noteTransactionValue(setting, key)
  if (next === undefined && isCleared) tenancy.clear()
}

/** Asks the database for the session's tenant, and routes the session by it. Call it only between transactions. */
export async function followSessionTenant(session: SessionContext): Promise<void> {
  const { tenancy, server, destinations } = session
  const tenants = await session
    .step((signal) => readTenants(server, destinations.keyNames.all, signal))
    .catch(tenantUnreadable)
  const keys = tenants.map(
    ([setting, tenant]) => [setting, tenant === '' ? undefined : destinations.keyOf(tenant)] as const,
  )
  // There can be two settings, `meridian.key` and the application's own. The one that was last given a tenant decides the
  // route.
  const changed = keys.find(([setting, key]) => key !== undefined && key !== tenancy.keyIn(setting))
  for (const [setting, key] of keys) tenancy.noteSessionValue(setting, key)
  tenancy.setting = changed?.[0] ?? tenancy.setting
  tenancy.set(tenancy.keyIn(tenancy.setting))
}

function tenantUnreadable(error: unknown): never {
  throw new SqlError(SQLSTATE.connectionFailure, `the database did not report the tenant: ${messageOf(error)}`)
}

/**
 * Routes the transaction of the current message by `key`. This opens no connection. If no transaction runs yet, it only changes
 * the key, and `mayBegin` in `requests.ts` moves the session afterwards. If one runs in another database than the key's owner,
 * it starts a replay with `relocate`, which moves the session.
 *
 * @param reason `named` if the client has chosen the tenant. With any other reason, the proxy leads the transaction away
 *   unasked
 * @returns one of:
 * - `there`: the key is changed, and the caller goes on with the message. The session may still be in its former database.
 * - `failed`: nothing is changed, but the caller goes on too, because the transaction has failed and will run nothing.
 * - `waits`: responses are outstanding, or a replay or a rollback has begun. The message is handled again afterwards.
 * - `stuck`: the transaction cannot leave its database, for example because it has written there.
 */
export function leadTo(
  session: SessionContext,
  key: Key,
  reason: Reason = 'rows',
): 'there' | 'failed' | 'waits' | 'stuck' {
  const { tenancy, exchange, upstream } = session
  const { permit } = session.transaction
  const found = session.destinations.find(key)
  const isHere = typeof found !== 'string' && found.clientAddress === session.server.address
  if (!(isHere && exchange.isRunningBatch) && !session.isAnswered()) return 'waits'
  if (session.hasFailed) return 'failed'
  // Try the new key: `divert` routes the transaction by it. No replay is needed if no transaction runs yet, or if this database
  // serves the key too (`isSettled`). A permit, the right of a running transaction to use its database, holds for one key, so
  // the old one ends. `visit` also records that the client has not asked for this route.
  const before = tenancy.route
  tenancy.divert(key)
  if (permit === undefined || upstream.isSettled || exchange.isIdle) {
    if (reason !== 'named') tenancy.visit(key)
    session.transaction.endPermit()
    if (permit !== undefined && upstream.isSettled) session.transaction.admit(upstream.permit(session.events))
    return 'there'
  }
  // Otherwise the transaction must be rolled back and replayed. `relocate` returns undefined once it has started that.
  tenancy.divert(before)
  if (!session.isAnswered()) return 'waits'
  const { table, replayValue } = session.transaction.globalWrite
  // A transaction that has written cannot leave, unless its database has confirmed, by giving a `replayValue`, that it has
  // written only global rows. `table` is a global table that it has written.
  if (!isHere && (session.recorder.hasWritten || table !== undefined) && replayValue === undefined) return 'stuck'
  if (relocate(session, key, reason) === undefined) return 'waits'
  if (!isHere) return 'stuck'
  // The tenant belongs here, but is unavailable at the moment, so the transaction fails with a retryable error.
  permit.lose('its tenant is not open')
  return 'waits'
}
