import type { ClaimedIndex } from '@meridian/protocol'
import { messageOf } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'
import type { Outcome } from './home-copies.ts'

// Tells the dry run of a move which writes would begin to cross the WAN. A claim reserves a unique value for one tenant, and
// commits at the home. So a tenant that leaves the home waits for it in each transaction that changes such a value.

/** Below the usual limit of a call, ms. */
const WAIT_MS = 3000

/** One warning for each claimed index, if the outcome parts a tenant from the home. @param first the range of the global rows */
export async function claimCosts(
  server: AskParts,
  first: RangeDescriptor,
  { home: moved, changes, staying }: Outcome,
  signal: AbortSignal,
): Promise<string[]> {
  const home = (moved ?? first).owner
  const partsTenants =
    home === first.owner
      ? changes.some(({ from, to }) => from.owner === home && to.owner !== home)
      : [...staying(), ...changes.map(({ to }) => to)].some(({ owner }) => owner !== home)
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

function costLines(
  indexes: readonly string[],
  claimed: readonly ClaimedIndex[],
  home: RegionId,
  command: string,
): string[] {
  const details = new Map(claimed.map((each) => [each.index, each]))
  return [
    `away from the home, a transaction that changes a claimed unique value needs two round trips to ${home} for its commit, and fails while ${home} is unreachable:`,
    ...indexes.map((index) => {
      const { writes = 'each write of its values', isUuidKey = false } = details.get(index) ?? {}
      return `  ${index}: ${writes}${isUuidKey ? '. It is a UUID primary key, which rarely needs claims' : ''}`
    }),
    `if the values of an index are random, exempt it: ${command} --exempt INDEX`,
  ]
}
