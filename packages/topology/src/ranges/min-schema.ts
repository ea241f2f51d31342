import { MeridianError } from '../errors.ts'
import type { KeyspaceName, NodeId } from '../ids.ts'
import type { NodeRecord } from '../nodes/node-record.ts'
import { packedOf } from '../pages/page-codec.ts'
import { factsOf } from '../pages/page-facts.ts'
import type { Page, Shard } from '../pages/page.ts'

/** A version of a schema. The number of one that was rolled back is used again, so only the digest tells which it is. */
export interface SchemaVersion {
  readonly version: number
  readonly digest: string
}

export interface KeyspaceSchema extends SchemaVersion {
  readonly keyspace: KeyspaceName
}

/** What a range demands of the nodes that lead it. */
export interface SchemaDemand {
  readonly keyspace: KeyspaceName
  /**
   * The active version of the keyspace. Absent: it has none. No range stores it, because one commit raises it for all:
   * `GlobalMap` adds it from the record of the rollout.
   */
  readonly minSchema?: SchemaVersion | undefined
}

/** Keyspaces of which one node holds a schema. */
const NODE_SCHEMAS_MAX = 256

type Nodes = Pick<ReadonlyMap<NodeId, NodeRecord>, 'get'>

/** One version is rolled out at a time. So a higher one continues `min`, or a version that continues it. */
export const meetsSchema = (held: SchemaVersion | undefined, min: SchemaVersion | undefined): boolean =>
  min === undefined || (held !== undefined && (held.version > min.version || held.digest === min.digest))

export const schemaOf = (node: NodeRecord | undefined, keyspace: KeyspaceName): SchemaVersion | undefined =>
  node?.schemas?.find((each) => each.keyspace === keyspace)

/** Why a node may not lead the range; follows its name. Undefined: it may. */
export function nodeSchemaObjection(node: NodeRecord | undefined, demand: SchemaDemand): string | undefined {
  const { keyspace, minSchema } = demand
  const held = schemaOf(node, keyspace)
  if (meetsSchema(held, minSchema)) return undefined
  const has =
    held === undefined ? 'none' : held.version === minSchema?.version ? 'one that was rolled back' : held.version
  return `lacks schema version ${minSchema?.version} of ${keyspace} (it has ${has})`
}

/**
 * The replicas that may become the leader (T14). They have the active version. They also have a newer one, once a majority of
 * the replicas has it: its gate may be committed already, without this server knowing. Every write quorum has such a replica.
 */
export function fitToLead(replicas: readonly NodeId[], nodes: Nodes, demand: SchemaDemand): readonly NodeId[] {
  const { keyspace, minSchema } = demand
  if (minSchema === undefined && replicas.every((id) => nodes.get(id)?.schemas === undefined)) return replicas
  const held = replicas.map((id) => schemaOf(nodes.get(id), keyspace))
  const isCommon = (one: SchemaVersion): boolean =>
    2 * held.filter((each) => meetsSchema(each, one)).length > held.length
  let floor = minSchema
  for (const one of held) if (one !== undefined && one.version > (floor?.version ?? 0) && isCommon(one)) floor = one
  return replicas.filter((_, at) => meetsSchema(held[at], floor))
}

/** @throws MeridianError SCHEMA_BEHIND unless `fitToLead` has the node */
export function checkFitToLead(
  { shardId, replicas }: Pick<Shard, 'shardId' | 'replicas'>,
  id: NodeId,
  nodes: Nodes,
  demand: SchemaDemand,
): void {
  if (fitToLead(replicas, nodes, demand).includes(id)) return
  const why = nodeSchemaObjection(nodes.get(id), demand) ?? 'lacks a schema version that most other replicas have'
  throw new MeridianError(
    'SCHEMA_BEHIND',
    `Node ${id} cannot lead shard ${shardId}: it ${why}. See: meridian rollout status schema/${demand.keyspace}`,
  )
}

/** The number of shards of the page of which no majority of replicas has the version. */
export function shardsWithoutSchema(page: Page, nodes: Nodes, min: SchemaVersion): number {
  const has = (id: NodeId): boolean => meetsSchema(schemaOf(nodes.get(id), page.keyspace), min)
  if (factsOf(page).held.keys().every(has)) return 0
  const lacks = (replicas: readonly NodeId[]): boolean => 2 * replicas.filter(has).length <= replicas.length
  const packed = packedOf(page)
  let count = 0
  for (let index = 0; index < packed.count; index += 1) if (lacks(packed.placement(index).replicas)) count += 1
  return count
}

/**
 * Why a region may not become the owner of a range; follows its name. Undefined: it may.
 *
 * @param page its page of the range, if it has one
 * @param nodes its nodes in the pool of the range
 */
export function regionSchemaObjection(
  { keyspace, minSchema }: SchemaDemand,
  page: Page | undefined,
  nodes: ReadonlyMap<NodeId, NodeRecord>,
): string | undefined {
  if (minSchema === undefined) return undefined
  const isFit =
    page === undefined
      ? nodes.values().some((node) => meetsSchema(schemaOf(node, keyspace), minSchema))
      : shardsWithoutSchema(page, nodes, minSchema) === 0
  return isFit ? undefined : `lacks schema version ${minSchema.version} of ${keyspace}`
}

/** Says what is wrong with the schemas that a node tells; undefined if they are valid. */
export function schemasComplaint(schemas: readonly KeyspaceSchema[]): string | undefined {
  if (schemas.length > NODE_SCHEMAS_MAX) return `it holds ${schemas.length} schemas of at most ${NODE_SCHEMAS_MAX}`
  if (new Set(schemas.map(({ keyspace }) => keyspace)).size < schemas.length)
    return 'it holds two schemas of a keyspace'
  const bad = schemas.find(({ version, digest }) => version < 1 || !/^[0-9a-f]{64}$/.test(digest))
  return bad && `its schema of ${bad.keyspace} needs a version from 1 on, and a digest of 64 hex digits`
}
