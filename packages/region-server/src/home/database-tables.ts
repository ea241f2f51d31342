import { isMeridianError, nodesIn, poolCan, poolObjection } from '@meridian/topology'
import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ForcedOpenOrder, GlobalTables } from '@meridian/protocol'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'

const ASK_MS = 3000
const NONE = { tables: { global: [], nullable: [] }, unlisted: [], breaches: [], forced: [] }

export interface DatabaseTables {
  readonly tables: GlobalTables
  readonly unlisted: readonly string[]
  /** What Meridian assumes of the database and does not find, for people. */
  readonly breaches: readonly string[]
  /** The last uses of `force-open` there, and those that run in the other databases. */
  readonly forced: readonly ForcedOpenOrder[]
}

/** The regions that are known to have a database in the pool of this range. */
export const databasesOf = ({ globalView, nodesOf }: AskParts, range: RangeDescriptor): RegionId[] =>
  [...globalView.regions.keys()]
    .filter((region) => range.pool !== undefined && poolObjection(nodesOf(region), range) === undefined)
    .toSorted()

/** Other data planes and older agents have neither global tables nor tables of no kind. @throws Error if it does not answer */
export async function tablesIn(
  server: AskParts,
  region: RegionId,
  range: RangeDescriptor,
  signal: AbortSignal,
): Promise<DatabaseTables> {
  if (!poolCan(server.nodesOf(region) ?? [], range, 'relabel')) return NONE
  try {
    const { keyspace, tables, unlisted, breaches, forced } = await agentIn(server, region, range).describeTables(
      {},
      { timeoutMs: ASK_MS, signal },
    )
    return keyspace === range.keyspace && tables !== undefined ? { tables, unlisted, breaches, forced } : NONE
  } catch (error) {
    if (isMeridianError(error, 'VERSION_MISMATCH')) return NONE
    throw error
  }
}

/** Whether the database refuses its agent a connection slot. Such an agent soon counts as down, but it still answers. */
export async function isAgentLockedOut(
  { nodesOf, pool }: AskParts,
  region: RegionId,
  range: RangeDescriptor,
  signal: AbortSignal,
): Promise<boolean> {
  const node = nodesIn(nodesOf(region) ?? [], range).find(({ duty }) => duty !== 'decommissioned')
  if (node === undefined) return false
  try {
    await clientOf(TenantRowsServiceDefinition, pool.channel(node.address)).describeTables(
      {},
      { timeoutMs: ASK_MS, signal },
    )
    return false
  } catch (error) {
    return isMeridianError(error) && error.details['reason'] === 'too-many-connections'
  }
}

/** From the first database that answers: all have the same tables. Undefined: none does. */
export function globalTablesOf(
  server: AskParts,
  range: RangeDescriptor,
  signal: AbortSignal,
): Promise<GlobalTables | undefined> {
  const answers = databasesOf(server, range).map(
    async (region) => (await tablesIn(server, region, range, signal)).tables,
  )
  return Promise.any(answers).catch(() => undefined)
}

export const hasGlobalRows = ({ global, nullable }: GlobalTables): boolean => global.length + nullable.length > 0
