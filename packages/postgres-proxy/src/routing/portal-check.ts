// A cursor or portal reads a setting when it is fetched, and not when it is opened. If it was routed by `tenant =
// current_setting('app.tenant')::bigint`, and that setting has changed since, it could search the wrong database. So before
// such a FETCH or Execute, this file checks that the session's database owns the tenant that the setting names now.
// `open-portals.ts` records which settings each cursor relies on (a `Reliance`).

import { refusal } from '@meridian/postgres/routing'
import type { Route } from '@meridian/postgres/routing'
import { namedBy } from '@meridian/postgres/statements'
import type { AnalyzedText } from '@meridian/postgres/statements'
import { SHORT_BYTES_MAX } from '../sql/statement-watch.ts'
import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { portalName } from '../wire/bind.ts'
import { refusalError } from '../wire/sql-error.ts'
import { AGAIN, RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { NONE, ownerOf } from './facts/owners.ts'
import { askValues } from './facts/queries.ts'
import type { Reliance } from './open-portals.ts'
import type { RoutedSession } from './routed-session.ts'
import type { RouterView } from './router-view.ts'

const SETTING_CHANGED: Admission = { kind: 'refuse', error: refusalError(refusal('cursor-setting-changed')) }

/** Returns the portal of the current Bind or Execute, whose beginning has arrived. */
export function currentPortal({ client: { reader } }: RoutedSession): string {
  // Both messages begin with the portal's name, so a zero byte stands for the unnamed portal.
  if (reader.firstByte() === 0) return ''
  const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
  return start === undefined ? '' : portalName(start).slice(0, NAME_BYTES)
}

/**
 * Checks that the settings of open cursors and portals still name tenants of this database.
 *
 * @param due the settings to check, or `unknowable` if the statement itself may change them while it reads a cursor
 */
export function recheckPortals(router: RouterView, due: Reliance[] | 'unknowable' | undefined): Admission {
  if (due === undefined || due.length === 0) return RUN
  const { destinations, server, exchange, hasFailed } = router.session
  // Earlier responses may end the transaction, so the check waits for them: `AGAIN` repeats it once they have arrived.
  if (!exchange.isAnswered) return AGAIN
  // `view` is the proxy's last poll of this database. Without one, nothing can be proven, so the statement is refused.
  const view = destinations.copyAt(server.address)?.view
  if (due === 'unknowable' || view === undefined) return SETTING_CHANGED
  // A failed transaction fetches no rows, so it needs no check.
  for (const reliance of hasFailed ? [] : due) {
    const analyzed = router.values.apply(reliance.analyzed, undefined)
    // An array lists the queries for values that the proxy does not know yet. The check runs again when they are answered.
    if (Array.isArray(analyzed)) return askValues(router, analyzed)
    // `namedBy` gives the tenants that the settings name now. The empty arguments stand for no parameters, and no tenants found
    // by row key.
    const { owner } = ownerOf(namedBy(analyzed, [], router.values.answers), NONE, server.address, destinations)
    // `frozen` means that this database owns the tenant, but has paused it, as for a move.
    if (owner !== 'here' && owner !== 'frozen') return SETTING_CHANGED
    // `changes` counts the possible changes of settings. This cursor needs no further check until that count rises.
    reliance.checkedAt = router.transaction.portals?.changes ?? 0
  }
  return RUN
}

/**
 * Called for each statement that goes to the database. Records what `recheckPortals` needs later: the cursor or portal that the
 * statement opens, and whether it may change settings. The last argument is missing if the router has not checked the statement.
 * Nothing then rules out a change of settings, so one is assumed, and open cursors are checked again.
 */
export function notePortals(
  transaction: RouterView['transaction'],
  { shape }: Statement,
  { analyzed, route, portal }: { analyzed?: AnalyzedText | undefined; route?: Route; portal?: string | undefined } = {},
): void {
  // `reliesOnSettings` is set if only the present values of settings let the statement run here. It is the analysis under those
  // values.
  const narrowed = analyzed && route?.reliesOnSettings && { ...analyzed, analysis: route.reliesOnSettings }
  // Most transactions need no record. `openPortals` creates it at the first Bind, or the first statement that relies on settings.
  const portals = (narrowed ?? portal) === undefined ? transaction.portals : transaction.openPortals()
  // ROLLBACK TO may restore earlier values of settings.
  if (shape.rewinds) portals?.noteChange()
  portals?.sent(analyzed?.analysis ?? { changesSettings: true }, narrowed, portal)
}
