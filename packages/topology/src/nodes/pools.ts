import { MeridianError } from '../errors.ts'
import { getOrInsert } from '../get-or-insert.ts'
import type { NodeId, PoolName } from '../ids.ts'
import type { KeyType } from '../keys/tenant-key.ts'
import type { NodeRecord } from './node-record.ts'

/**
 * What a node can do besides the calls that every node answers.
 *
 * - `replicas`: a shard has several replicas in a region, and they move between nodes.
 * - `split`: a shard is cut in two.
 * - `merge`: two shards become one.
 * - `backup`: `meridian backup` reads and restores the data.
 * - `load`: the node answers `GetLoad`.
 * - `lag`: the position of a standby has `behind_ms`.
 * - `integer-keys`: its keys are integers, as 19 digits with leading zeros.
 * - `uuid-keys`: its keys are UUIDs, in lower case.
 * - `relabel`: it keeps its data by key, whatever shards it is assigned. So a cut or a merge needs no step of the node.
 */
export const ABILITIES = [
  'replicas',
  'split',
  'merge',
  'backup',
  'load',
  'lag',
  'integer-keys',
  'uuid-keys',
  'relabel',
] as const
export type Ability = (typeof ABILITIES)[number]

/** A range or a node. A range is placed only on nodes of its pool. */
export interface InPool {
  /** Absent: the default pool, that of the reference node. */
  readonly pool?: PoolName
}

/** What a node of a named pool declares when it registers. */
export interface PoolMember {
  readonly pool: PoolName
  readonly abilities: readonly Ability[]
  /** See `NodeRecord.peers`. */
  readonly peers?: readonly NodeId[]
}

/** For a sentence: "pool shop" or "the default pool". */
export const poolText = ({ pool }: InPool): string => (pool === undefined ? 'the default pool' : `pool ${pool}`)

/** A list is never changed, and plans ask about the same one for each range. */
const grouped = new WeakMap<Iterable<NodeRecord>, ReadonlyMap<PoolName | undefined, readonly NodeRecord[]>>()
const NOBODY: readonly NodeRecord[] = []

/** The nodes of each pool that has any. The same list gives the same lists. */
export function nodesByPool(nodes: Iterable<NodeRecord>): ReadonlyMap<PoolName | undefined, readonly NodeRecord[]> {
  return getOrInsert(grouped, nodes, () => Map.groupBy(nodes, ({ pool }) => pool))
}

/** The nodes that a range may use, or that are in one pool with a node. */
export function nodesIn(nodes: Iterable<NodeRecord>, { pool }: InPool = {}): readonly NodeRecord[] {
  return nodesByPool(nodes).get(pool) ?? NOBODY
}

const isInUse = ({ duty }: NodeRecord): boolean => duty !== 'decommissioned'

/** The pool of a new keyspace that names none. Undefined: the default pool. */
export const poolNamedLike = (keyspace: string, nodes: Iterable<NodeRecord>): PoolName | undefined =>
  [...nodes].find((node) => node.pool === keyspace && isInUse(node))?.pool

/**
 * Why a region with these nodes can neither own nor follow the range, such as "has no node of pool shop". Undefined if it can. A
 * region whose nodes have not started yet is expected to get those of the default pool.
 */
export function poolObjection(nodes: Iterable<NodeRecord> | undefined, range: InPool): string | undefined {
  if (nodes === undefined && range.pool !== undefined) return 'has not reported which nodes it has'
  const pools = nodesByPool(nodes ?? NOBODY)
  if (range.pool === undefined && pools.keys().every((pool) => pool === undefined)) return undefined
  return pools.get(range.pool)?.some(isInUse) === true ? undefined : `has no node of ${poolText(range)}`
}

/** Nodes of the default pool declare nothing. They do not tell their lag in time, and their keys are any bytes. */
export function nodeCan({ pool, abilities = [] }: Pick<NodeRecord, 'pool' | 'abilities'>, ability: Ability): boolean {
  return pool === undefined
    ? !['lag', 'integer-keys', 'uuid-keys', 'relabel'].includes(ability)
    : abilities.includes(ability)
}

/** Whether every node of the pool has the ability. A named pool without nodes has none. */
export function poolCan(nodes: Iterable<NodeRecord>, of: InPool, ability: Ability): boolean {
  if (of.pool === undefined) return nodeCan({}, ability)
  const own = nodesIn(nodes, of).filter(isInUse)
  return own.length > 0 && own.every((node) => nodeCan(node, ability))
}

/** How the tenants of a pool become keys. Undefined: its nodes cannot place single tenants. */
export function tenantTypeOf(nodes: Iterable<NodeRecord>, of: InPool): KeyType | undefined {
  if (!poolCan(nodes, of, 'relabel')) return undefined
  if (poolCan(nodes, of, 'integer-keys')) return 'bigint'
  return poolCan(nodes, of, 'uuid-keys') ? 'uuid' : 'text'
}

/** What the nodes cannot do, and what a person does instead. */
const LACKS = {
  replicas:
    'keep one replica of each shard in a region, and it does not move between nodes. ' +
    'Replicate inside a region with the tools of the database, or move the range: meridian range transfer',
  split: 'cannot cut a shard in two. Open a range with the shards that it needs',
  merge: 'cannot merge shards. Ranges with the same owner can be merged and keep their shards: meridian range merge',
  lag: 'do not tell how far a standby is behind in time. To decide each takeover yourself: meridian range policy --failover manual',
  relabel: 'cannot place single tenants. Agents of PostgreSQL can; otherwise: meridian shard split',
} satisfies Partial<Record<Ability, string>>

/** The refusal of a command that needs an ability. */
export function inability(of: InPool, ability: keyof typeof LACKS, field?: string): MeridianError {
  return new MeridianError('INVALID_ARGUMENT', `The nodes of ${poolText(of)} ${LACKS[ability]}`, {
    details: { pool: of.pool ?? '', ability, ...(field && { field }) },
  })
}
