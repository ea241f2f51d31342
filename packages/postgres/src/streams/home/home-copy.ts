import type { KeyRange, NodeId } from '@meridian/topology'
import { minus, overlapping, within } from '../../db/key-sets.ts'
import { hasHome, homeKeys } from '../../stored/home-keys.ts'
import type { Copy, DatabaseState, Overview } from '../../stored/state.ts'
import type { Facts } from '../plan/step.ts'

// Pure helpers with which the planner and its steps treat the global rows specially. Global rows belong to no tenant,
// and every region needs them. They count as rows of the lowest key, and the region that writes them is the home. A
// copy is a database's record of its rows of a key range; a `void` one has been given up.
//
// A database has either all global rows as of some moment, or none, because one transaction loads or replaces them. It
// keeps them for as long as it has any other range.

/** Finds the range in `all` that contains the global rows. */
export const atHome = <T extends KeyRange>({ keyType }: Overview, all: readonly T[]): T | undefined =>
  overlapping(all, homeKeys(keyType)).find((each) => hasHome(keyType, each))

/** The database that takes global writes according to these polls. During a takeover, the former home may still claim to. */
export function findHome(states: readonly (DatabaseState | string | undefined)[]): NodeId | undefined {
  const [newest] = states
    .flatMap((state) => (typeof state === 'object' ? (atHome(state, state.copies) ?? []) : []))
    .flatMap((copy) => (copy.state === 'void' ? [] : [copy]))
    .toSorted(
      (a, b) =>
        b.position.generation - a.position.generation || Number(b.state === 'leading') - Number(a.state === 'leading'),
    )
  return newest?.state === 'leading' && newest.position.barrier === undefined ? newest.position.node : undefined
}

/** Splits a range into the part with the global rows, if the keyspace has any, and the rest. */
export function splitAtHome<T extends KeyRange>(state: Overview, keys: T): { home?: T | undefined; rest: T[] } {
  if (!state.hasGlobalRows || !hasHome(state.keyType, keys)) return { rest: [keys] }
  const own = homeKeys(state.keyType)
  return { home: within([keys], own)[0], rest: minus([keys], [own]) }
}

/** Splits a copy into the parts that are copied separately: the global rows need a subscription of their own. */
export function streamsFor<C extends Copy>(state: Overview, copy: C): { on: C; isHome?: true }[] {
  const { home, rest } = splitAtHome(state, copy)
  return [...(home ? [{ on: home, isHome: true } as const] : []), ...rest.map((on) => ({ on }))]
}

/** Whether tenants would find no global rows here. Old ones do not count as missing. */
export function lacksGlobalRows(local: DatabaseState): boolean {
  // `unclaimed` keys have the rows that the database had before Meridian was installed.
  if (!local.hasGlobalRows || atHome(local, local.unclaimed) !== undefined) return false
  const copy = atHome(local, local.copies)
  return copy === undefined || (copy.state === 'void' && copy.isEmpty === true)
}

/** Whether this database has rows of tenants, or is assigned some. */
export const needsGlobalRows = ({ local, assignments }: Facts): boolean =>
  assignments.length > 0 || minus(local.copies, [homeKeys(local.keyType)]).length > 0

/** If the copy covers the global rows, flags them as missing or about to be deleted. */
export const emptied = <C extends Copy>(state: Overview, copy: C): C =>
  hasHome(state.keyType, copy) ? { ...copy, isEmpty: true } : copy

/** Finds the copy that covers the global rows, unless it is flagged as empty. `copies` need not be sorted. */
export const stillWhole = (state: Overview, copies: readonly Copy[]): Copy | undefined =>
  copies.find((copy) => state.hasGlobalRows && hasHome(state.keyType, copy) && !('isEmpty' in copy))

/** A message for the operator if this database needs the global rows, but is neither the home nor its standby. */
export function whyNoStandbyOfHome({ local, assignments }: Facts): string | undefined {
  if (!local.hasGlobalRows || assignments.length === 0 || atHome(local, assignments) !== undefined) return undefined
  return (
    'this region is no standby of the home, so it gets no global rows. Add it to the standbys of the first range: ' +
    `\`meridian replication set ${local.keyspace}/ --standbys REGION,...\``
  )
}
