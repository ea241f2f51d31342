import { formatPlace, homeTenant, mayHold, MeridianError, spanOfTenant } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import type { AskParts } from '../tenants/ask-owners.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import { regionsOf, sameList } from '../tenants/placement.ts'
import type { Placement } from '../tenants/placement.ts'
import { databasesOf, globalTablesOf, hasGlobalRows } from './database-tables.ts'

/** What a command would make of a keyspace. */
export interface Outcome {
  /** Of the global rows, if they are among what changes. */
  readonly home: Placement | undefined
  /** Of other keys. */
  readonly changes: readonly { readonly from: Placement; readonly to: Placement }[]
  /** Of the other keys that stay as they are. It walks all ranges. */
  readonly staying: () => readonly Placement[]
}

/** The databases that the rule of the keyspace lets have tenants. */
export const allowedDatabases = (server: AskParts, first: RangeDescriptor): RegionId[] =>
  databasesOf(server, first).filter((region) => first.keyspaceResidency?.includes(region) ?? true)

/** The regions that own or follow tenants, and have no copy of the global rows. @param ranges all of one keyspace */
export function regionsWithoutHome([first, ...others]: readonly Placement[]): RegionId[] {
  const copies = new Set(first && regionsOf(first))
  return [...new Set(others.flatMap(regionsOf))].filter((region) => !copies.has(region))
}

export const copyRemedy = ({ keyspace, owner }: RangeDescriptor): string =>
  `Give every database a copy: meridian home move ${keyspace} --to ${owner}`

/** Why the outcome would part tenants from the global rows, if there are any. What is wrong already prevents nothing. */
function objectionTo(server: AskParts, first: RangeDescriptor, outcome: Outcome): MeridianError | undefined {
  const { home = first, changes, staying } = outcome
  const { keyspace } = first
  const lacks = (region: RegionId): boolean => !regionsOf(home).includes(region)
  const barred = sameList(home.residency, first.residency)
    ? []
    : allowedDatabases(server, first).filter((region) => !mayHold(home, region))
  if (barred.length > 0) {
    const { type } = tenantKeyspace(server, keyspace)
    const next = formatPlace({ ...first, start: spanOfTenant(type, homeTenant(type)).end })
    return new MeridianError(
      'RESIDENCY_VIOLATION',
      `the global rows of ${keyspace} belong to its lowest tenant, and every database needs them. This rule would keep them from ${barred.join(', ')}. ` +
        `Restrict the whole keyspace, or only the tenants from ${next} on`,
    )
  }
  const isUsed = (region: RegionId): boolean =>
    [...staying(), ...changes.map(({ to }) => to)].some((each) => regionsOf(each).includes(region))
  const dropped = regionsOf(first).filter((region) => lacks(region) && isUsed(region))
  if (dropped.length > 0)
    return new MeridianError(
      'INVALID_ARGUMENT',
      `${dropped.join(', ')} would lose the global rows of ${keyspace}, which are in its first range, and still own or follow tenants. ` +
        `First move those tenants and their standbys elsewhere. To move only the global rows: meridian home move ${keyspace} --to REGION`,
    )
  const gained = changes.flatMap(({ from, to }) =>
    regionsOf(to).filter((region) => (region === to.owner ? region !== from.owner : !regionsOf(from).includes(region))),
  )
  const stranger = gained.find(lacks)
  if (stranger === undefined) return undefined
  return new MeridianError(
    'INVALID_ARGUMENT',
    `${stranger} has no copy of the global rows of ${keyspace}, which its tenants need. ${copyRemedy(first)}`,
  )
}

/**
 * A region that owns or follows tenants needs the global rows, and so a copy of the first range.
 *
 * @throws MeridianError INVALID_ARGUMENT, RESIDENCY_VIOLATION; UNAVAILABLE if no database tells whether there are global rows
 */
export async function checkHomeCopies(
  server: AskParts,
  first: RangeDescriptor,
  outcome: Outcome,
  signal: AbortSignal,
): Promise<void> {
  const objection = objectionTo(server, first, outcome)
  if (objection === undefined) return
  const tables = await globalTablesOf(server, first, signal)
  if (tables === undefined)
    throw new MeridianError(
      'UNAVAILABLE',
      `no database of ${first.keyspace} has reported whether it has global rows, which this change would keep from a region. Start an agent`,
    )
  if (hasGlobalRows(tables)) throw objection
}
