import { formatTimestamp, parseTimestamp } from '@meridian/hlc'
import {
  allowedRegions,
  FAILOVER_POLICIES,
  generation,
  incarnation,
  keyBytes,
  keyOfBytes,
  keyspaceName,
  MeridianError,
  operationId,
  poolName,
  RANGE_STATUSES,
  rangeId,
  regionId,
  revision,
  token,
  zoneId,
} from '@meridian/topology'
import type { KeyRange, Position, RangeDescriptor, Token } from '@meridian/topology'
import type { EndlessSpan } from './gen/meridian/region/v1/endless_lease.ts'
import type {
  Position as WirePosition,
  Range as WireRange,
  Record as WireRecord,
  Token as WireToken,
} from './gen/meridian/topology/v1/topology.ts'
import { fromWireLoadPolicy, toWireLoadPolicy } from './load-policy.ts'

/** A missing token becomes the zero token, which no shard ever has. */
export function fromWireToken(wire: WireToken | undefined): Token {
  return token(wire?.generation ?? 0n, wire?.epoch ?? 0n)
}

export function toWireToken(value: Token): WireToken {
  return { generation: value.generation, epoch: value.epoch }
}

export function fromWirePosition(wire: WirePosition | undefined): Position {
  return { incarnation: incarnation(wire?.incarnation ?? 0n), revision: revision(wire?.revision ?? 0n) }
}

export function toWirePosition(value: Position): WirePosition {
  return { incarnation: value.incarnation, revision: value.revision }
}

export function fromWireSpan({ start, end }: EndlessSpan): KeyRange {
  return { start: keyOfBytes(start), end: keyOfBytes(end) }
}

export function toWireSpan({ start, end }: KeyRange): EndlessSpan {
  return { start: Buffer.from(keyBytes(start)), end: Buffer.from(keyBytes(end)) }
}

export function toWireRecord(key: string, value: Uint8Array | undefined): WireRecord {
  return { key, value: value === undefined ? undefined : Buffer.from(value.buffer, value.byteOffset, value.byteLength) }
}

export function toWireRange(range: RangeDescriptor): WireRange {
  const allowed = allowedRegions(range)
  const { residency: ofRange = [], keyspaceResidency: ofKeyspace = [] } = range
  return {
    rangeId: range.rangeId,
    keyspace: range.keyspace,
    start: Buffer.from(keyBytes(range.start)),
    end: Buffer.from(keyBytes(range.end)),
    owner: range.owner,
    standbys: [...range.standbys],
    generation: range.generation,
    status: range.status,
    failover: range.failover,
    budgetMs: BigInt(range.budgetMs),
    replicas: range.replicas ?? 0,
    spread: [...(range.spread ?? [])],
    leaderZones: [...(range.leaderZones ?? [])],
    spares: [...(range.spares ?? [])],
    load: toWireLoadPolicy(range),
    ...(range.pool !== undefined && { pool: range.pool }),
    ...(range.maxLagMs !== undefined && { maxLagMs: range.maxLagMs }),
    ...(range.anyLag === true && { anyLag: true }),
    ...(range.integerKeys === true && { integerKeys: true }),
    ...(allowed && { residency: { allowed: [...allowed], ofRange: [...ofRange], ofKeyspace: [...ofKeyspace] } }),
    ...(range.minSchema && { minSchema: { keyspace: range.keyspace, ...range.minSchema } }),
    operation: range.operation,
    stamp: formatTimestamp(range.stamp),
  }
}

/** @throws MeridianError INVALID_ARGUMENT when a field is invalid */
export function fromWireRange(wire: WireRange): RangeDescriptor {
  const status = RANGE_STATUSES.find((known) => known === wire.status)
  if (status === undefined)
    throw new MeridianError('INVALID_ARGUMENT', `unknown range status ${JSON.stringify(wire.status)}`)
  const failover = FAILOVER_POLICIES.find((known) => known === wire.failover)
  if (failover === undefined)
    throw new MeridianError('INVALID_ARGUMENT', `unknown failover policy ${JSON.stringify(wire.failover)}`)
  const { ofRange = [], ofKeyspace = [] } = wire.residency ?? {}
  return {
    rangeId: rangeId(wire.rangeId),
    keyspace: keyspaceName(wire.keyspace),
    start: keyOfBytes(wire.start),
    end: keyOfBytes(wire.end),
    owner: regionId(wire.owner),
    standbys: wire.standbys.map(regionId),
    generation: generation(wire.generation),
    status,
    failover,
    budgetMs: Number(wire.budgetMs),
    ...(wire.replicas > 0 && { replicas: wire.replicas }),
    ...(wire.spread.length > 0 && { spread: wire.spread }),
    ...(wire.leaderZones.length > 0 && { leaderZones: wire.leaderZones.map(zoneId) }),
    ...(wire.spares.length > 0 && { spares: wire.spares.map(regionId) }),
    ...fromWireLoadPolicy(wire.load),
    ...(wire.pool !== undefined && { pool: poolName(wire.pool) }),
    ...(wire.maxLagMs !== undefined && { maxLagMs: wire.maxLagMs }),
    ...(wire.anyLag === true && { anyLag: true }),
    ...(wire.integerKeys === true && { integerKeys: true }),
    ...(ofRange.length > 0 && { residency: ofRange.map(regionId) }),
    ...(ofKeyspace.length > 0 && { keyspaceResidency: ofKeyspace.map(regionId) }),
    ...(wire.minSchema && { minSchema: { version: wire.minSchema.version, digest: wire.minSchema.digest } }),
    operation: operationId(wire.operation),
    stamp: parseTimestamp(wire.stamp),
  }
}
