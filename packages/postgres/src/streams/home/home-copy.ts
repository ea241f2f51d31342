import type { KeyRange } from '@meridian/topology'
import { minus, overlapping, within } from '../../db/key-sets.ts'
import { hasHome, homeKeys } from '../../stored/home-keys.ts'
import type { Copy, DatabaseState, Overview } from '../../stored/state.ts'
import type { Facts } from '../plan/step.ts'

// A database has all global rows of some moment, or none: one transaction brings or replaces them. It keeps them as long
// as it has any other range. Pure.

/** The one of these ranges that has the global rows. */
export const atHome = <T extends KeyRange>({ keyType }: Overview, all: readonly T[]): T | undefined =>
  overlapping(all, homeKeys(keyType)).find((each) => hasHome(keyType, each))

/** Cuts the part with the global rows off, if the keyspace has any. */
export function splitAtHome<T extends KeyRange>(state: Overview, keys: T): { home?: T | undefined; rest: T[] } {
  if (!state.hasGlobalRows || !hasHome(state.keyType, keys)) return { rest: [keys] }
  const own = homeKeys(state.keyType)
  return { home: within([keys], own)[0], rest: minus([keys], [own]) }
}

/** The parts of a copy that are brought by one stream each. */
export function streamsFor<C extends Copy>(state: Overview, copy: C): { on: C; isHome?: true }[] {
  const { home, rest } = splitAtHome(state, copy)
  return [...(home ? [{ on: home, isHome: true } as const] : []), ...rest.map((on) => ({ on }))]
}

/** Whether tenants would find no global rows here. Old ones do not count as missing. */
export function lacksGlobalRows(local: DatabaseState): boolean {
  if (!local.hasGlobalRows || atHome(local, local.unclaimed) !== undefined) return false
  const copy = atHome(local, local.copies)
  return copy === undefined || (copy.state === 'void' && copy.isEmpty === true)
}

/** Whether it has tenants, or is to get some. */
export const needsGlobalRows = ({ local, assignments }: Facts): boolean =>
  assignments.length > 0 || minus(local.copies, [homeKeys(local.keyType)]).length > 0

/** Says of a copy of the home that its rows are not there, or are about to go. */
export const emptied = <C extends Copy>(state: Overview, copy: C): C =>
  hasHome(state.keyType, copy) ? { ...copy, isEmpty: true } : copy

/** The one of these copies that has global rows, and does not say otherwise. They may come in any order. */
export const stillWhole = (state: Overview, copies: readonly Copy[]): Copy | undefined =>
  copies.find((copy) => state.hasGlobalRows && hasHome(state.keyType, copy) && !('isEmpty' in copy))

/** For people. Undefined: it is the home or one of its standbys, or need not be. */
export function whyNoStandbyOfHome({ local, assignments }: Facts): string | undefined {
  if (!local.hasGlobalRows || assignments.length === 0 || atHome(local, assignments) !== undefined) return undefined
  return (
    'this region is no standby of the home, so it gets no global rows. Add it to the standbys of the first range: ' +
    `\`meridian replication set ${local.keyspace}/ --standbys REGION,...\``
  )
}
