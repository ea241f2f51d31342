import { allowedRegions, EMPTY_KEY, mayHold, messageOf } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'

// Names the unique indexes of PostgreSQL whose values are claimed. A claim is a global row with a tenant's id and a hash of one
// of its values, so it leaves the regions to which that tenant is restricted.

/** Below the usual limit of a call, ms. */
const WAIT_MS = 3000

/** One sentence for each keyspace in which claims of these ranges reach, or may reach, a region that their rules forbid. */
export async function claimNotes(
  server: AskParts,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<string[]> {
  const restricted = ranges.filter((range) => range.pool !== undefined && allowedRegions(range) !== undefined)
  const notes = [...Map.groupBy(restricted, ({ keyspace }) => keyspace)].map(([keyspace, some]) =>
    noteOf(server, keyspace, some, signal),
  )
  return (await Promise.all(notes)).filter((note) => note !== undefined)
}

async function noteOf(
  server: AskParts,
  keyspace: KeyspaceName,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const home = server.globalView.ranges.find(keyspace, EMPTY_KEY)
  const holders = home === undefined ? [] : [home.owner, ...home.standbys]
  const forbidden = holders.filter((region) => ranges.some((range) => !mayHold(range, region))).join(', ')
  if (forbidden === '') return undefined
  // All databases of a keyspace claim the same indexes.
  const ask = async (region: RegionId): Promise<string[]> =>
    (await agentIn(server, region, home).listClaimedIndexes({}, { timeoutMs: WAIT_MS, signal })).indexes
  const command = `meridian postgres claims ${keyspace}`
  try {
    const indexes = await Promise.any(holders.map(ask))
    if (indexes.length === 0) return undefined
    return `Claims keep hashes of restricted tenants' values in ${forbidden}, for these unique indexes of ${keyspace}: ${indexes.join(', ')}. To end that: ${command} --exempt INDEX`
  } catch (error) {
    const reason = messageOf(error instanceof AggregateError ? error.errors[0] : error)
    return `It is not known whether claims keep hashes of restricted tenants' values in ${forbidden}: ${reason}. See: ${command}`
  }
}
