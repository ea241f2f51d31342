import { silentLogger, systemClock } from '@meridian/loop'
import { NodeServiceDefinition, RegisterNodeRequest, ShardPosition, ShardServiceDefinition } from '@meridian/protocol'
import type { QuarantinedEntry, ShardRecord } from '@meridian/protocol'
import { ChannelPool, clientOf, implement, serve } from '@meridian/rpc'
import type { WorldRegion } from '@meridian/lab'
import { RELEASE } from '@meridian/topology'
import { dialling } from './test-world.ts'

const CALL = { timeoutMs: 5000 }
const RETRY_MS = 200
/** Far from that of a leader: an index only orders, so its distance must not matter. */
const LEADER_INDEX = 1_000_000n

/** A node of the pool `shop` that stores nothing. It answers only `ShardService`, and the test says what it reports as a standby. */
export class PoolNode implements AsyncDisposable {
  readonly id: string
  readonly shards = new Map<string, ShardRecord>()
  asStandby: (shard: ShardRecord) => Partial<ShardPosition> = () => ({ behindMs: 50, lastIndex: LEADER_INDEX })
  quarantine: readonly QuarantinedEntry[] = []
  readonly #opened = new AsyncDisposableStack()
  readonly #ended = new AbortController()

  private constructor(id: string) {
    this.id = id
  }

  static async start(region: WorldRegion): Promise<PoolNode> {
    const node = new PoolNode(`${region.id}-db`)
    const services = [node.#service()]
    const { address } = node.#opened.use(await serve({ listen: '127.0.0.1:0', log: silentLogger, services }))
    const pool = node.#opened.use(new ChannelPool(dialling(region)))
    void node.#join(
      region.servers.map((server) => clientOf(NodeServiceDefinition, pool.channel(server))),
      address,
    )
    return node
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort()
    await this.#opened.disposeAsync()
  }

  async #join(
    servers: readonly ReturnType<typeof clientOf<typeof NodeServiceDefinition>>[],
    address: string,
  ): Promise<void> {
    const { signal } = this.#ended
    const { id: nodeId } = this
    let [nodeEpoch, appliedRevision] = [0n, 0n]
    const always = async (call: (server: (typeof servers)[number]) => Promise<void>): Promise<void> => {
      while (!signal.aborted) {
        for (const server of servers) await call(server).catch(() => {})
        await systemClock.sleep(RETRY_MS, signal).catch(() => {})
      }
    }
    const registration = {
      ...RegisterNodeRequest.decode(Buffer.of()),
      ...RELEASE,
      nodeId,
      zone: 'a',
      address,
      capacity: 100,
      attempt: 'only',
      clientAddress: `${nodeId}.test:5432`,
      pool: { name: 'shop', abilities: ['lag', 'integer-keys'] },
    }
    await Promise.all([
      always(async (server) => {
        if (nodeEpoch === 0n) ({ nodeEpoch } = await server.registerNode(registration, CALL))
        await server.renewNode({ nodeId, nodeEpoch, appliedRevision, ranges: [] }, CALL)
      }),
      always(async (server) => {
        for await (const told of server.watchAssignments({ nodeId, digest: 0n }, { signal })) {
          if (told.complete) this.shards.clear()
          for (const id of told.removed) this.shards.delete(id)
          for (const shard of told.shards) this.shards.set(shard.shardId, shard)
          appliedRevision = told.revision
        }
      }),
    ])
  }

  #service() {
    const asked = (ids: readonly string[]): ShardRecord[] =>
      [...this.shards.values()].filter(({ shardId }) => ids.length === 0 || ids.includes(shardId))
    const positionOf = (shard: ShardRecord): ShardPosition => ({
      ...ShardPosition.decode(Buffer.of()),
      shardId: shard.shardId,
      promised: shard.token,
      lastToken: shard.ownerToken ?? shard.token,
      quarantinedEntries: BigInt(this.quarantine.length),
      losses: { keyspace: shard.keyspace, start: shard.start, end: shard.end, compared: true, unchecked: false },
      ...(shard.role === 'owner'
        ? { role: 'serving', lastIndex: LEADER_INDEX, commitIndex: LEADER_INDEX }
        : { role: 'follower', ...this.asStandby(shard) }),
    })
    return implement(ShardServiceDefinition, {
      getPositions: ({ shardIds }) => Promise.resolve({ positions: asked(shardIds).map(positionOf), withheld: [] }),
      getBarriers: ({ operation, shardIds }) => {
        const frozen = asked(shardIds).filter(({ freezeOperation }) => freezeOperation === operation)
        return Promise.resolve({
          barriers: frozen.map(({ shardId, token }) => ({ shardId, token, index: LEADER_INDEX })),
        })
      },
      listQuarantine: () => Promise.resolve({ entries: [...this.quarantine], more: false }),
      dropQuarantine: () => Promise.resolve({ entries: 0n }),
      getLoad: () => Promise.reject(new Error('it declares no ability load')),
    })
  }
}
