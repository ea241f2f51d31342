// Lets a statement wait while it could see one half of a mixed transaction without the other. Such a transaction has committed a
// tenant's rows in this database, and its global rows are on their way back from the home (`mixed-holds.ts`). A statement that only
// reads the tenant waits too, because its client would look for the global rows next. Other tenants' statements do not wait.
//
// A transaction that has written may have locked a global row, as by a foreign key, for which the returning rows wait. So it goes
// on until it uses global rows too, and then waits only briefly. Plain inserts go on likewise, so that sign-ups can overlap.
//
// A tenant is closed, by a hold that lasts, if a takeover has lost the global rows. Only plain inserts go on then.

import { MIXED_HOLD } from '@meridian/postgres'
import { namedBy } from '@meridian/postgres/statements'
import type { AnalyzedText } from '@meridian/postgres/statements'
import type { MixedHolds, Tenants } from '../mixed-holds.ts'
import type { Admission } from '../routing/admission.ts'
import { parametersOf, tenantsOf } from '../routing/facts/owners.ts'
import { lookUp } from '../routing/facts/queries.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'

/** How long a transaction waits that may itself keep the global rows from arriving, ms. */
const WRITER_MS_MAX = 2_000

const MESSAGE = 'meridian: the global rows of another transaction of this tenant have not come back from the home yet'
const IS_LATE = new SqlError(SQLSTATE.notNow, MESSAGE, 'Run the statement again later. See: meridian status')
const GIVES_WAY = new SqlError(SQLSTATE.tryAgain, MESSAGE, 'Run the transaction again.')
const IS_CLOSED = new SqlError(
  SQLSTATE.notNow,
  'meridian: the statement can use a tenant that is closed, because a takeover has lost the global rows of one of its transactions',
  'An operator has to repeat that transaction, or to accept its loss. See: meridian status',
)

const closes = (requests: readonly string[]): boolean => requests.some((id) => id.startsWith(MIXED_HOLD.closure))

interface Encounters {
  /** The requests whose tenants the transaction has used without waiting. */
  readonly passed: Set<string>
  /** The tenants of the rows that its present statement names by their keys. */
  readonly found: Map<string, string | undefined>
}

/** By the router's record of a transaction. Only a transaction that runs during a hold has an entry. */
const encounters = new WeakMap<object, Encounters>()

/** The holds of the session's database, if there are any, and a statement would run there now. */
function holdsOf({ destinations, server, transaction, upstream, hasFailed }: SessionContext): MixedHolds | undefined {
  const holds = destinations.holdsAt(server.address)
  if (holds === undefined || holds.isEmpty || hasFailed) return undefined
  return transaction.permit !== undefined || upstream.isSettled ? holds : undefined
}

function waitFor(
  { upstream }: SessionContext,
  holds: MixedHolds,
  holding: () => readonly string[],
  isWriter: boolean,
): Admission | undefined {
  if (holding().length === 0) return undefined
  const until = async (signal: AbortSignal): Promise<void> => {
    const ms = Math.min(upstream.options.holdMs, isWriter ? WRITER_MS_MAX : Infinity)
    if (await holds.awaitEnd(holding, ms, signal)) return
    if (closes(holding())) throw IS_CLOSED
    throw isWriter ? GIVES_WAY : IS_LATE
  }
  return { kind: 'wait', until }
}

/**
 * Makes a query wait that would take the snapshot of a REPEATABLE READ transaction during a hold. The later statements may read any
 * tenant, unless the session has named one. Call it before the router, whose own queries take the snapshot too.
 */
export function admitSnapshot(session: SessionContext, { shape }: Statement): Admission | undefined {
  const { router, tenancy, exchange } = session
  const holds = holdsOf(session)
  if (holds === undefined || !shape.isAtomic || exchange.isIdle) return undefined
  if (!router.settings.keepsSnapshot || router.transaction.snapshot !== undefined) return undefined
  return waitFor(session, holds, () => holds.on(tenancy.current === undefined ? 'any' : [tenancy.current]), false)
}

/** Makes a statement wait that the router has admitted, if it could see half of a mixed transaction. */
export function admitDuringHolds(session: SessionContext, statement: Statement): Admission | undefined {
  const { router, client, transaction } = session
  const holds = holdsOf(session)
  const { analyzed } = router
  if (holds === undefined || analyzed === undefined || client.reader.type === CLIENT.parse) return undefined
  const record = router.transaction
  // No wait can change a snapshot that has been taken.
  if (router.settings.keepsSnapshot && record.hasUsedSnapshot) return undefined
  const { passed, found } = encounters.get(record) ?? { passed: new Set(), found: new Map() }
  encounters.set(record, { passed, found })
  const tenants = tenantsUsed(session, statement, analyzed, found)
  if (typeof tenants === 'object' && 'kind' in tenants) return tenants

  const { touches, isOpaque, onlyInserts, insertsGlobalRow } = analyzed.analysis
  const isWriter = record.mayHaveWritten || record.hasLocked || transaction.globalWrite.table !== undefined
  const usesGlobal = isOpaque || (touches.has('global') && insertsGlobalRow !== true)
  const mayPass = !usesGlobal && (onlyInserts === true || (isWriter && !closes(holds.on(tenants))))
  const holding = (): string[] => [
    ...holds.on(tenants),
    ...(usesGlobal ? [...passed].filter((request) => holds.has(request)) : []),
  ]
  const wait = mayPass ? undefined : waitFor(session, holds, holding, isWriter)
  if (wait !== undefined) return wait
  for (const request of holds.on(tenants)) passed.add(request)
  found.clear()
  return undefined
}

/** Returns the tenants that a statement can use, or the wait for the look-ups that find them. */
function tenantsUsed(
  session: SessionContext,
  statement: Statement,
  analyzed: AnalyzedText,
  found: Encounters['found'],
): Tenants | Admission {
  const { router, tenancy, destinations } = session
  if (analyzed.analysis.reach === 'none') return []
  if (router.usesOnlyNamedTenant && tenancy.current !== undefined) return [tenancy.current]
  const named = namedBy(analyzed, parametersOf(session, statement))
  const tenants = tenantsOf(named, found)
  if (tenants === 'unasked') {
    const lookUps = named?.lookUps ?? []
    return lookUp(router, lookUps, (results) => lookUps.forEach((sql, at) => found.set(sql, results[at])))
  }
  // A row that is missing may be one that the mixed transaction is about to commit.
  if (tenants === 'unknown' || !tenants.every((tenant) => tenant !== undefined)) return 'any'
  return tenants.map((tenant) => destinations.keyOf(tenant))
}
