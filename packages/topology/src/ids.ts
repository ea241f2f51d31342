import { MeridianError } from './errors.ts'
import { quoted } from './text/text.ts'

/**
 * Names and ids: branded strings and numbers. Each has one constructor, which checks it. Input from the network or from a person
 * goes through the constructor once; other code does not check again.
 */
export type KeyspaceName = string & { readonly __brand: 'KeyspaceName' }
export type RegionId = string & { readonly __brand: 'RegionId' }
export type ZoneId = string & { readonly __brand: 'ZoneId' }
export type NodeId = string & { readonly __brand: 'NodeId' }
export type PoolName = string & { readonly __brand: 'PoolName' }
/** Chosen by the caller of a mutation. If a call is sent again with the same id, it has no second effect. */
export type OperationId = string & { readonly __brand: 'OperationId' }
/** Unique over all keyspaces and never reused. */
export type RangeId = number & { readonly __brand: 'RangeId' }
/** `<id of the first range>.<ordinal>`: unique over all ranges, never reused, and kept through splits and merges. */
export type ShardId = string & { readonly __brand: 'ShardId' }

const NAME = /^[a-z][a-z0-9-]{0,31}$/

function name(kind: string, text: string): string {
  if (!NAME.test(text)) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${quoted(text)} is no ${kind}: lower-case letters, digits and "-", a letter first, at most 32 characters`,
    )
  }
  return text
}

export const keyspaceName = (text: string): KeyspaceName => name('keyspace name', text) as KeyspaceName
export const regionId = (text: string): RegionId => name('region id', text) as RegionId
export const zoneId = (text: string): ZoneId => name('zone id', text) as ZoneId
export const nodeId = (text: string): NodeId => name('node id', text) as NodeId
export const poolName = (text: string): PoolName => name('pool name', text) as PoolName

/** It is a part of a URI, the name of a folder that is not hidden, and an X.509 common name. */
export const isClientName = (text: string): boolean => /^(?!\.)[\w.@+-]{1,64}$/.test(text)

/** The name in the certificate of a person or an application. */
export function clientName(text: string): string {
  if (isClientName(text)) return text
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${quoted(text)} cannot be the name of a client certificate: use at most 64 ASCII letters, digits and "_.@+-", and no "." first`,
  )
}

const OPERATION = /^[A-Za-z0-9._:-]{1,64}$/

export function operationId(text: string): OperationId {
  if (!OPERATION.test(text)) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${quoted(text)} is no operation id: 1 to 64 of letters, digits, ".", "_", ":", "-"`,
    )
  }
  return text as OperationId
}

export const RANGE_ID_MAX = 2 ** 32 - 1

export function rangeId(value: number): RangeId {
  if (!Number.isInteger(value) || value < 1 || value > RANGE_ID_MAX) {
    throw new MeridianError('INVALID_ARGUMENT', `${value} is no range id: an integer from 1 to ${RANGE_ID_MAX}`)
  }
  return value as RangeId
}

export const SHARD_ORDINAL_MAX = 2 ** 16 - 1

export function shardId(range: RangeId, ordinal: number): ShardId {
  if (!Number.isInteger(ordinal) || ordinal < 0 || ordinal > SHARD_ORDINAL_MAX) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${ordinal} is no shard ordinal: an integer from 0 to ${SHARD_ORDINAL_MAX}`,
    )
  }
  return `${range}.${ordinal}` as ShardId
}

/** The two parts of a shard id: the range in which the shard was created, and its ordinal there. */
export function shardIdParts(id: ShardId): { range: RangeId; ordinal: number } {
  const dot = id.indexOf('.')
  return { range: Number(id.slice(0, dot)) as RangeId, ordinal: Number(id.slice(dot + 1)) }
}

export function parseShardId(text: string): ShardId {
  const match = /^([1-9][0-9]{0,9})\.(0|[1-9][0-9]{0,4})$/.exec(text)
  if (match === null) throw new MeridianError('INVALID_ARGUMENT', `${quoted(text)} is no shard id such as 12.0`)
  return shardId(rangeId(Number(match[1])), Number(match[2]))
}
