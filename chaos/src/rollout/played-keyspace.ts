import { ShardsFailed } from '@meridian/agent'
import type { SubjectHandler } from '@meridian/agent'
import { untilView } from '@meridian/global'
import type { RolloutPolicy, StartRolloutRequest } from '@meridian/protocol'
import { TXN_OPERATIONS_MAX } from '@meridian/store'
import {
  EMPTY_KEY,
  encodePage,
  encodeRange,
  epoch,
  generation,
  keyOfText,
  keyspaceName,
  makeVersion,
  NO_VERSION,
  nodeEpoch,
  nodeId,
  operationId,
  PackedPage,
  pageOfPacked,
  rangeId,
  rangeKey,
  schemaSubject,
  shardId,
  subjectParts,
  zoneId,
} from '@meridian/topology'
import type { NodeId, NodeRecord, RangeDescriptor, RegionId, Shard, SubjectRecord, Version } from '@meridian/topology'
import type { RolloutWorld } from './rollout-world.ts'

const keyspace = keyspaceName('shop')
export const SUBJECT = schemaSubject(keyspace)
export const NAMED = subjectParts(SUBJECT)

/** A node whose shards have nothing but a schema version. */
export interface PlayedNode {
  readonly id: NodeId
  readonly region: RegionId
  readonly shards: string[]
  /** By shard. Absent: no version. */
  readonly applied: Map<string, Version>
  /** Each order that it has carried out, as `STAGE NUMBER`. */
  readonly orders: string[]
  /** Ends its target, and sets it down. */
  stop(): void
  start(): void
}

export interface KeyspaceSize {
  readonly nodesPerRegion: number
  readonly rangesPerRegion: number
  readonly shardsPerRange: number
}

/** Opens a keyspace in which each shard has one replica, and makes its nodes targets. */
export async function playKeyspace(world: RolloutWorld, size: KeyspaceSize) {
  const regions = [...world.servers.keys()]
  /** Shards that fail to expand, with the cause. They keep what they applied before they failed. */
  const broken = new Map<string, string>()
  /** Shards that a node has tried to expand. */
  const touched = new Set<string>()
  const nodes = regions.flatMap((region) =>
    Array.from({ length: size.nodesPerRegion }, (_, at) =>
      playNode(world, region, nodeId(`${region}-n${at + 1}`), broken, touched),
    ),
  )
  const count = regions.length * size.rangesPerRegion
  const keyAt = (shard: number) =>
    shard % (count * size.shardsPerRange) === 0 ? EMPTY_KEY : keyOfText(String(shard).padStart(9, '0'))
  const ranges = regions.flatMap((owner, regionAt) =>
    Array.from({ length: size.rangesPerRegion }, (_, at): RangeDescriptor => {
      const id = rangeId(regionAt * size.rangesPerRegion + at + 1)
      const first = (id - 1) * size.shardsPerRange
      const common = {
        rangeId: id,
        keyspace,
        start: keyAt(first),
        end: keyAt(first + size.shardsPerRange),
        generation: generation(1),
      }
      const shards = Array.from({ length: size.shardsPerRange }, (__, index): Shard => {
        const node = nodes[regionAt * size.nodesPerRegion + ((at * size.shardsPerRange + index) % size.nodesPerRegion)]
        if (node === undefined) throw new Error('a region needs a node')
        const shard = shardId(id, index)
        node.shards.push(shard)
        const led = { status: 'assigned', leader: node.id, leaderNodeEpoch: nodeEpoch(1) } as const
        return { ...led, shardId: shard, start: keyAt(first + index), epoch: epoch(1), replicas: [node.id] }
      })
      const page = encodePage({ ...common, role: 'owner', freeze: undefined, nextOrdinal: shards.length, shards })
      world.regionOf(owner).setPage(pageOfPacked(new PackedPage(page)))
      const stamp = { wallMs: 1, counter: 0, origin: owner }
      return {
        ...common,
        owner,
        standbys: [],
        status: 'active',
        failover: 'auto',
        budgetMs: 0,
        operation: operationId('opened'),
        stamp,
      }
    }),
  )
  for (let at = 0; at < ranges.length; at += TXN_OPERATIONS_MAX) {
    const operations = ranges
      .slice(at, at + TXN_OPERATIONS_MAX)
      .map((range) => ({ kind: 'put', key: rangeKey(keyspace, range.start), value: encodeRange(range) }) as const)
    await world.store.txn({ guards: [], operations }, world.signal)
  }
  await world.catchUp()
  for (const node of nodes) node.start()
  return { nodes, broken, touched }
}

function playNode(
  world: RolloutWorld,
  region: RegionId,
  id: NodeId,
  broken: ReadonlyMap<string, string>,
  touched: Set<string>,
): PlayedNode {
  const played = world.regionOf(region)
  const [shards, applied, orders]: [string[], Map<string, Version>, string[]] = [[], new Map(), []]
  const halfway = new Set<string>()
  let [has, end] = [NO_VERSION, (): void => {}]
  const register = (status: NodeRecord['status']): void =>
    played.setNode({
      nodeId: id,
      region,
      zone: zoneId('a'),
      address: `${id}:1`,
      capacity: 100,
      nodeEpoch: nodeEpoch(1),
      status,
      duty: 'serving',
      ...(has.number > 0 && { schemas: [{ keyspace, version: has.number, digest: has.digest }] }),
    })
  const handler: SubjectHandler = {
    check: ({ version }) => Promise.resolve(void orders.push(`check ${version.number}`)),
    observe: () => Promise.resolve({ has }),
    reach: ({ stage, version }) =>
      Promise.try(() => {
        orders.push(`${stage} ${version.number}`)
        const causes = new Map<string, string>()
        for (const shard of shards) {
          if ((applied.get(shard) ?? NO_VERSION).digest === version.digest && !halfway.delete(shard)) continue
          if (version.number === 0) applied.delete(shard)
          else applied.set(shard, version)
          halfway.delete(shard)
          if (stage !== 'expand') continue
          touched.add(shard)
          const cause = broken.get(shard)
          if (cause === undefined) continue
          halfway.add(shard)
          causes.set(shard, cause)
        }
        if (causes.size > 0) throw new ShardsFailed(causes)
        if (has.digest === version.digest) return
        has = version
        register('up')
      }),
  }
  return {
    id,
    region,
    shards,
    applied,
    orders,
    start: () => {
      register('up')
      end = world.follow(region, { nodeId: id }, { schema: handler })
    },
    stop: () => {
      end()
      register('down')
    },
  }
}

/** Stores a version in the first region. */
export async function storeVersion(
  world: RolloutWorld,
  parent: Version,
  change: Partial<Parameters<typeof makeVersion>[0]> = {},
): Promise<Version> {
  const label = String(parent.number + 1)
  const { version, texts } = makeVersion({ subject: SUBJECT, parent, label, texts: { up: `step ${label}` }, ...change })
  await world.api.putTexts({ texts: [...texts], validateOnly: false }, world.call)
  return version
}

export function startRollout(
  world: RolloutWorld,
  { digest }: Version,
  policy: Partial<RolloutPolicy> = {},
  change: Partial<StartRolloutRequest> = {},
) {
  const request = {
    ...NAMED,
    digest,
    operation: `rollout-${world.view.jobs.size + 1}`,
    hints: {},
    reason: '',
    requester: '',
  }
  const rules = { soak: '0s', patience: '10m', maxFailurePercent: 0, autoRollback: false, regions: [], ...policy }
  return world.api.startRollout(
    { ...request, policy: rules, oneStep: false, checkOnly: false, validateOnly: false, ...change },
    world.call,
  )
}

export const STEERING = { ...NAMED, rollout: '', validateOnly: false, reason: '' }

/** Resolves when the rollout is no longer running. */
export async function untilStill({ view, signal }: RolloutWorld, subject = SUBJECT): Promise<SubjectRecord> {
  await untilView(view, () => view.subjects.get(subject)?.state !== 'running', signal)
  const record = view.subjects.get(subject)
  if (record === undefined) throw new Error(`${subject} has no record`)
  return record
}
