import { GLOBAL_TIER } from '@meridian/history'
import { EMPTY_KEY, nodeEpoch, operationId, rangeId, regionId, shardId, token } from '@meridian/topology'
import type { NodeId, OperationId, Token } from '@meridian/topology'
import type { ShardRecord } from '@meridian/agent/fence'
import { KEYSPACE } from '../cluster/plan.ts'
import type { SimRecorder } from '../record/sim-recorder.ts'
import type { ReplicaNode } from './replica-node.ts'

const RANGE = rangeId(1)
export const SHARD = shardId(RANGE, 0)

interface Members {
  readonly replicas: readonly NodeId[]
  readonly prior: readonly NodeId[] | undefined
}

/** A region in the simulation: its nodes, and the records that they were sent, the newest last. */
interface SimRegion {
  readonly name: string
  readonly nodes: readonly ReplicaNode[]
  readonly told: ShardRecord[]
  /** True if it knows the current owner and follows it. */
  follows: boolean
}

/**
 * Takes the decisions of the controllers of all regions and of the global tier, without errors: tokens only rise, and
 * none is used twice. Its records reach the nodes late, incompletely, or not at all.
 */
export class ReplicaController {
  readonly #regions: readonly SimRegion[]
  readonly #recorder: SimRecorder
  readonly #nowMs: () => number
  readonly #forgetsFreeze: boolean
  /**
   * Until when a region may have a valid lease for a generation. A takeover waits for this time; a transfer does not.
   */
  readonly #leaseUntilMs = new Map<bigint, number>()
  /** Records of the owner regions, the newest last. */
  readonly past: ShardRecord[] = []
  #token: Token = token(1, 1)
  #owner: SimRegion
  #members: Members
  #leader: { readonly nodeId: NodeId; readonly life: number }
  #freeze: OperationId | undefined
  #operations = 0
  #revision = 0
  readonly counts = { nodeTakeovers: 0, regionTakeovers: 0, transfers: 0, replicaMoves: 0, abortedWhileFrozen: 0 }
  #joining: NodeId | undefined

  constructor(options: {
    readonly regions: readonly { readonly name: string; readonly nodes: readonly ReplicaNode[] }[]
    /** Nodes of the first region, the owner. */
    readonly replicas: readonly NodeId[]
    readonly recorder: SimRecorder
    readonly nowMs: () => number
    /** Mutant: a leader that is named while the range is frozen does not learn of the freeze. */
    readonly forgetsFreeze?: boolean
  }) {
    this.#regions = options.regions.map((region) => ({ ...region, told: [], follows: true }))
    this.#recorder = options.recorder
    this.#nowMs = options.nowMs
    this.#forgetsFreeze = options.forgetsFreeze === true
    const [owner] = this.#regions
    const [first] = owner?.nodes ?? []
    if (owner === undefined || first === undefined) throw new Error('a context without nodes')
    this.#owner = owner
    this.#members = { replicas: options.replicas, prior: undefined }
    this.#leader = { nodeId: first.id, life: first.process.lives }
    this.#witness('began')
    this.#commitRange()
    this.#publish()
  }

  get newest(): ShardRecord {
    const record = this.past.at(-1)
    if (record === undefined) throw new Error('nothing was decided yet')
    return record
  }

  get members(): Members {
    return this.#members
  }

  get owner(): readonly ReplicaNode[] {
    return this.#owner.nodes
  }

  /** Regions other than the owner. */
  get others(): readonly (readonly ReplicaNode[])[] {
    return this.#regions.filter((region) => region !== this.#owner).map((region) => region.nodes)
  }

  get frozen(): OperationId | undefined {
    return this.#freeze
  }

  /** All nodes that receive the leader's appends, with the leader itself. */
  get fed(): ReadonlySet<NodeId> {
    const { replicas, prior = [], learners } = this.newest
    return new Set([...replicas, ...(prior ?? []), ...learners].map((replica) => replica.nodeId))
  }

  /** The members that may become leader. */
  get candidates(): readonly ReplicaNode[] {
    const voters = new Set([...this.#members.replicas, ...(this.#members.prior ?? [])])
    return this.#owner.nodes.filter((node) => voters.has(node.id))
  }

  mayHaveRegionLease(generation: bigint): boolean {
    return this.#nowMs() < (this.#leaseUntilMs.get(generation) ?? Number.POSITIVE_INFINITY)
  }

  /** The newest record of the node's region, and the one before. */
  toldTo(node: ReplicaNode): { readonly newest: ShardRecord; readonly before: ShardRecord } | undefined {
    const told = this.#regions.find((region) => region.nodes.includes(node))?.told ?? []
    const newest = told.at(-1)
    return newest === undefined ? undefined : { newest, before: told.at(-2) ?? newest }
  }

  /** Names another leader in the same region, perhaps under a new generation (as after a split or merge). */
  name(leader: ReplicaNode, newGeneration: boolean): void {
    this.counts.nodeTakeovers += 1
    const { generation, epoch } = this.#token
    if (newGeneration) this.#freeze = undefined
    this.#token = newGeneration ? token(generation + 1n, 1) : token(generation, epoch + 1n)
    this.#leader = { nodeId: leader.id, life: leader.process.lives }
    if (newGeneration) this.#commitRange()
    if (newGeneration)
      for (const region of this.#regions) if (region !== this.#owner && region.follows) this.#publishStandby(region)
    this.#publish(!this.#forgetsFreeze)
  }

  /** Moves the range to another region. Without a plan, it first waits until the owner's lease must have expired. */
  moveTo(leader: ReplicaNode, planned: { readonly leaseMs: number } | undefined): void {
    const target = this.#regions.find((region) => region.nodes.includes(leader))
    if (target === undefined || target === this.#owner) throw new Error(`${leader.id} is no place to move to`)
    this.#leaseUntilMs.set(this.#token.generation, this.#nowMs() + (planned?.leaseMs ?? 0))
    this.#token = token(this.#token.generation + 1n, 1)
    this.counts[planned === undefined ? 'regionTakeovers' : 'transfers'] += 1
    this.#owner.follows = false
    this.#owner = target
    const rev = this.#commitRange()
    const op = this.#freeze ?? ''
    if (planned !== undefined)
      this.#recorder.record({ kind: 'move.commit', op, range: RANGE, gen: String(this.#token.generation), rev })
    // Other standby regions learn of the new owner later.
    for (const region of this.#regions) if (region !== target) region.follows = false
    this.#members = { replicas: target.nodes.map((node) => node.id), prior: undefined }
    this.#freeze = undefined
    this.#joining = undefined
    this.#leader = { nodeId: leader.id, life: leader.process.lives }
    this.#publish()
  }

  /** Regions that did not know the current owner learn of it and follow it. */
  follow(): void {
    for (const region of this.#regions) {
      if (region === this.#owner || region.follows) continue
      region.follows = true
    }
    this.#publish()
  }

  freeze(): OperationId {
    this.#operations += 1
    this.#freeze = operationId(`transfer-${this.#operations}`)
    this.#token = token(this.#token.generation, this.#token.epoch + 1n)
    this.#publish()
    return this.#freeze
  }

  thaw(): void {
    this.counts.abortedWhileFrozen += 1
    this.#freeze = undefined
    this.#token = token(this.#token.generation, this.#token.epoch + 1n)
    this.#publish()
  }

  /** `node` becomes a learner and will later become a member. */
  beginMove(node: ReplicaNode): void {
    this.#joining = node.id
    this.#publish()
  }

  /** The learner replaces `leaving`. Quorums now need majorities of both sets. */
  joinMove(leaving: NodeId): void {
    if (this.#joining === undefined) throw new Error('nobody joins')
    const { replicas } = this.#members
    this.#members = { replicas: [...replicas.filter((id) => id !== leaving), this.#joining], prior: replicas }
    this.#joining = undefined
    this.#token = token(this.#token.generation, this.#token.epoch + 1n)
    this.#publish()
  }

  /** Call this only after a leader of both sets has committed its barrier, or with `back`. */
  endMove(back: boolean): void {
    const { replicas, prior } = this.#members
    this.counts.replicaMoves += 1
    this.#members = { replicas: back ? (prior ?? replicas) : replicas, prior: undefined }
    this.#token = token(this.#token.generation, this.#token.epoch + 1n)
    const leader = this.candidates.find((node) => node.id === this.#leader.nodeId) ?? this.candidates[0]
    if (leader !== undefined) this.#leader = { nodeId: leader.id, life: leader.process.lives }
    this.#publish()
  }

  #publish(tellsFreeze = true): void {
    const learners = this.#regions
      .filter((region) => region !== this.#owner && region.follows)
      .flatMap((region) => region.nodes.map((node) => node.id))
    const joining = this.#joining === undefined ? [] : [this.#joining]
    const { nodeId, life } = this.#leader
    const { replicas, prior } = this.#members
    const record: ShardRecord = {
      ...FACTS,
      token: this.#token,
      region: regionId(this.#owner.name),
      leader: { nodeId, address: nodeId, nodeEpoch: nodeEpoch(life) },
      replicas: replicas.map(place),
      prior: prior?.map(place),
      role: 'owner',
      freeze: tellsFreeze ? this.#freeze : undefined,
      learners: [...learners, ...joining].map(place),
    }
    this.#recorder.record({
      kind: 'e.commit',
      region: this.#owner.name,
      inc: '1',
      rev: String((this.#revision += 1)),
      shard: SHARD,
      range: RANGE,
      gen: String(this.#token.generation),
      epoch: String(this.#token.epoch),
      leader: nodeId,
      leaderNodeEpoch: String(life),
      replicas,
      ...(prior !== undefined && { prior }),
      status: 'assigned',
      stamp: '',
    })
    this.past.push(record)
    this.#owner.told.push(record)
    // Standby regions hear of each leader by the feed.
    for (const region of this.#regions) if (region !== this.#owner && region.follows) this.#publishStandby(region)
  }

  /** Returns the revision. */
  #commitRange(): string {
    const rev = String((this.#revision += 1))
    const bounds = { keyspace: KEYSPACE, start: '', end: '' }
    const gen = String(this.#token.generation)
    const what = { owner: this.#owner.name, gen, status: 'active', op: '', stamp: '' } as const
    this.#recorder.record({ kind: 'g.commit', inc: '1', rev, range: RANGE, ...bounds, ...what })
    return rev
  }

  /** The stores of both tiers were watched from the first to the last commit. */
  #witness(phase: 'began' | 'ended'): void {
    const rev = phase === 'began' ? '' : String(this.#revision)
    for (const tier of [GLOBAL_TIER, ...this.#regions.map(({ name }) => name)])
      this.#recorder.record({ kind: 'witness', witness: tier, tier, decodes: true, phase, rev, rows: 0, why: '' })
  }

  end(): void {
    this.#witness('ended')
  }

  #publishStandby(region: SimRegion): void {
    region.told.push({
      ...FACTS,
      token: token(this.#token.generation, 1),
      region: regionId(region.name),
      leader: undefined,
      replicas: region.nodes.map((node) => place(node.id)),
      prior: undefined,
      role: 'standby',
      freeze: undefined,
      learners: [],
      ownerToken: this.#token,
    })
  }
}

const FACTS = {
  shardId: SHARD,
  rangeId: RANGE,
  keyspace: KEYSPACE,
  start: EMPTY_KEY,
  end: EMPTY_KEY,
}

function place(id: NodeId): { readonly nodeId: NodeId; readonly address: string } {
  return { nodeId: id, address: id }
}
