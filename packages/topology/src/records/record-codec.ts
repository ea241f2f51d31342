import { formatTimestamp, parseTimestamp } from '@meridian/hlc'
import type { Timestamp } from '@meridian/hlc'
import { keyspaceName, nodeId, operationId, parseShardId, poolName, rangeId, regionId, zoneId } from '../ids.ts'
import { counter, flag, integer, list, object, oneOf, optional, RecordCodec, text, textsByName } from './json-record.ts'
import type { Field } from './json-record.ts'
import { keyBytes, keyOfHex } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { NODE_DUTIES, NODE_STATUSES, nodeComplaint, regionComplaint } from '../nodes/node-record.ts'
import type { NodeRecord, RegionRecord, ServerRelease } from '../nodes/node-record.ts'
import { FAILOVER_POLICIES, RANGE_STATUSES, rangeComplaint } from '../ranges/range-descriptor.ts'
import type { MergedShards, NamedShard, RangeDescriptor, ShardBirth } from '../ranges/range-descriptor.ts'
import type { KeyspaceSchema } from '../ranges/min-schema.ts'
import type { FormerRegion } from '../ranges/residency.ts'
import { generation, nodeEpoch } from '../token.ts'

/** A key, stored in lower-case hex. */
export const keyField: Field<Key> = {
  write: (key) => Buffer.from(keyBytes(key)).toString('hex'),
  read: (value) => {
    if (typeof value !== 'string' || !/^(?:[0-9a-f]{2})*$/.test(value)) throw new Error('is no key in hex')
    return keyOfHex(value)
  },
}

const shardField: Field<NamedShard> = {
  ...object<NamedShard>({ shardId: text(parseShardId), start: keyField }),
  write: (shard) => ({ ...shard, start: keyField.write(shard.start) }),
}

/** A stamp, stored as its sortable text. */
export const stampField: Field<Timestamp> = {
  write: formatTimestamp,
  read: (value) => parseTimestamp(String(value)),
}

/**
 * Example, the range [de/, ∞) of keyspace `cities`:
 *
 *     {"rangeId":7,"keyspace":"cities","start":"64652f","end":"","owner":"eu-west","standbys":["us-east"],
 *      "generation":"3","status":"active","failover":"auto","budgetMs":0,"operation":"import-7",
 *      "stamp":"<formatTimestamp>"}
 */
const ranges = new RecordCodec<Omit<RangeDescriptor, 'minSchema'>>(
  'range',
  {
    rangeId: integer(rangeId),
    keyspace: text(keyspaceName),
    start: keyField,
    end: keyField,
    owner: text(regionId),
    standbys: list(text(regionId)),
    generation: counter(generation),
    status: oneOf(RANGE_STATUSES),
    failover: oneOf(FAILOVER_POLICIES),
    budgetMs: integer(),
    maxLagMs: optional(integer()),
    anyLag: optional(flag),
    integerKeys: optional(flag),
    pool: optional(text(poolName)),
    replicas: optional(integer()),
    spread: optional(list(text())),
    leaderZones: optional(list(text(zoneId))),
    spares: optional(list(text(regionId))),
    splitBytes: optional(integer()),
    splitRequests: optional(integer()),
    mergeBytes: optional(integer()),
    demandRegions: optional(list(text(regionId))),
    operation: text(operationId),
    returnTo: optional(text(regionId)),
    freezeId: optional(text(operationId)),
    merging: optional(text(operationId)),
    merged: optional(
      object<MergedShards>({
        shard: text(parseShardId),
        origin: text(parseShardId),
        ended: text(parseShardId),
        nodes: list(text(nodeId)),
      }),
    ),
    shards: optional(list(shardField)),
    births: optional(list(object<ShardBirth>({ rangeId: integer(rangeId), wallMs: integer() }))),
    cutFor: optional(list(text(operationId))),
    losslessFrom: optional(counter(generation)),
    losslessTo: optional(counter(generation)),
    residency: optional(list(text(regionId))),
    keyspaceResidency: optional(list(text(regionId))),
    formerRegions: optional(list(object<FormerRegion>({ region: text(regionId), untilMs: integer() }))),
    stamp: stampField,
  },
  rangeComplaint,
)

const nodes = new RecordCodec<NodeRecord>(
  'node',
  {
    nodeId: text(nodeId),
    region: text(regionId),
    zone: text(zoneId),
    labels: optional(textsByName),
    address: text(),
    clientAddress: optional(text()),
    pool: optional(text(poolName)),
    abilities: optional(list(text())),
    peers: optional(list(text(nodeId))),
    capacity: integer(),
    nodeEpoch: counter(nodeEpoch),
    status: oneOf(NODE_STATUSES),
    duty: oneOf(NODE_DUTIES),
    diskLost: optional(flag),
    downSinceMs: optional(integer()),
    refused: optional(text()),
    version: optional(text()),
    format: optional(integer()),
    shortenedTo: optional(counter()),
    schemas: optional(
      list(object<KeyspaceSchema>({ keyspace: text(keyspaceName), version: integer(), digest: text() })),
    ),
  },
  nodeComplaint,
)

const serverRelease = object<ServerRelease>({ server: text(), version: text(), format: integer() })

function checkedDegrees(value: unknown): number {
  if (typeof value !== 'number' || !(Math.abs(value) <= 180)) throw new Error('is no number from -180 to 180')
  return value
}
const degrees: Field<number> = { write: checkedDegrees, read: checkedDegrees }

const regions = new RecordCodec<RegionRecord>(
  'region',
  {
    region: text(regionId),
    displayName: text(),
    servers: list(text()),
    releases: optional(list(serverRelease)),
    latitude: optional(degrees),
    longitude: optional(degrees),
    site: optional(text()),
  },
  regionComplaint,
)

/** The value of `STAMP_KEY`: only the text of the stamp, so that values sort like stamps. */
export const encodeStamp = (stamp: Timestamp): Uint8Array => Buffer.from(formatTimestamp(stamp))
export const decodeStamp = (bytes: Uint8Array): Timestamp => parseTimestamp(Buffer.from(bytes).toString())

export const encodeRange = (range: RangeDescriptor): Uint8Array => ranges.encode(range)
export const decodeRange = (bytes: Uint8Array): RangeDescriptor => ranges.decode(bytes)
export const encodeNode = (node: NodeRecord): Uint8Array => nodes.encode(node)
export const decodeNode = (bytes: Uint8Array): NodeRecord => nodes.decode(bytes)
export const encodeRegion = (region: RegionRecord): Uint8Array => regions.encode(region)
export const decodeRegion = (bytes: Uint8Array): RegionRecord => regions.decode(bytes)
