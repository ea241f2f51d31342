import type { DataNode } from '@meridian/data-node'
import type { MemoryDisk } from '@meridian/data-node/memory'
import { rangeOfShard } from '@meridian/history'
import type { ServeMode } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import type {
  AppendRequest,
  AppendResponse,
  ConfirmRangesRequest,
  ConfirmRangesResponse,
  EndNodeLifeRequest,
  GetBarriersRequest,
  GetBarriersResponse,
  ReadRequest,
  ReadResponse,
  Refusal,
  RenewNodeRequest,
  RenewNodeResponse,
  SealRequest,
  SealResponse,
  WriteRequest,
  WriteResponse,
} from '@meridian/protocol'
import { fromWireToken } from '@meridian/protocol'
import { compareTokens, formatToken, parseShardId, RENEWALS_KEY, ZERO_TOKEN } from '@meridian/topology'
import type { Revision, ShardId, Token } from '@meridian/topology'
import type { Life } from '../kernel/process.ts'
import type { Answered, Handled, NetworkTap } from '../net/network.ts'
import type { SimEtcd } from '../store/sim-etcd.ts'
import { renewalsIn } from './renewals-text.ts'
import type { MoveRecording } from './move-recording.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** Lease reads stop this long before the deadline. Taken from the design, not from the code. */
const GUARD_MS = 100

export interface NetSources {
  readonly node: (name: string) => Pick<DataNode, 'status'> | undefined
  readonly disk: (name: string) => MemoryDisk | undefined
  readonly store: (region: string) => SimEtcd
  readonly moves: Pick<MoveRecording, 'barriers' | 'serves'>
  /** A node answered a client. The workload needs this, because the client library does not report everything. */
  readonly onRead: (client: string, node: string, request: ReadRequest, response: ReadResponse) => void
  readonly onWrite: (client: string, node: string, request: WriteRequest, response: WriteResponse) => void
}

/**
 * Records what nodes served and refused, what replicas promised and which leases were granted. The sources are the
 * messages on the wire, the content of the disks and the clocks of the machines.
 */
export class NetRecording implements Omit<NetworkTap, 'refused'> {
  readonly counts = { served: 0, refused: 0, leaseReads: 0 }
  readonly #recorder: SimRecorder
  readonly #sources: NetSources
  /** Until when, on the node's clock, its region confirmed a range under a generation; for this life. */
  readonly #authority = new WeakMap<Life, Map<string, number>>()

  /** When each read arrived. A lease read that is answered later has asked other replicas. */
  readonly #askedAt = new WeakMap<object, number>()

  /** By shard and token. */
  readonly #ranges = new Map<string, number>()

  constructor(recorder: SimRecorder, sources: NetSources) {
    this.#recorder = recorder
    this.#sources = sources
  }

  // The codec of the named method created these requests and responses.
  /** For a replica: the promise on its disk at that time. */
  arrived(life: Life, method: string, request: unknown): Token | undefined {
    if (method === 'NodeService/EndNodeLife') this.#surrendered(life, request as EndNodeLifeRequest)
    if (method === 'DataService/Read') this.#askedAt.set(request as ReadRequest, this.#recorder.nowNs())
    if (method !== 'ReplicaService/Seal' && method !== 'ReplicaService/Append') return undefined
    return this.#promisedAt(life.process.name, (request as SealRequest | AppendRequest).shardId)
  }

  handled({
    life,
    method,
    request,
    response,
    before,
  }: Pick<Handled, 'life' | 'method' | 'request' | 'response' | 'before'>): void {
    if (response === undefined) return
    switch (method) {
      case 'DataService/Write':
        this.#write(life, request as WriteRequest, response as WriteResponse)
        return
      case 'DataService/Read':
        this.#read(life, request as ReadRequest, response as ReadResponse)
        return
      case 'ShardService/GetBarriers':
        this.#sources.moves.barriers(life, request as GetBarriersRequest, response as GetBarriersResponse)
        return
      case 'ReplicaService/Seal':
        this.#seal(life, request as SealRequest, response as SealResponse, before as Token)
        return
      case 'ReplicaService/Append':
        this.#append(life, request as AppendRequest, response as AppendResponse, before as Token)
        return
      default:
        return
    }
  }

  answered({ client, server, life, method, request, response, sentLocalMs, sentMs }: Answered): void {
    switch (method) {
      case 'DataService/Write':
        this.#sources.onWrite(client.name, server, request as WriteRequest, response as WriteResponse)
        return
      case 'DataService/Read':
        this.#sources.onRead(client.name, server, request as ReadRequest, response as ReadResponse)
        return
      case 'NodeService/RenewNode': {
        const [asked, answer] = [request as RenewNodeRequest, response as RenewNodeResponse]
        this.#renewed(life, asked, answer, sentLocalMs, sentMs)
        if (answer.confirmation !== undefined) this.#confirmed(life, asked, answer.confirmation, sentLocalMs)
        return
      }
      case 'NodeService/ConfirmRanges':
        this.#confirmed(life, request as ConfirmRangesRequest, response as ConfirmRangesResponse, sentLocalMs)
        return
      default:
        return
    }
  }

  /** A sync of a node's disk has finished. */
  synced(life: Life, shard: ShardId, promisedBefore: Token, promised: Token, lastIndex: number): void {
    if (compareTokens(promised, promisedBefore) <= 0) return
    const deed = { replica: life.process.name, shard, token: formatToken(promised), idx: String(lastIndex) }
    this.#recorder.by(life, { kind: 'rep.seal', ...deed, promised: formatToken(promisedBefore) })
  }

  #write(life: Life, request: WriteRequest, { outcome }: WriteResponse): void {
    if (outcome?.$case === 'refusal') this.#refused(life, request, outcome.value)
    if (outcome?.$case !== 'results') return
    const own = formatToken(fromWireToken(outcome.value.token))
    this.#check(life, request.shardId, own, 'write-l', 'region', 0)
    for (const item of outcome.value.items) {
      if (item.code === '') this.#served(life, request, own, 'write-l', item.index, item.duplicate)
    }
  }

  #read(life: Life, request: ReadRequest, { outcome }: ReadResponse): void {
    if (outcome?.$case === 'refusal') this.#refused(life, request, outcome.value)
    if (outcome?.$case !== 'results') return
    const own = formatToken(fromWireToken(outcome.value.token))
    if (request.mode === 'stale') return
    const nowNs = this.#recorder.nowNs()
    const lease = request.mode === 'lease' && (this.#askedAt.get(request) ?? nowNs) === nowNs
    if (lease) {
      this.counts.leaseReads += 1
      this.#check(life, request.shardId, own, 'read-lease', 'node', GUARD_MS)
      this.#check(life, request.shardId, own, 'read-lease', 'region', GUARD_MS)
    }
    this.#served(life, request, own, lease ? 'read-lease' : 'read-quorum', outcome.value.index)
  }

  #served(
    life: Life,
    request: Pick<WriteRequest, 'shardId' | 'token'>,
    own: string,
    mode: ServeMode,
    index: bigint,
    duplicate = false,
  ): void {
    this.counts.served += 1
    const { name: node, region } = life.process
    const written = mode === 'write-l' || mode === 'write-q' ? index : undefined
    const range = this.#rangeOf(node, request.shardId, own)
    this.#sources.moves.serves(life, request.shardId, range, own, written)
    this.#recorder.by(life, {
      kind: 'node.serve',
      node,
      nodeEpoch: this.#epochOf(node),
      region,
      shard: request.shardId,
      range,
      token: formatToken(fromWireToken(request.token)),
      own,
      mode,
      idx: String(index),
      ...(duplicate && { duplicate }),
    })
  }

  #refused(life: Life, request: Pick<WriteRequest, 'shardId' | 'token'>, refusal: Refusal): void {
    if (refusal.code !== 'TOKEN_MISMATCH') return
    this.counts.refused += 1
    const own = refusal.newest?.token
    this.#recorder.by(life, {
      kind: 'node.refuse',
      node: life.process.name,
      shard: request.shardId,
      token: formatToken(fromWireToken(request.token)),
      own: own === undefined ? '' : formatToken(fromWireToken(own)),
    })
  }

  #check(life: Life, shard: string, token: string, mode: ServeMode, lease: 'node' | 'region', guardMs: number): void {
    const { name: node } = life.process
    const localMs = life.clock.nowMs()
    const range = this.#rangeOf(node, shard, token)
    const status = this.#sources.node(node)?.status()
    const deadlineMs =
      lease === 'node'
        ? localMs + (status?.nodeLeaseMs ?? 0)
        : (this.#authority.get(life)?.get(`${range} ${generationOf(token)}`) ?? Number.NEGATIVE_INFINITY)
    const nodeEpoch = String(status?.nodeEpoch ?? 0n)
    const entry = { node, nodeEpoch, shard, token, mode, lease, range, localMs, deadlineMs, guardMs } as const
    this.#recorder.by(life, { kind: 'node.check', ...entry })
  }

  /** The range in which a shard is under a token, as a node of it was told. */
  #rangeOf(node: string, shard: string, token: string): number {
    for (const { shardId, rangeId, token: newest } of this.#sources.node(node)?.status().shards ?? [])
      if (rangeId !== undefined && newest !== undefined) this.#ranges.set(`${shardId} ${newest}`, rangeId)
    return this.#ranges.get(`${shard} ${token}`) ?? rangeOfShard(shard)
  }

  #seal(life: Life, { shardId, token }: SealRequest, response: SealResponse, before: Token): void {
    const answered = fromWireToken(response.promised)
    this.replied(life, 'rep.seal', shardId, fromWireToken(token), answered, response.lastIndex, before)
  }

  #append(life: Life, request: AppendRequest, response: AppendResponse, before: Token): void {
    const { shardId, token, entries, previousIndex } = request
    const idx = entries.at(-1)?.index ?? previousIndex
    this.replied(life, 'rep.accept', shardId, fromWireToken(token), fromWireToken(response.promised), idx, before)
  }

  /**
   * A replica answered a leader's request.
   *
   * @param answered the promise in the answer
   * @param before the promise on its disk when the request arrived
   */
  replied(
    life: Life,
    kind: 'rep.seal' | 'rep.accept',
    shard: string,
    token: Token,
    answered: Token,
    index: bigint | number,
    before: Token,
  ): void {
    const replica = life.process.name
    const accepted = compareTokens(answered, token) <= 0
    // An answer with a promise leaves only when the disk has the promise.
    const held = this.#promisedAt(replica, shard)
    // The replica accepted the request, but promised a higher token before the sync. The sync has already recorded
    // that.
    if (accepted && compareTokens(held, token) > 0 && compareTokens(before, token) <= 0) return
    // The same can happen to a refusal, so the present content of the disk counts.
    const promised = formatToken(accepted || compareTokens(held, answered) > 0 ? held : answered)
    const deed = { replica, shard, token: formatToken(token), promised, idx: String(index) }
    this.#recorder.by(life, { kind: accepted ? kind : 'rep.refuse', ...deed })
  }

  #promisedAt(replica: string, shard: string): Token {
    return this.#sources.disk(replica)?.load(parseShardId(shard))?.promised ?? ZERO_TOKEN
  }

  #surrendered(life: Life, { nodeId: who, nodeEpoch }: EndNodeLifeRequest): void {
    this.#recorder.by(life, { kind: 'surrender', who, what: `node:${who}`, under: String(nodeEpoch) })
  }

  #renewed(
    life: Life,
    request: RenewNodeRequest,
    response: RenewNodeResponse,
    sentLocalMs: number,
    sentMs: number,
  ): void {
    const { history } = this.#sources.store(life.process.region).cluster
    const record = history.at(RENEWALS_KEY, response.revision as Revision)
    const count = record === undefined ? undefined : renewalsIn(record.value).get(request.nodeId)
    const nodeEpoch = String(request.nodeEpoch)
    this.#recorder.by(life, {
      kind: 'nl.ack',
      node: request.nodeId,
      nodeEpoch,
      counter: count?.nodeEpoch === nodeEpoch ? count.counter : '0',
      sentLocalMs,
      localMs: life.clock.nowMs(),
      leaseMs: response.leaseMs,
      sentAt: Math.round(sentMs * NS_PER_MS),
      ...(request.forgoesLease === true && { forgone: true }),
    })
  }

  #confirmed(life: Life, request: ConfirmRangesRequest, response: ConfirmRangesResponse, sentLocalMs: number): void {
    const authority = this.#authority.get(life) ?? new Map<string, number>()
    this.#authority.set(life, authority)
    const { region } = life.process
    const told = { node: request.nodeId, region, sentLocalMs, localMs: life.clock.nowMs() }
    // A budget or a moratorium promise for a range lasts longer than the region lease.
    const longest = ({ remainingMs }: { readonly remainingMs: number }): number =>
      Math.max(remainingMs, response.remainingMs)
    const ranges = ({ rangeId, generation }: { readonly rangeId: number; readonly generation: bigint }) => ({
      range: rangeId,
      gen: String(generation),
    })
    const spans = Map.groupBy(response.confirmed, longest)
    if (spans.size === 0) spans.set(response.remainingMs, [])
    for (const [remainingMs, confirmed] of spans) {
      for (const { rangeId, generation } of confirmed) {
        const name = `${rangeId} ${generation}`
        authority.set(name, Math.max(authority.get(name) ?? 0, sentLocalMs + remainingMs))
      }
      this.#recorder.by(life, { kind: 'rl.confirm', ...told, remainingMs, ranges: confirmed.map(ranges) })
    }
  }

  #epochOf(node: string): string {
    return String(this.#sources.node(node)?.status().nodeEpoch ?? 0n)
  }
}

const generationOf = (token: string): string => token.slice(1, token.indexOf('.'))
