import { fromWireLoadPolicy, toWireRange } from '@meridian/protocol'
import type { ExpectedGeneration as WireExpected, OwnershipServiceDefinition, WireRange } from '@meridian/protocol'
import type { Call, HandlersOf } from '@meridian/rpc'
import type { Store, StoreRecord } from '@meridian/store'
import {
  budgetOf,
  generation,
  isLostRange,
  isMeridianError,
  keyOfBytes,
  keyspaceName,
  lostRangeError,
  MeridianError,
  nodesIn,
  openingKey,
  operationId,
  OWNERSHIP_BATCH_MAX,
  poolName,
  poolNamedLike,
  poolText,
  rangeKey,
  regionLeaseKey,
  regionStoreKey,
  replicasOf,
  statedPolicy,
  waitMsOf,
  zoneId,
} from '@meridian/topology'
import type {
  ExpectedGeneration,
  Key,
  KeyspaceName,
  NodeRecord,
  OwnershipCommand,
  Page,
  RangeDescriptor,
  Revision,
  Shard,
} from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { decodeRegionLease } from '../region-lease/region-lease.ts'
import { askedMaxLag, bounded, knownRegion } from '../request-checks.ts'
import { checkedRule } from '../residency/handlers.ts'
import { keepOpening } from './openings.ts'
import { ASKED } from './ownership-service.ts'
import type { Company, OwnershipService } from './ownership-service.ts'
import { checkPeers, checkPoolIn, checkRangeCan, rangeCan } from './pool-checks.ts'
import { mutateOrPreview } from './preview.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { checkMergedShards, checkSameShards, checkShardBounds, shardToCut } from './shard-bounds.ts'
import type { BoundsParts } from './shard-bounds.ts'

/** What only the owner region knows of its ranges. It comes from the region's own tier. */
export interface OwnershipParts extends BoundsParts {
  readonly ownership: Pick<OwnershipService, 'mutate' | 'lookup' | 'lookupLocal' | 'catchUp' | 'seeOwnChanges'>
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly regionView: BoundsParts['regionView'] & {
    nodeRecords(): readonly NodeRecord[]
    /** Resolves when `condition` is true for this view. */
    seen(signal: AbortSignal, condition: () => boolean): Promise<void>
  }
  readonly nodesOf: NodesOf
  readonly wallMs: () => number
  /** Whether the leader of a shard here reports that it serves under the shard's token. */
  readonly isServed: (page: Page, shard: Shard, signal: AbortSignal) => Promise<boolean>
}

/** Most keys in one request. A request with more is refused before anything is decoded. */
const SHARD_BOUNDS_MAX = 4096

export function ownershipHandlers(
  parts: () => OwnershipParts,
): Omit<HandlersOf<typeof OwnershipServiceDefinition>, 'mergeShards' | 'deleteKeyspace'> {
  const mutate = async (
    call: Call,
    request: Parameters<typeof mutateOrPreview>[1],
    command: OwnershipCommand,
    check?: () => void,
  ) => {
    const { ranges, revision } = await mutateOrPreview(parts(), request, command, call.signal, check)
    return { ranges: ranges.map(toWireRange), revision }
  }
  return {
    createKeyspace: async (request, call) => {
      const owner = knownRegion(parts(), request.owner)
      const standbys = request.standbys.map((standby) => knownRegion(parts(), standby))
      const command = { kind: 'create-keyspace', keyspace: keyspaceName(request.keyspace), owner, standbys } as const
      const { nodesOf, ownership } = parts()
      const create = async (placed: OwnershipCommand) => {
        const created = await mutate(call, request, placed)
        // Calls that only read the view would say that there is no such keyspace. It exists even if the wait fails.
        await ownership.seeOwnChanges(call.signal).catch(() => {})
        return created
      }
      const rule = request.residency && {
        keyspaceResidency: checkedRule(parts(), request.residency.regions, 'residency.regions'),
      }
      const maxLag = askedMaxLag(request.maxLagMs)
      const policy = maxLag === undefined ? undefined : statedPolicy({ maxLag })
      const named = request.pool ?? poolNamedLike(command.keyspace, nodesOf?.(owner) ?? [])
      if (policy?.maxLagMs !== undefined)
        checkRangeCan(nodesOf, { ...command, ...(named !== undefined && { pool: poolName(named) }) }, 'lag', 'maxLagMs')
      if (named === undefined) {
        checkPoolIn(nodesOf, {}, [owner, ...standbys])
        return create({ ...command, ...((rule ?? policy) && { placement: { ...rule, ...policy } }) })
      }
      const pool = poolName(named)
      checkPoolIn(nodesOf, { pool }, [owner, ...standbys])
      checkPeers(nodesOf, { pool }, owner, standbys)
      const placed = { ...command, pool }
      const placement = {
        ...rule,
        ...policy,
        pool,
        ...(!rangeCan(nodesOf, placed, 'replicas') && { replicas: 1 }),
        ...(rangeCan(nodesOf, placed, 'integer-keys') && { integerKeys: true }),
      }
      return create({ ...command, placement })
    },

    splitRange: async (request, call) => {
      const keyspace = keyspaceName(request.keyspace)
      const at = bounded('split points', request.at, OWNERSHIP_BATCH_MAX).map(keyOfBytes)
      const command = { kind: 'split', keyspace, at, ...expectedOf(request.expected) } as const
      return mutate(call, request, command, () => checkShardBounds(parts(), keyspace, at))
    },

    splitShard: async ({ operation, keyspace, key, dryRun }, { signal }) =>
      splitShard(parts(), { operation, keyspace: keyspaceName(keyspace), key: keyOfBytes(key), dryRun }, signal),

    mergeRanges: async (request, call) => {
      const keyspace = keyspaceName(request.keyspace)
      const at = keyOfBytes(request.at)
      const command = { kind: 'merge', keyspace, at, ...expectedOf(request.expected) } as const
      return mutate(call, request, command, () => checkMergedShards(parts(), keyspace, at))
    },

    assignRanges: async (request, call) => {
      const assignments = bounded('assignments', request.assignments, OWNERSHIP_BATCH_MAX).map(
        ({ start, owner, standbys }) => ({
          start: keyOfBytes(start),
          owner: knownRegion(parts(), owner),
          standbys: standbys.map((standby) => knownRegion(parts(), standby)),
        }),
      )
      const keyspace = keyspaceName(request.keyspace)
      const command = { kind: 'assign', keyspace, assignments, ...expectedOf(request.expected) } as const
      return mutate(call, request, command, () => {
        for (const { start, owner, standbys } of assignments) {
          const range = parts().globalView.ranges.find(keyspace, start)
          // A standby whose nodes are gone may stay in the list.
          const added = [owner, ...standbys].filter((each) => each !== range?.owner && !range?.standbys.includes(each))
          if (range === undefined) continue
          checkPoolIn(parts().nodesOf, range, owner === range.owner ? added : [owner, ...added])
          checkPeers(parts().nodesOf, range, owner, added)
        }
      })
    },

    openRanges: async (request, call) => {
      const server = parts()
      const keyspace = keyspaceName(request.keyspace)
      const openings = bounded('openings', request.openings, OWNERSHIP_BATCH_MAX).map(({ start, shardBounds }) => ({
        start: keyOfBytes(start),
        bounds: bounded('shard bounds', shardBounds, SHARD_BOUNDS_MAX).map(keyOfBytes),
      }))
      await server.ownership.catchUp(call.signal)
      const ranges = openings.map(({ start }) => ownRange(server, keyspace, start))
      for (const [index, range] of ranges.entries()) checkSameShards(server, range, openings[index]?.bounds ?? [])
      for (const range of ranges) if (range.status === 'vacant') checkNodes(server, range)
      const outcome = await mutate(call, request, { kind: 'activate', keyspace, openings })
      await server.globalView.mirror.waitFor(outcome.revision as Revision, call.signal)
      // The region's controller creates the pages from what this commit says. So they are created even if the caller
      // gives up.
      for (const { start, bounds } of openings) {
        const range = ownRange(server, keyspace, start)
        const isOpen = (): boolean =>
          (server.regionView.pages.get(range.rangeId)?.page.generation ?? 0n) >= range.generation
        // An older version activated the range and stored no bounds. So the bounds of this request are stored.
        if (!isOpen() && !server.globalView.openings.has(range.rangeId)) {
          await keepOpening(server.globalStore, range.rangeId, bounds, call.signal)
        }
        await server.regionView.seen(call.signal, isOpen)
        checkSameShards(server, range, bounds)
      }
      return outcome
    },

    markRangeLost: async (request, call) => {
      const server = parts()
      const keyspace = keyspaceName(request.keyspace)
      const range = await server.ownership.lookup(keyspace, keyOfBytes(request.key), call.signal)
      const operation = operationId(request.operation)
      // If this is repeated after it was done, there is another range in place of the lost one.
      const isDone = range.operation === operation
      const company = isDone ? undefined : checkLost(server, range)
      if (request.dryRun) return { ranges: [toWireRange(range)], revision: server.globalView.revision }
      const command = { kind: 'mark-lost', keyspace, start: range.start } as const
      const { ranges, revision } = await server.ownership.mutate(operation, command, call.signal, {
        ...ASKED,
        ...company,
      })
      return { ranges: ranges.map(toWireRange), revision }
    },

    setReplication: async (request, call) => {
      const keyspace = keyspaceName(request.keyspace)
      const starts = bounded('ranges', request.starts, OWNERSHIP_BATCH_MAX).map(keyOfBytes)
      const { replicas, leaderZones, spares, spread } = request
      const load = fromWireLoadPolicy(request.load)
      for (const region of load.demandRegions ?? []) knownRegion(parts(), region)
      const policy = {
        ...load,
        ...(replicas > 0 && { replicas }),
        ...(spread !== undefined && { spread: spread.labels }),
        ...(leaderZones !== undefined && { leaderZones: leaderZones.zones.map(zoneId) }),
        ...(spares !== undefined && { spares: spares.regions.map((region) => knownRegion(parts(), region)) }),
      }
      return mutate(call, request, { kind: 'set-replication', keyspace, starts, policy }, () => {
        for (const range of starts.flatMap((start) => parts().globalView.ranges.get(keyspace, start) ?? [])) {
          if (replicas > 1) checkRangeCan(parts().nodesOf, range, 'replicas', 'replicas')
          if (load.splitBytes || load.splitRequests) checkRangeCan(parts().nodesOf, range, 'split', 'load')
          if (load.mergeBytes) checkRangeCan(parts().nodesOf, range, 'merge', 'load')
        }
      })
    },

    lookupRange: async (request, call) => {
      const keyspace = keyspaceName(request.keyspace)
      const key = keyOfBytes(request.key)
      const { ownership, globalView } = parts()
      try {
        const range = request.local
          ? ownership.lookupLocal(keyspace, key)
          : await ownership.lookup(keyspace, key, call.signal)
        return { range: toWireRange(range), lost: lostOf(globalView, [range]) }
      } catch (error) {
        throw isMeridianError(error, 'KEYSPACE_UNKNOWN') && globalView.isRestoring ? notRestoredYet(keyspace) : error
      }
    },

    listRanges: async (request, call) => {
      const { ownership, globalView } = parts()
      if (!request.local) await ownership.catchUp(call.signal)
      const { limit, after } = request
      const all = globalView.ranges.list(request.keyspace === '' ? undefined : keyspaceName(request.keyspace))
      if (all.length === 0 && globalView.isRestoring) throw notRestoredYet(request.keyspace)
      const from = after === undefined ? 0 : placesUpTo(all, keyspaceName(after.keyspace), keyOfBytes(after.start))
      const to = limit === 0 ? all.length : Math.min(all.length, from + limit)
      const listed = all.slice(from, to)
      const ranges: WireRange[] = listed.map(toWireRange)
      return { ranges, revision: globalView.revision, more: to < all.length, lost: lostOf(globalView, listed) }
    },
  }
}

const lostOf = ({ regionStores }: GlobalView, ranges: readonly RangeDescriptor[]): { rangeIds: number[] } => ({
  rangeIds: ranges.filter((range) => isLostRange(regionStores.get(range.owner), range)).map(({ rangeId }) => rangeId),
})

const notRestoredYet = (keyspace: string): MeridianError =>
  new MeridianError(
    'UNAVAILABLE',
    `The ranges${keyspace === '' ? '' : ` of keyspace ${keyspace}`} are not known: a backup is being restored. Try again when meridian backup restore has ended.`,
  )

/** Cuts the shard that holds the key in two, and waits until this region has both parts. @throws MeridianError of `shardToCut` */
export async function splitShard(
  server: OwnershipParts,
  { operation, keyspace, key, dryRun }: { operation: string; keyspace: KeyspaceName; key: Key; dryRun: boolean },
  signal: AbortSignal,
) {
  const { ownership, globalView, regionView } = server
  await ownership.seeOwnChanges(signal)
  const find = () => shardToCut(server, keyspace, key)
  // After the change a range starts there, and a repeated request must still succeed.
  const isDone = !dryRun && globalView.ranges.get(keyspace, key) !== undefined
  if (isDone) ownRange(server, keyspace, key)
  const found = isDone ? undefined : find()
  if (found !== undefined) checkRangeCan(server.nodesOf, found.range, 'split')
  const company = found && (await checkServed(server, found, signal))
  const shardId = found?.shard.shardId ?? ''
  if (found !== undefined && dryRun)
    return { ranges: [toWireRange(found.range)], revision: globalView.revision, shardId, parts: [] }
  const command = { kind: 'split', keyspace, at: [key] } as const
  const { ranges, revision } = await ownership
    .mutate(operationId(operation), command, signal, { ...ASKED, ...company })
    .catch((error: unknown) => {
      if (isMeridianError(error, 'RANGE_EMPTY')) find()
      throw error
    })
  const pages = (): (Page | undefined)[] => ranges.map(({ rangeId }) => regionView.pages.get(rangeId)?.page)
  const isAdopted = (): boolean =>
    pages().every((page, at) => page !== undefined && page.generation >= (ranges[at]?.generation ?? 0n))
  await regionView.seen(signal, isAdopted)
  const [left, right] = pages()
  const cut = [left?.shards.at(-1)?.shardId ?? '', right?.shards[0]?.shardId ?? '']
  return { ranges: ranges.map(toWireRange), revision, shardId, parts: cut }
}

/**
 * A replica that was away while a shard was cut has no data of the parts. That is safe only if the shard had served
 * before: then a quorum has all that it inherited (L9).
 *
 * @throws MeridianError NOT_SERVING
 */
async function checkServed(
  { globalView, isServed }: OwnershipParts,
  { range, page, shard }: ReturnType<typeof shardToCut>,
  signal: AbortSignal,
): Promise<Company> {
  const key = rangeKey(range.keyspace, range.start)
  const record = globalView.record(key)
  if (record === undefined || !(await isServed(page, shard, signal)))
    throw new MeridianError('NOT_SERVING', `the leader of shard ${shard.shardId} does not serve yet; try again`)
  return {
    guards: [{ kind: 'mod-revision', key, equals: record.modRevision }],
    operations: () => [],
    refusal: () => new MeridianError('RANGE_BUSY', `range ${range.rangeId} changed just now; try again`),
  }
}

/** Number of ranges at or before this place, in the order of keyspace and start. */
function placesUpTo(ranges: readonly RangeDescriptor[], keyspace: KeyspaceName, start: Key): number {
  const next = ranges.findIndex(
    (range) => range.keyspace > keyspace || (range.keyspace === keyspace && range.start > start),
  )
  return next === -1 ? ranges.length : next
}

/**
 * Returns what the decision depends on.
 *
 * @throws MeridianError RANGE_BUSY when the range is not lost, or may still be written
 */
function checkLost({ region, globalView, regionView, wallMs }: OwnershipParts, range: RangeDescriptor): Company {
  const { owner, rangeId, pool } = range
  const lease = globalView.record(regionLeaseKey(owner))
  const { leaseMs, bar } = lease === undefined ? { leaseMs: 0 } : decodeRegionLease(lease.value)
  // An operator attests that nothing of the region runs, and no other region has the data.
  if (lease !== undefined && bar?.poweredOff === true && range.standbys.length === 0) return givenUp(range, lease)
  const key = regionStoreKey(owner)
  const [record, stored] = [globalView.regionStores.get(owner), globalView.record(key)]
  if (record === undefined || stored === undefined || !isLostRange(record, range)) {
    throw new MeridianError(
      'RANGE_BUSY',
      `Range ${rangeId} is not lost: ${owner} knows its shards. To give it to another region: meridian range transfer`,
    )
  }
  // A database may have an endless lease. Its agent ends that when it has registered in the new store.
  const isBack = region === owner && regionView.nodeRecords().some((node) => node.pool === pool && node.status === 'up')
  if (pool !== undefined && !isBack && bar?.poweredOff !== true) {
    throw new MeridianError(
      'RANGE_BUSY',
      `The database of ${owner} may still take writes for range ${rangeId}. Start its agent, and ask a server of ${owner}. ` +
        `Or stop the database for good, and run: meridian region failover ${owner} --powered-off --even-stranded`,
    )
  }
  // Nodes that were cut off when the store was lost may still lead until their last confirmation ends.
  // A database is the only writer of its pool, and it is back or off. So its budget needs no wait.
  const longestMs = Math.max(pool === undefined ? budgetOf(range) : 0, leaseMs)
  const leftMs = record.sinceWallMs + waitMsOf(longestMs) - wallMs()
  if (leftMs > 0) {
    throw new MeridianError(
      'RANGE_BUSY',
      `Leaders of range ${rangeId} that are cut off may still take writes for ${Math.ceil(leftMs / 1000)} s: try again then.`,
    )
  }
  return givenUp(range, stored)
}

/** @param proof the record that shows that the range is lost */
const givenUp = ({ owner, rangeId }: RangeDescriptor, proof: StoreRecord): Company => ({
  guards: [{ kind: 'mod-revision', key: proof.key, equals: proof.modRevision }],
  operations: () => [{ kind: 'delete', key: openingKey(rangeId) }],
  refusal: () => new MeridianError('RANGE_BUSY', `The state of ${owner} changed just now.`),
})

function ownRange(server: OwnershipParts, keyspace: KeyspaceName, start: Key): RangeDescriptor {
  const range = server.ownership.lookupLocal(keyspace, start)
  if (range.start !== start) throw new MeridianError('RANGE_UNKNOWN', 'no range starts at the key given')
  if (range.owner !== server.region) {
    throw new MeridianError(
      'NOT_OWNER_REGION',
      `range ${range.rangeId} belongs to ${range.owner}, not to ${server.region}`,
      {
        details: { owner: range.owner },
      },
    )
  }
  // If an operator opened it here, it would begin empty.
  if (isLostRange(server.globalView.regionStores.get(server.region), range)) throw lostRangeError(range)
  return range
}

/**
 * A range that is activated without enough nodes for its replicas could not be used, and could not become vacant again.
 */
function checkNodes(server: OwnershipParts, range: RangeDescriptor): void {
  const needed = replicasOf(range)
  const up = nodesIn(server.regionView.nodeRecords(), range).filter((node) => node.status === 'up').length
  if (up >= needed) return
  throw new MeridianError(
    'NOT_ENOUGH_NODES',
    `${needed} replicas need ${needed} nodes${range.pool === undefined ? '' : ` of ${poolText(range)}`} that are up; ${server.region} has ${up}`,
    { details: { needed: String(needed), up: String(up) } },
  )
}

function expectedOf(wire: readonly WireExpected[]): { expected?: readonly ExpectedGeneration[] } {
  if (wire.length === 0) return {}
  return {
    expected: bounded('expected generations', wire, OWNERSHIP_BATCH_MAX * 2).map((each) => ({
      start: keyOfBytes(each.start),
      generation: generation(each.generation),
    })),
  }
}
