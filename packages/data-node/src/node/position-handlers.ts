import { fromWireToken, toWireToken } from '@meridian/protocol'
import type {
  AwaitedPositions,
  Barrier,
  DropQuarantineRequest,
  DropQuarantineResponse,
  GetBarriersRequest,
  GetBarriersResponse,
  GetPositionsRequest,
  GetPositionsResponse,
  HasEntryRequest,
  HasEntryResponse,
  ListQuarantineRequest,
  ListQuarantineResponse,
  LossReport,
  ShardPosition,
} from '@meridian/protocol'
import { compareTokens, EMPTY_KEY, MeridianError, operationId, parseShardId } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { entryBytes } from '../replica/log-entry.ts'
import type { LogPosition } from '../replica/log-entry.ts'
import type { NodeStorage, QuarantinePlace } from '../storage/node-storage.ts'
import { fromWireIndex, toWireEntry, toWireKey } from '../wire.ts'
import { holdingsOf } from './holdings.ts'
import { NODE_LIMITS } from './node-config.ts'
import type { ShardHost } from './shard-host.ts'

export interface PositionOptions {
  /** Throws UNAVAILABLE while the node may not answer. */
  readonly hosts: () => ReadonlyMap<ShardId, ShardHost>
  /** See `Leftovers.withheld`. */
  readonly withheld: () => readonly ShardHost[]
  /** See `LostWrites.isUnchecked`. */
  readonly isUnchecked: (host: ShardHost) => boolean
  readonly storage: NodeStorage
}

/** Reports where the logs of this node end, and which entries are in quarantine. */
export function positionHandlers({ hosts, withheld, isUnchecked, storage }: PositionOptions) {
  const asked = (shardIds: readonly string[]): ShardHost[] => {
    const known = hosts()
    if (shardIds.length > NODE_LIMITS.shardsPerQuestionMax) {
      throw new MeridianError(
        'REQUEST_TOO_LARGE',
        `a question names at most ${NODE_LIMITS.shardsPerQuestionMax} shards`,
      )
    }
    if (shardIds.length === 0) return [...known.values()]
    return shardIds.flatMap((id) => known.get(parseShardId(id)) ?? [])
  }
  const reached = async ({ ends, waitMs }: AwaitedPositions): Promise<void> => {
    const waits = ends.flatMap(({ shardId, index, token }) => {
      const end = { index: fromWireIndex(index), token: fromWireToken(token) }
      return asked([shardId]).map((host) => ({ host, end }))
    })
    await Promise.all(waits.map(({ host, end }) => host.held.until(() => hasReached(host, end), waitMs)))
  }
  return {
    getPositions: async (request: GetPositionsRequest): Promise<GetPositionsResponse> => {
      if (request.holdings === true) {
        const items = [...hosts().values(), ...withheld()].flatMap(holdingsOf)
        return { positions: [], withheld: [], holdings: { items } }
      }
      // A transfer asks for its shards by name, from before the freeze on.
      if (request.shardIds.length > 0) for (const host of asked(request.shardIds)) host.prepareToLead()
      if (request.awaited !== undefined) await reached(request.awaited)
      const reported = (host: ShardHost): ShardPosition => ({
        ...positionOf(host),
        losses: lossReportOf(host, isUnchecked(host)),
      })
      const isWhole = request.shardIds.length === 0
      const answer = {
        positions: asked(request.shardIds).map(isWhole ? reported : positionOf),
        withheld: isWhole ? withheld().map(reported) : [],
      }
      // Everything that the answer reports must be on disk.
      await storage.settled()
      return answer
    },
    hasEntry: ({ shardId, index, token }: HasEntryRequest): Promise<HasEntryResponse> => {
      const host = hosts().get(parseShardId(shardId))
      const entry = { index: fromWireIndex(index), token: fromWireToken(token) }
      return Promise.resolve({ hasEntry: host?.position.role === 'serving' && host.holds(entry) })
    },
    getBarriers: async (request: GetBarriersRequest): Promise<GetBarriersResponse> => {
      const operation = operationId(request.operation)
      const frozen = (host: ShardHost): Promise<void> =>
        host.held.until(() => host.barrier(operation) !== undefined, request.waitMs ?? 0)
      await Promise.all(asked(request.shardIds).map(frozen))
      const barriers = asked(request.shardIds).flatMap((host): Barrier[] => {
        const barrier = host.barrier(operation)
        if (barrier === undefined) return []
        return [{ shardId: host.shardId, token: toWireToken(barrier.token), index: BigInt(barrier.index) }]
      })
      return { barriers }
    },
    listQuarantine: (request: ListQuarantineRequest): Promise<ListQuarantineResponse> => {
      const known = hosts()
      const shard = parseShardId(request.shardId)
      const { afterIndex, afterToken } = request
      const after =
        afterToken === undefined ? undefined : { index: fromWireIndex(afterIndex), token: fromWireToken(afterToken) }
      const { quarantineRowsMax } = NODE_LIMITS
      const limit = request.limit === 0 ? quarantineRowsMax : Math.min(request.limit, quarantineRowsMax)
      return Promise.resolve(pageOf(storage, shard, known.get(shard), after, limit))
    },
    dropQuarantine: async (request: DropQuarantineRequest): Promise<DropQuarantineResponse> => {
      const shard = parseShardId(request.shardId)
      const host = hosts().get(shard)
      const entries = storage.quarantined(shard)
      await storage.dropQuarantine(shard)
      host?.countQuarantine()
      return { entries: BigInt(entries) }
    },
  }
}

function hasReached({ position: { last, installing } }: ShardHost, end: LogPosition): boolean {
  return !installing && last.index >= end.index && compareTokens(last.token, end.token) >= 0
}

function positionOf(host: ShardHost): ShardPosition {
  const { promised, last, commitIndex, installing, quarantined, role } = host.position
  return {
    shardId: host.shardId,
    promised: toWireToken(promised),
    lastIndex: BigInt(last.index),
    lastToken: toWireToken(last.token),
    commitIndex: BigInt(commitIndex),
    installing,
    quarantinedEntries: BigInt(quarantined),
    role,
    replicas: host.replicas.map((sync) => ({ ...sync, lagEntries: BigInt(sync.lagEntries) })),
    losses: undefined,
  }
}

function lossReportOf({ keys, isCompared }: ShardHost, unchecked: boolean): LossReport {
  const { keyspace = '', start = EMPTY_KEY, end = EMPTY_KEY } = keys ?? {}
  return { keyspace, start: toWireKey(start), end: toWireKey(end), compared: isCompared, unchecked }
}

/** Up to `limit` entries, or as many as fit in one answer. Entries that are in the log again are skipped. */
function pageOf(
  storage: NodeStorage,
  shard: ShardId,
  host: ShardHost | undefined,
  after: QuarantinePlace | undefined,
  limit: number,
): ListQuarantineResponse {
  const entries: ListQuarantineResponse['entries'] = []
  let bytes = 0
  for (let at = after; ;) {
    const rows = storage.quarantine(shard, at, limit + 1)
    for (const { entry, committed, supersededBy, remains } of rows) {
      at = entry
      // A leader dropped this entry, but its log did not win, and the entry came back.
      if (host?.holds(entry) === true) continue
      bytes += entryBytes(entry)
      if (entries.length === limit || (entries.length > 0 && bytes > NODE_LIMITS.readBytesMax))
        return { entries, more: true }
      entries.push({ entry: toWireEntry(entry), committed, supersededBy, remains })
    }
    if (rows.length <= limit) return { entries, more: false }
  }
}
