// A cursor evaluates `current_setting()` when it is fetched, not when it is declared. So after
//
//   SET app.tenant = 5; DECLARE c CURSOR FOR SELECT ... WHERE tenant = current_setting('app.tenant')::bigint; SET app.tenant = 77
//
// a FETCH would search for tenant 77 in the database that was chosen for tenant 5. The same holds for a portal between its Bind
// and each Execute. This file remembers the settings that such statements rely on, so that they are checked again after a change.

import { settingQueries } from '@meridian/postgres/statements'
import type { AnalyzedText, StatementAnalysis } from '@meridian/postgres/statements'

const PORTALS_MAX = 1_000

/** What a statement may do to settings and cursors. */
type Actions = Pick<StatementAnalysis, 'changesSettings' | 'readsCursor' | 'opensCursor'>
const UNKNOWN_ACTIONS: Actions = { changesSettings: true, readsCursor: true }

/** The settings that confine a cursor or portal to the tenants of its database. The statement relies on their values. */
export interface Reliance {
  /** The statement's analysis, reduced to the conditions that take their tenant from a setting. */
  readonly analyzed: AnalyzedText
  /** The value of `OpenPortals.changes` when the settings were last checked. */
  checkedAt: number
}

/** Reduces an analysis to its pins (the conditions that limit it to certain tenants) that read a setting, if it has any. */
function settingsOf({ analysis, literals }: AnalyzedText): AnalyzedText | undefined {
  // `targetPins` is set if only the rows that the statement writes or locks are limited to certain tenants.
  const pins = (analysis.targetPins ?? analysis.pins).filter(({ setting }) => setting !== undefined)
  if (pins.length === 0) return undefined
  // The result says: the statement may reach any tenant (`open`), except that these settings limit it (`pinned`).
  return { analysis: { ...analysis, reach: 'open', bySettings: { reach: 'pinned', pins, why: undefined } }, literals }
}

/** The cursors and portals that a transaction may have open in its present database. */
export class OpenPortals {
  /** How often the settings may have changed. */
  changes = 0
  readonly #portals = new Map<string, { readonly actions: Actions; readonly reliance: Reliance | undefined }>()
  /**
   * A cursor's name may be unknown, because a function can compute it. So cursors are keyed by the queries that read their
   * settings, and a FETCH checks them all.
   */
  readonly #cursors = new Map<string, Reliance>()
  /**
   * A cursor WITH HOLD reads its rows at the commit. That can be implicit, so there may be no statement before which to check.
   */
  #hasHeldCursor = false

  /**
   * Notes a statement that goes to the database.
   *
   * @param narrowed its analysis under the present settings, if it may run here only because of them
   * @param portal the name of its portal, or undefined for a Query
   */
  sent(actions: Actions, narrowed: AnalyzedText | undefined, portal: string | undefined): void {
    if (actions.changesSettings === true) this.changes++
    const analyzed = narrowed && settingsOf(narrowed)
    const reliance = analyzed && { analyzed, checkedAt: this.changes }
    if (reliance !== undefined && actions.opensCursor !== undefined) {
      this.#addCursor(reliance)
      this.#hasHeldCursor ||= actions.opensCursor === 'held'
    }
    // The oldest portals are evicted below, so a name that is bound again is deleted first, which makes it the newest. With a
    // single entry, the order does not matter. A Query destroys the unnamed portal.
    if (portal === undefined || this.#portals.size > 1) this.#portals.delete(portal ?? '')
    if (portal !== undefined) this.#portals.set(portal, { actions, reliance })
    if (this.#portals.size <= PORTALS_MAX) return
    for (const [name, oldest] of this.#portals) {
      if (this.#portals.size <= PORTALS_MAX) break
      this.#portals.delete(name)
      // An evicted portal may still be executed, so its settings are kept like those of a cursor.
      if (oldest.reliance !== undefined) this.#addCursor(oldest.reliance)
    }
  }

  /** Notes that the settings may have changed. */
  noteChange(): void {
    this.changes++
  }

  /** Returns what an Execute of this portal may do. A name that no Bind has given is that of a cursor, or was forgotten. */
  actionsOf(portal: string): Actions {
    return (
      this.#portals.get(portal)?.actions ?? (this.#portals.size < PORTALS_MAX ? { readsCursor: true } : UNKNOWN_ACTIONS)
    )
  }

  /**
   * Returns the settings to check before a statement runs, or `unknowable` if they may change between the check and their use.
   *
   * @param portal the portal that an Execute runs
   */
  due({ changesSettings, readsCursor }: Actions, portal?: string): Reliance[] | 'unknowable' {
    const own = portal === undefined ? undefined : this.#portals.get(portal)?.reliance
    const used = own === undefined ? [] : [own]
    if (readsCursor === true) {
      for (const reliance of this.#cursors.values()) used.push(reliance)
      // FETCH also accepts the name of a portal.
      for (const [name, { reliance }] of this.#portals) if (name !== '' && reliance !== undefined) used.push(reliance)
    }
    if (changesSettings === true && (used.length > 0 || this.#hasHeldCursor)) return 'unknowable'
    return used.filter(({ checkedAt }) => checkedAt !== this.changes)
  }

  #addCursor(reliance: Reliance): void {
    const { analysis, literals } = reliance.analyzed
    this.#cursors.set(
      JSON.stringify(analysis.bySettings?.pins.map((pin) => [pin.type, settingQueries(pin, literals)])),
      reliance,
    )
  }
}
