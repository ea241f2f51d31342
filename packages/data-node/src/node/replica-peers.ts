import { fromWireToken, ReplicaServiceDefinition, toWireToken } from '@meridian/protocol'
import type { FetchMergePieceRequest, WriteId } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { generation, keyOfBytes, MeridianError } from '@meridian/topology'
import type { Generation, ShardId } from '@meridian/topology'
import type { ReplicaAddress } from '@meridian/agent/fence'
import type { ConfirmedIndex } from '../replica/freshness.ts'
import type { KeyHistory } from '../replica/key-history.ts'
import type { LogPosition, WriteItem } from '../replica/log-entry.ts'
import type { ReplicaRequest, ReplicaResponse } from '../replica/replica-message.ts'
import { fromWireStateResponse, toWireStateRequest } from '../wire-state.ts'
import { checkMergePiece, fromWireEntries, fromWireIndex, fromWireItem, toWireAppend } from '../wire.ts'
import { NODE_LIMITS } from './node-config.ts'

const STATUSES = ['applied', 'fresh', 'expired'] as const

/** See `CompareLogResponse`. */
export interface LogAnswer {
  readonly generation: Generation
  readonly statuses: readonly (typeof STATUSES)[number][]
  readonly histories: readonly KeyHistory[]
}

/** Calls to replicas on other nodes. */
export class ReplicaPeers {
  readonly #pool: ChannelPool
  readonly #self: () => ReplicaAddress

  /** @param self address of this node, known once it listens */
  constructor(pool: ChannelPool, self: () => ReplicaAddress) {
    this.#pool = pool
    this.#self = self
  }

  /** Begins to open the connection to a replica. */
  prepare(address: string): void {
    if (address !== '') this.#pool.channel(address).prepare?.(ReplicaServiceDefinition)
  }

  /** @throws MeridianError if there is no usable answer; the request may then have taken effect or not */
  async ask(address: string, shard: ShardId, request: ReplicaRequest): Promise<ReplicaResponse> {
    // A record may contain a node whose own record has not arrived yet.
    if (address === '') throw new MeridianError('UNAVAILABLE', 'the replica has no known address')
    const client = clientOf(ReplicaServiceDefinition, this.#pool.channel(address))
    const token = toWireToken(request.token)
    switch (request.kind) {
      case 'seal': {
        const sealed = await client.seal(
          { shardId: shard, token, from: this.#self().nodeId },
          { timeoutMs: NODE_LIMITS.replicaCallMs },
        )
        return {
          kind: 'seal',
          promised: fromWireToken(sealed.promised),
          last: { index: fromWireIndex(sealed.lastIndex), token: fromWireToken(sealed.lastToken) },
          commitIndex: fromWireIndex(sealed.commitIndex),
        }
      }
      case 'append': {
        const appended = await client.append(toWireAppend(shard, this.#self(), request), {
          timeoutMs: NODE_LIMITS.appendMs,
        })
        const { matched, installing, copyRate } = appended
        return {
          kind: 'append',
          promised: fromWireToken(appended.promised),
          matched,
          last: { index: fromWireIndex(appended.lastIndex), token: fromWireToken(appended.lastToken) },
          installing,
          copyRate,
        }
      }
      case 'fetch': {
        const fetched = await client.fetchLog(
          { shardId: shard, token, fromIndex: BigInt(request.fromIndex), limitBytes: request.bytesMax },
          { timeoutMs: NODE_LIMITS.appendMs },
        )
        const previous = { index: fromWireIndex(fetched.previousIndex), token: fromWireToken(fetched.previousToken) }
        return { kind: 'fetch', entries: fromWireEntries(fetched.entries, previous, request.token), previous }
      }
      case 'confirm': {
        const confirmed = await client.confirmToken(
          { shardId: shard, token, wantCommitIndex: false },
          { timeoutMs: NODE_LIMITS.replicaCallMs },
        )
        return { kind: 'confirm', promised: fromWireToken(confirmed.promised) }
      }
      case 'state': {
        const piece = await client.fetchState(toWireStateRequest(shard, this.#self().nodeId, request), {
          timeoutMs: NODE_LIMITS.stateMs,
        })
        return fromWireStateResponse(piece, request)
      }
    }
  }

  /** The items of all merge pieces of the frozen leader at `address`. @throws MeridianError */
  async mergePieces(
    address: string,
    asked: Omit<FetchMergePieceRequest, 'part'>,
    signal: AbortSignal,
  ): Promise<WriteItem[][]> {
    const client = clientOf(ReplicaServiceDefinition, this.#pool.channel(address))
    const pieces: WriteItem[][] = []
    for (;;) {
      const piece = await client.fetchMergePiece(
        { ...asked, part: pieces.length },
        { timeoutMs: NODE_LIMITS.stateMs, signal },
      )
      const items = piece.items.map(fromWireItem)
      checkMergePiece({ session: '', items })
      pieces.push(items)
      if (piece.last) return pieces
    }
  }

  /** Whether the node at `address` serves the shard, and its log has this entry. @throws MeridianError */
  async hasEntry(address: string, shard: ShardId, { index, token }: LogPosition): Promise<boolean> {
    const client = clientOf(ReplicaServiceDefinition, this.#pool.channel(address))
    const request = { shardId: shard, index: BigInt(index), token: toWireToken(token) }
    return (await client.hasEntry(request, { timeoutMs: NODE_LIMITS.replicaCallMs })).hasEntry
  }

  /** What the shard that is led at `address` has of earlier logs, and of these writes. @throws MeridianError */
  async compareLog(address: string, shard: ShardId, writes: WriteId[], signal: AbortSignal): Promise<LogAnswer> {
    const client = clientOf(ReplicaServiceDefinition, this.#pool.channel(address))
    const answer = await client.compareLog({ shardId: shard, writes }, { timeoutMs: NODE_LIMITS.compareMs, signal })
    const statuses = answer.statuses.flatMap((told) => STATUSES.filter((status) => status === told))
    if (statuses.length !== writes.length || answer.histories.length === 0)
      throw new MeridianError('INTERNAL', `${address}: the comparison of shard ${shard} is not complete`)
    const histories = answer.histories.map(({ start, end, ends }) => ({
      start: keyOfBytes(start),
      end: keyOfBytes(end),
      ends: ends.map(({ index, token }) => ({ index: fromWireIndex(index), token: fromWireToken(token) })),
    }))
    return { generation: generation(answer.generation), statuses, histories }
  }

  /** The leader's committed index, confirmed by a quorum after this call. @throws MeridianError */
  async confirmedIndex(address: string, shard: ShardId): Promise<ConfirmedIndex> {
    if (address === '') throw new MeridianError('UNAVAILABLE', 'the leader has no known address')
    const client = clientOf(ReplicaServiceDefinition, this.#pool.channel(address))
    const answer = await client.confirmToken(
      { shardId: shard, token: undefined, wantCommitIndex: true },
      { timeoutMs: NODE_LIMITS.staleReadMs },
    )
    if (answer.commitIndex === undefined) throw new MeridianError('INTERNAL', `${address}: the answer has no index`)
    return { token: fromWireToken(answer.promised), index: fromWireIndex(answer.commitIndex) }
  }
}
