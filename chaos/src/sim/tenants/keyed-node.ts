import { LagMeter, Membership, RegionApi } from '@meridian/agent'
import type { Assignments, NodeIdentity } from '@meridian/agent'
import { LeaseClock, RegionLeases } from '@meridian/agent/fence'
import type { RangeGeneration } from '@meridian/agent/fence'
import { silentLogger as log } from '@meridian/loop'
import {
  CommitModeServiceDefinition,
  ShardPosition,
  ShardServiceDefinition,
  TenantRowsServiceDefinition,
} from '@meridian/protocol'
import type { ShardRecord } from '@meridian/protocol'
import { ChannelPool, implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { generation, nodeEpoch, nodeId, poolName, rangeId, RELEASE, zoneId } from '@meridian/topology'
import type { NodeEpoch } from '@meridian/topology'
import { addressOf } from '../cluster/plan.ts'
import type { RegionPlan } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { Life } from '../kernel/process.ts'
import { transportOf } from '../net/transport.ts'

export const POOL = poolName('shop')
const BLANK = ShardPosition.decode(Buffer.of())
const NO_ROWS = implement(TenantRowsServiceDefinition, {
  measureTenants: () => Promise.resolve({ tenants: [] }),
  expediteDeletion: () => Promise.resolve({}),
  findLocalData: () => Promise.resolve({ found: [] }),
  countGlobalReferences: () => Promise.resolve({ counts: [] }),
  measureDisk: () => Promise.resolve({ reason: 'it has no disk' }),
  describeTables: () =>
    Promise.resolve({
      keyspace: '',
      tables: undefined,
      unlisted: [],
      breaches: [],
      forced: [],
      polymorphic: [],
      referring: [],
    }),
  listClaimedIndexes: () => Promise.resolve({ indexes: [], claimed: [] }),
  countMixedWrites: () => Promise.resolve({ counts: [], nextPageToken: '' }),
})
const ASYNCHRONOUS = implement(CommitModeServiceDefinition, {
  getCommitMode: () => Promise.resolve({ synchronousStandby: '' }),
})

/** One process of the node. */
export interface NodeLife {
  readonly life: Life
  readonly pool: ChannelPool
  readonly servers: readonly string[]
  readonly leases: RegionLeases
  readonly epoch: () => NodeEpoch
  readonly led: () => ShardRecord[]
}

export const pairOf = (shard: ShardRecord): RangeGeneration => ({
  rangeId: rangeId(shard.rangeId),
  generation: generation(shard.token?.generation ?? 0n),
})

/** What the control plane sees of an agent of PostgreSQL: the real membership, and copies that are always complete. */
export class KeyedNode {
  readonly name: string
  readonly shards = new Map<string, ShardRecord>()
  /** What it reports about a shard, other than that all is well. */
  trouble: (shard: ShardRecord) => Partial<ShardPosition> = () => ({})
  onShard: (shard: ShardRecord) => void = () => {}
  /** Returns more services. */
  onLife: (life: NodeLife) => Service[] = () => []
  readonly #sim: SimCluster
  readonly #plan: RegionPlan
  readonly #leases = new RegionLeases()
  #identity: NodeIdentity = { nodeEpoch: nodeEpoch(0), attempt: '' }
  #life: Life | undefined

  constructor(sim: SimCluster, plan: RegionPlan) {
    this.#sim = sim
    this.#plan = plan
    this.name = plan.nodes[0] ?? ''
  }

  /** The shards to which it would let clients write now. */
  writable(): ShardRecord[] {
    if (this.#life?.alive !== true) return []
    const nowMs = this.#life.clock.nowMs()
    return this.#led().filter((shard) => !shard.freezeOperation && this.#leases.check(pairOf(shard), nowMs))
  }

  start(): void {
    const life = (this.#life = this.#sim.process(this.name).begin())
    const { clock, random } = life
    const transport = transportOf(this.#sim.network, life)
    const pool = new ChannelPool({ transport })
    const address = addressOf(this.name)
    this.#leases.drop()
    const servers = this.#plan.servers.map(addressOf)
    const more = this.onLife({
      life,
      pool,
      servers,
      leases: this.#leases,
      epoch: () => this.#identity.nodeEpoch,
      led: () => this.#led(),
    })
    const membership = new Membership({
      nodeId: nodeId(this.name),
      zone: zoneId('a'),
      labels: {},
      address,
      member: { pool: POOL, abilities: ['split', 'lag', 'relabel'] },
      capacity: 1000,
      release: RELEASE,
      api: () => new RegionApi(pool, servers),
      clock,
      log,
      random: random.next,
      newAttempt: () => `${life.number}.${this.#identity.nodeEpoch}`,
      lag: new LagMeter(clock, Infinity),
      identity: () => this.#identity,
      storeIdentity: (identity) => Promise.resolve(void (this.#identity = identity)),
      probe: () => Promise.resolve(),
      nodeLease: new LeaseClock(),
      regionLeases: this.#leases,
      guard: { jumps: 0, cleared: () => true },
      ledPairs: () => this.#led().map(pairOf),
      onLife: () => this.shards.clear(),
      onLifeLost: () => this.shards.clear(),
      onAssignments: (message) => {
        if (message.shards.some(({ leader }) => leader === this.name)) membership.confirmRegionLease()
        return this.#assign(message)
      },
    })
    transport
      .serve({ listen: address, log, services: [this.#service(), NO_ROWS, ASYNCHRONOUS, ...more] })
      .then(() => membership.run(new AbortController().signal))
      .catch((error: unknown) => this.#sim.fail(this.name, 'membership', error))
  }

  #led(): ShardRecord[] {
    return [...this.shards.values()].filter(({ leader }) => leader === this.name)
  }

  #assign({ complete, shards, removed }: Assignments): boolean {
    const changed = [...removed, ...shards.map(({ shardId }) => shardId)]
    const hasLed = changed.some((id) => this.shards.get(id)?.leader === this.name)
    if (complete) this.shards.clear()
    for (const id of removed) this.shards.delete(id)
    for (const shard of shards) {
      this.shards.set(shard.shardId, shard)
      this.onShard(shard)
    }
    return hasLed
  }

  #service() {
    const asked = (ids: readonly string[]): ShardRecord[] => ids.flatMap((id) => this.shards.get(id) ?? [])
    const positionOf = (shard: ShardRecord): ShardPosition => ({
      ...BLANK,
      shardId: shard.shardId,
      promised: shard.token,
      lastToken: shard.ownerToken ?? shard.token,
      lastIndex: 1n,
      commitIndex: 1n,
      ...(shard.role === 'owner' ? { role: 'serving' } : { role: 'follower', behindMs: 50 }),
      ...this.trouble(shard),
    })
    const unasked = () => Promise.reject(new Error('assertion: nobody asks this'))
    return implement(ShardServiceDefinition, {
      getPositions: ({ shardIds }) => Promise.resolve({ positions: asked(shardIds).map(positionOf), withheld: [] }),
      getBarriers: ({ operation, shardIds }) => {
        const frozen = asked(shardIds).filter(({ freezeOperation }) => freezeOperation === operation)
        return Promise.resolve({ barriers: frozen.map(({ shardId, token }) => ({ shardId, token, index: 1n })) })
      },
      listQuarantine: unasked,
      dropQuarantine: unasked,
      getLoad: unasked,
    })
  }
}
