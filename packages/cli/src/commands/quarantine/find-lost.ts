import type { MeridianClient } from '@meridian/client'
import { inParallel } from '@meridian/loop'
import { OutageServiceDefinition } from '@meridian/protocol'
import type { Outage, QuarantinedEntry } from '@meridian/protocol'
import {
  EMPTY_KEY,
  isMeridianError,
  keyOfBytes,
  keyspaceName,
  MeridianError,
  parseShardId,
  regionId,
  spanOfTenant,
  tenantTypeOf,
} from '@meridian/topology'
import type { KeyspaceName, KeyType, NodeId, PoolName, RegionId } from '@meridian/topology'
import { callOptions } from '../../change/range-results.ts'
import type { TenantPath } from '../tenant/tenant-path.ts'
import { persistently } from '../../change/following.ts'
import type { PendingList, QuarantinedShard, SilentNode } from './print.ts'
import type { CommandContext } from '../../program/program.ts'
import { addressOf, pageCall, quarantineIn, regionsOf } from './view.ts'
import { isChosen } from './choice.ts'
import type { Choice } from './choice.ts'
import { wholeTransactions } from './whole-transactions.ts'
import type { NodeEntries, WholeTransaction } from './whole-transactions.ts'

/** Shards that are read from one database at a time. */
const READERS = 4

export interface OutageOptions {
  readonly outage?: RegionId
  readonly term?: number
}

export interface Found {
  readonly keyspace: KeyspaceName
  readonly choice: Choice
  readonly transactions: readonly WholeTransaction[]
  readonly silent: readonly SilentNode[]
  readonly pending: readonly PendingList[]
  readonly complete: boolean
}

/** The lost transactions of these tenants, of a keyspace or of an outage, from the databases that answer. */
export async function findLost(
  context: CommandContext,
  client: MeridianClient,
  paths: readonly TenantPath[],
  options: OutageOptions,
): Promise<Found> {
  const [named, other] = new Set(paths.map((path) => path.keyspace))
  if (other !== undefined) throw new MeridianError('INVALID_ARGUMENT', 'name tenants of one keyspace at a time')
  const outage = await outageOf(context, client, named, options)
  const keyspace = named ?? keyspaceName(outage?.keyspace ?? '')
  const { pool, type } = databasesOf(client, keyspace)
  const tenants = paths.flatMap(({ tenant }) => (tenant === undefined ? [] : spanOfTenant(type, tenant)))
  if (tenants.length > 0 && tenants.length < paths.length)
    throw new MeridianError('INVALID_ARGUMENT', `name either tenants, or all of ${keyspace}`)
  const [told, taken] = await Promise.all([
    quarantineIn(context, client, regionsOf(context, client), keyspace, pool),
    outage && takenIn(context, client, outage),
  ])
  const silent = [...told.silent]
  const pending = [...told.pending, ...(taken?.pending ?? [])]
  const keepers = [...Map.groupBy(told.shards, ({ region, node }) => `${region} ${node}`).values()]
  const nodes = await Promise.all(
    keepers.map(async (shards): Promise<NodeEntries[]> => {
      const [{ region, node }] = shards as [QuarantinedShard]
      try {
        return [{ region, node, entries: await entriesOf(context, client, region, node, shards) }]
      } catch (error) {
        context.signal.throwIfAborted()
        if (!isMeridianError(error) || error.code === 'FORBIDDEN') throw error
        // What it has sent so far may have half transactions.
        silent.push({ region, node, error: `${error.code}: ${error.message}` })
        return []
      }
    }),
  )
  const choice = { tenants, outage: taken?.outage }
  const transactions = wholeTransactions(nodes.flat(), type).filter((each) => isChosen(each, choice))
  return { keyspace, choice, transactions, silent, pending, complete: silent.length + pending.length === 0 }
}

function databasesOf({ router }: MeridianClient, keyspace: KeyspaceName): { pool: PoolName; type: KeyType } {
  const { regions, ranges } = router.map.global
  const first = ranges.find(keyspace, EMPTY_KEY)
  if (first === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
  const { pool } = first
  const nodes = [...regions.keys()].flatMap((region) => [...router.map.region(region).nodes.values()])
  // Without a node, nothing is read, and the caller is told which regions are not known.
  const type = nodes.some((node) => node.pool === pool) ? tenantTypeOf(nodes, first) : 'text'
  if (pool !== undefined && type !== undefined) return { pool, type }
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${keyspace} is not on PostgreSQL, so its entries are kept by shard. For its shards, see: meridian quarantine list`,
  )
}

async function entriesOf(
  context: CommandContext,
  client: MeridianClient,
  region: RegionId,
  node: NodeId,
  shards: readonly QuarantinedShard[],
): Promise<QuarantinedEntry[]> {
  const address = addressOf(client, region, node)
  const entries: QuarantinedEntry[] = []
  await inParallel(shards, { concurrentMax: READERS }, async ({ shardId }) => {
    for await (const entry of client.nodes.quarantine(address, parseShardId(shardId), pageCall(context)))
      entries.push(entry)
  })
  return entries
}

/** The newest one of the region, unless a term is named. */
async function outageOf(
  context: CommandContext,
  { calls }: MeridianClient,
  keyspace: KeyspaceName | undefined,
  { outage: region, term }: OutageOptions,
): Promise<Outage | undefined> {
  if (region === undefined) return undefined
  const { outages } = await persistently(context, () =>
    calls.of(OutageServiceDefinition, callOptions(context)).listOutages({ ongoingOnly: false }),
  )
  const fitting = outages.filter(
    (each) =>
      each.region === region && (keyspace ?? each.keyspace) === each.keyspace && (term ?? each.term) === each.term,
  )
  const keyspaces = [...new Set(fitting.map((each) => each.keyspace))]
  if (keyspaces.length > 1)
    throw new MeridianError('INVALID_ARGUMENT', `name one of the keyspaces of this outage: ${keyspaces.join(', ')}`)
  if (fitting[0] !== undefined) return fitting[0]
  throw new MeridianError('OPERATION_UNKNOWN', `no such outage of ${region} is known; see: meridian outage list`)
}

async function takenIn(
  context: CommandContext,
  { calls }: MeridianClient,
  { keyspace, region, term, rangesStopped }: Outage,
): Promise<{ outage: Choice['outage']; pending: PendingList[] }> {
  const request = { keyspace, region, term, only: 'lost', pageSize: 1, pageToken: '', withTaken: true }
  const { taken } = await persistently(context, () =>
    calls.of(OutageServiceDefinition, callOptions(context)).getOutage(request),
  )
  if (taken === undefined)
    throw new MeridianError(
      'VERSION_MISMATCH',
      `the server is too old for --outage. Instead: meridian quarantine list ${keyspace}`,
    )
  const owing = (each: string, why: string): PendingList => ({ region: regionId(each), node: null, shardId: null, why })
  return {
    outage: {
      region: regionId(region),
      taken: taken.items.flatMap(({ keys, generation }) =>
        keys ? { start: keyOfBytes(keys.start), end: keyOfBytes(keys.end), generation } : [],
      ),
    },
    pending: [
      ...(rangesStopped > 0 ? [owing(region, 'is not back, and more of its ranges may be taken over')] : []),
      ...taken.silentRegions.flatMap((each) =>
        each === region ? [] : owing(each, 'has not reported what it took over'),
      ),
    ],
  }
}
