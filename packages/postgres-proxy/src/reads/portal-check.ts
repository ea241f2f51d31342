// A cursor or portal reads a setting when it is fetched, and not when it is opened. If that setting names its tenant, the
// tenant must still belong to the session's database then.

import { namedBy } from '@meridian/postgres/statements'
import { SHORT_BYTES_MAX } from '../sql/statement-watch.ts'
import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { portalName } from '../wire/bind.ts'
import { RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import type { CheckState, Pending } from './check-state.ts'
import { NONE } from './find-owner.ts'
import { OpenPortals, settingChanged } from './open-portals.ts'
import type { Reliance } from './open-portals.ts'
import { ownerOf } from './owners.ts'
import { AGAIN, askValues } from './waits.ts'

/** Returns the portal of the current Bind or Execute, whose beginning has arrived. */
export function currentPortal(state: CheckState): string {
  const { reader } = state.session.client
  if (reader.firstByte() === 0) return ''
  const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
  return start === undefined ? '' : portalName(start).slice(0, NAME_BYTES)
}

/** Checks that the settings of open cursors and portals still name tenants of this database. */
export function recheckPortals(state: CheckState, due: Reliance[] | 'unknowable' | undefined): Admission {
  if (due === undefined || due.length === 0) return RUN
  const { destinations, server, exchange, hasFailed } = state.session
  // Earlier responses may end the transaction.
  if (!exchange.isAnswered) return AGAIN
  const view = destinations.copyAt(server.address)?.view
  if (due === 'unknowable' || view === undefined) return { kind: 'refuse', error: settingChanged() }
  for (const reliance of hasFailed ? [] : due) {
    const analyzed = state.values.apply(reliance.analyzed, undefined)
    if (Array.isArray(analyzed)) return askValues(state, view, analyzed)
    const { owner } = ownerOf(namedBy(analyzed, [], state.values.answers), NONE, server.address, destinations)
    if (owner !== 'here' && owner !== 'frozen') return { kind: 'refuse', error: settingChanged() }
    reliance.checkedAt = state.transaction.portals?.changes ?? 0
  }
  return RUN
}

export function notePortals(
  state: CheckState,
  { shape }: Statement,
  { analyzed, narrowed, portal }: Partial<Pending> = {},
): void {
  const transaction = state.transaction
  if (analyzed !== undefined && (narrowed ?? portal) !== undefined) transaction.portals ??= new OpenPortals()
  const { portals } = transaction
  if (portals === undefined) return
  if (shape.rewinds) portals.changes++
  portals.sent(analyzed?.analysis ?? { changesSettings: true }, narrowed, portal)
}
