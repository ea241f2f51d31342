// Warns in the dry run of a tenant's move about writes that would begin to cross the WAN. A claim is a row that reserves a
// value of a unique index, such as an email address, in all regions. It commits at the home, the region that writes global
// rows. So a tenant in another region waits for the home in each transaction that changes a value of such a claimed index.
import type { ClaimedIndex } from '@meridian/protocol'
import { messageOf } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'
import type { Outcome } from './home-copies.ts'

/**
 * How long the home's agent (the process that manages its database) has to answer, ms. This is below the usual limit of a call.
 */
const WAIT_MS = 3000
/** How many claimed indexes get a line. */
const NAMED_MAX = 5

/**
 * Lists the claimed indexes, if the move separates a tenant from the home: because the tenant leaves, or because the home does.
 * The third argument is the result of the move: the home's new placement if it moves, the tenants that move (`changes`), and
 * the ranges that stay.
 *
 * @param server the parts of the region server with which it calls an agent
 * @param first the first range of the keyspace (the tenants of one database). It has the global rows, so its owner is the home
 */
export async function claimCosts(
  server: AskParts,
  first: RangeDescriptor,
  { home: moved, changes, staying }: Outcome,
  signal: AbortSignal,
): Promise<string[]> {
  const home = (moved ?? first).owner
  // If the home stays, the move matters if a tenant leaves it. If the home moves, it matters if any tenant ends up elsewhere.
  const partsTenants =
    home === first.owner
      ? changes.some(({ from, to }) => from.owner === home && to.owner !== home)
      : [...staying(), ...changes.map(({ to }) => to)].some(({ owner }) => owner !== home)
  // A range without a `pool` of databases is not stored in PostgreSQL, and has no claims.
  if (first.pool === undefined || !partsTenants) return []
  const command = `meridian postgres claims ${first.keyspace}`
  try {
    const agent = agentIn(server, first.owner, first)
    const { indexes, claimed } = await agent.listClaimedIndexes({}, { timeoutMs: WAIT_MS, signal })
    return indexes.length === 0 ? [] : costLines(indexes, claimed, home, command)
  } catch (error) {
    const unknown = 'it is unknown which writes would wait for the home to claim a unique value'
    return [`${unknown}. ${first.owner} did not report it: ${messageOf(error)}. See: ${command}`]
  }
}

/**
 * `indexes` names all claimed indexes. `claimed` adds details, such as the statements that change an index's claims (`writes`).
 */
function costLines(
  indexes: readonly string[],
  claimed: readonly ClaimedIndex[],
  home: RegionId,
  command: string,
): string[] {
  const details = new Map(claimed.map((each) => [each.index, each]))
  // UUID keys come first, because the operator can most likely exempt them.
  const rankOf = (index: string): number => Number(details.get(index)?.isUuidKey !== true)
  const named = indexes.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(0, NAMED_MAX)
  const more = indexes.length - named.length
  return [
    `away from the home, a transaction that changes a claimed unique value needs two round trips to ${home} for its commit, and fails while ${home} is unreachable:`,
    ...named.map((index) => {
      const { writes = 'each write of its values', isUuidKey = false } = details.get(index) ?? {}
      return `  ${index}: ${writes}${isUuidKey ? '. It is a UUID primary key, which rarely needs claims' : ''}`
    }),
    ...(more > 0 ? [`  and ${more} more, which ${command} lists`] : []),
    `if the values of an index are random, exempt it: ${command} --exempt INDEX`,
  ]
}
