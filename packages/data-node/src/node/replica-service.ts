import { fromWireToken, ReplicaServiceDefinition, ShardServiceDefinition, toWireToken } from '@meridian/protocol'
import type { GetLoadResponse } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { HandlersOf, Service } from '@meridian/rpc'
import { MeridianError, nodeId } from '@meridian/topology'
import type { ConfirmedIndex } from '../replica/freshness.ts'
import type { ReplicaRequest, ReplicaResponse } from '../replica/replica-message.ts'
import { fromWireStateRequest, toWireStateResponse } from '../wire-state.ts'
import { fromWireAppend, fromWireIndex, toWireEntry, toWireKey } from '../wire.ts'
import { shardCounts } from './load-report.ts'
import { mergeHandlers } from './merge-handlers.ts'
import type { MergeOptions } from './merge-handlers.ts'
import { NODE_LIMITS } from './node-config.ts'
import { positionHandlers } from './position-handlers.ts'
import type { PositionOptions } from './position-handlers.ts'
import type { ShardHost } from './shard-host.ts'

export interface ReplicaServiceOptions extends PositionOptions, MergeOptions {
  /** The shard's log, created on first use: a leader may call before the region has told this node about the shard. */
  readonly replica: (shardId: string) => ShardHost
  /** The confirmed index of a shard that this node leads. Throws the code of the refusal if it is not available. */
  readonly confirm: (host: ShardHost) => Promise<ConfirmedIndex>
  readonly speed: () => Omit<GetLoadResponse, 'shards'>
}

/** The gRPC services for other replicas, and for reports about the logs of this node. */
export function replicaServices(options: ReplicaServiceOptions): Service[] {
  const { hasEntry, ...positions } = positionHandlers(options)
  const reports: HandlersOf<typeof ShardServiceDefinition> = {
    ...positions,
    getLoad: (request) =>
      Promise.resolve({ shards: shardCounts(options.hosts().values(), request), ...options.speed() }),
  }
  const { replica } = options
  const ask = async <K extends ReplicaRequest['kind']>(
    shardId: string,
    from: string,
    request: ReplicaRequest & { kind: K },
    fromAddress?: string,
  ): Promise<ReplicaResponse & { kind: K }> => {
    const host = replica(shardId)
    const response = await (request.kind === 'seal' || request.kind === 'append'
      ? host.leaderRequest(from, request, fromAddress)
      : host.replicaRequest(from === '' ? undefined : nodeId(from), request))
    if (response.kind === 'refused') throw new MeridianError(response.code, 'the replica refused')
    if (response.kind !== request.kind) throw new Error(`${request.kind} answered by ${response.kind}`)
    // Checked just above. The compiler cannot narrow one union by a field of another.
    return response as ReplicaResponse & { kind: K }
  }
  const replicas = implement(ReplicaServiceDefinition, {
    seal: async (request) => {
      const token = fromWireToken(request.token)
      const sealed = await ask(request.shardId, request.from, { kind: 'seal', token })
      return {
        promised: toWireToken(sealed.promised),
        lastIndex: BigInt(sealed.last.index),
        lastToken: toWireToken(sealed.last.token),
        commitIndex: BigInt(sealed.commitIndex),
      }
    },
    append: async (request) => {
      const appended = await ask(request.shardId, request.from, fromWireAppend(request), request.fromAddress)
      return {
        promised: toWireToken(appended.promised),
        matched: appended.matched,
        lastIndex: BigInt(appended.last.index),
        lastToken: toWireToken(appended.last.token),
        installing: appended.installing,
        copyRate: appended.copyRate,
      }
    },
    fetchLog: async (request) => {
      const fetched = await ask(request.shardId, '', {
        kind: 'fetch',
        token: fromWireToken(request.token),
        fromIndex: fromWireIndex(request.fromIndex),
        bytesMax: request.limitBytes,
      })
      return {
        entries: fetched.entries.map(toWireEntry),
        previousIndex: BigInt(fetched.previous.index),
        previousToken: toWireToken(fetched.previous.token),
      }
    },
    confirmToken: async (request) => {
      if (request.wantCommitIndex) {
        const { token, index } = await options.confirm(replica(request.shardId))
        return { promised: toWireToken(token), commitIndex: BigInt(index) }
      }
      const confirmed = await ask(request.shardId, '', {
        kind: 'confirm',
        token: fromWireToken(request.token),
        round: 0,
      })
      return { promised: toWireToken(confirmed.promised), commitIndex: undefined }
    },
    compareLog: async ({ shardId, writes }) => {
      const { comparedWritesMax } = NODE_LIMITS
      if (writes.length > comparedWritesMax)
        throw new MeridianError('REQUEST_TOO_LARGE', `a comparison names at most ${comparedWritesMax} writes`)
      const host = replica(shardId)
      const { token } = await options.confirm(host)
      return {
        generation: token.generation,
        statuses: writes.map(({ session, sequence }) => host.shard.sessions.status(session, sequence).kind),
        histories: host.histories.map(({ start, end, ends }) => ({
          start: toWireKey(start),
          end: toWireKey(end),
          ends: ends.map((each) => ({ index: BigInt(each.index), token: toWireToken(each.token) })),
        })),
      }
    },
    fetchState: async (request) =>
      toWireStateResponse(await ask(request.shardId, request.from, fromWireStateRequest(request))),
    hasEntry,
    ...mergeHandlers(options),
  })
  return [replicas, implement(ShardServiceDefinition, reports)]
}
