import { allowedRegions, EMPTY_KEY, mayHold, messageOf } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'

// Names the global rows of PostgreSQL that may hold data of restricted tenants, but that no query can count:
//
// - A claim is a global row with a tenant's id and a hash of one of its unique values.
// - A row of a global table can belong to a tenant without a foreign key, as a comment with a polymorphic parent does.
// - A row of a tenant becomes a global row if the home sets its tenant to NULL. No database knows the residency rules, so none
//   can refuse that for the restricted tenants alone.

/** Below the usual limit of a call, ms. */
const WAIT_MS = 3000
/** How many claimed indexes a warning names. */
const NAMED_MAX = 5

/** A keyspace whose global rows are in regions that the rules of its ranges forbid. */
interface Exposed {
  readonly keyspace: KeyspaceName
  /** These regions, for a sentence. */
  readonly forbidden: string
  /** Returns the first answer of the keyspace's agents. All their databases have the same tables and claim the same indexes. */
  readonly ask: <T>(call: (agent: ReturnType<typeof agentIn>, limits: Limits) => Promise<T>) => Promise<T>
}

interface Limits {
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/**
 * Returns sentences for each keyspace in which global rows reach, or may reach, a region that the rules of these ranges forbid.
 *
 * @param tables `suspect` leaves out the list of all global tables and most claimed indexes, which are too long for a warning
 */
export async function globalNotes(
  server: AskParts,
  ranges: readonly RangeDescriptor[],
  tables: 'all' | 'suspect',
  signal: AbortSignal,
): Promise<string[]> {
  const restricted = ranges.filter((range) => range.pool !== undefined && allowedRegions(range) !== undefined)
  const notes = [...Map.groupBy(restricted, ({ keyspace }) => keyspace)].flatMap(([keyspace, some]) => {
    const home = server.globalView.ranges.find(keyspace, EMPTY_KEY)
    const holders = home === undefined ? [] : [home.owner, ...home.standbys]
    const forbidden = holders.filter((region) => some.some((range) => !mayHold(range, region))).join(', ')
    if (forbidden === '') return []
    const ask: Exposed['ask'] = (call) =>
      Promise.any(holders.map(async (region) => call(agentIn(server, region, home), { timeoutMs: WAIT_MS, signal })))
    return [tableNotes({ keyspace, forbidden, ask }, tables), claimNotes({ keyspace, forbidden, ask }, tables)]
  })
  return (await Promise.all(notes)).flat()
}

async function tableNotes({ keyspace, forbidden, ask }: Exposed, wanted: 'all' | 'suspect'): Promise<string[]> {
  try {
    const { tables, polymorphic } = await ask((agent, limits) => agent.describeTables({}, limits))
    const { global = [], nullable = [] } = tables ?? {}
    return Object.entries({
      [`All rows of these tables of ${keyspace} are in ${forbidden}`]: wanted === 'all' ? global : [],
      [`The rows without a tenant of these tables of ${keyspace} are in ${forbidden}. So is a restricted tenant's row, once an UPDATE at the home gives it a NULL tenant or a global parent`]:
        nullable,
      [`Global rows of ${keyspace} in ${forbidden} may belong to restricted tenants, because these columns can name a row of any table`]:
        polymorphic,
    }).flatMap(([sentence, names]) => (names.length === 0 ? [] : `${sentence}: ${names.join(', ')}`))
  } catch (error) {
    return [`It is not known which global tables of ${keyspace} are in ${forbidden}: ${firstReason(error)}`]
  }
}

async function claimNotes({ keyspace, forbidden, ask }: Exposed, wanted: 'all' | 'suspect'): Promise<string[]> {
  const command = `meridian postgres claims ${keyspace}`
  try {
    const { indexes } = await ask((agent, limits) => agent.listClaimedIndexes({}, limits))
    if (indexes.length === 0) return []
    const more = wanted === 'all' ? 0 : indexes.length - NAMED_MAX
    const named =
      more > 0
        ? `${indexes.slice(0, NAMED_MAX).join(', ')}, and ${more} more, which ${command} lists`
        : indexes.join(', ')
    return [
      `Claims keep hashes of restricted tenants' values in ${forbidden}, for these unique indexes of ${keyspace}: ${named}. To end that: ${command} --exempt INDEX`,
    ]
  } catch (error) {
    return [
      `It is not known whether claims keep hashes of restricted tenants' values in ${forbidden}: ${firstReason(error)}. See: ${command}`,
    ]
  }
}

const firstReason = (error: unknown): string => messageOf(error instanceof AggregateError ? error.errors[0] : error)
