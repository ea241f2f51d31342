import type { DescMessage } from '@bufbuild/protobuf'
import {
  isMeridianError,
  keyspaceName,
  MeridianError,
  messageOf,
  nodeId,
  operationId,
  parseShardId,
  poolName,
  regionId,
  zoneId,
} from '@meridian/topology'
import type { Fields } from './json.ts'

type Check = (text: string) => unknown

/** What a field of this name may be checked as. Which check applies, and whether it may be empty, is up to its handler. */
const CHECKS: Partial<Record<string, readonly Check[]>> = {
  keyspace: [keyspaceName],
  region: [regionId],
  regions: [regionId],
  owner: [regionId],
  standbys: [regionId],
  evacuate: [regionId],
  return_to: [regionId],
  target: [regionId, nodeId],
  node_id: [nodeId],
  from: [nodeId],
  to: [nodeId],
  shard_id: [parseShardId],
  shard_ids: [parseShardId],
  operation: [operationId],
  pool: [poolName],
  zones: [zoneId],
}

/**
 * Adds the field to a handler's refusal of a name or id. The checks know only the text, so the field is the first one that a check
 * refuses in the same way. A field that the handler names as the proto does gets its name in JSON.
 */
export function withField(error: unknown, desc: DescMessage, request: Fields): unknown {
  if (!isMeridianError(error, 'INVALID_ARGUMENT')) return error
  const { code, message, details } = error
  if (details['field'] !== undefined) {
    const field = desc.fields.find(({ name }) => name === details['field'])?.jsonName
    return field === undefined ? error : new MeridianError(code, message, { details: { ...details, field } })
  }
  const wrong = textsOf(desc, request, '').find(({ name, text }) =>
    CHECKS[name]?.some((check) => refusalOf(check, text) === message),
  )
  if (wrong === undefined) return error
  return new MeridianError(code, `${wrong.path}: ${message}`, { details: { ...details, field: wrong.path } })
}

function textsOf(desc: DescMessage, message: Fields, prefix: string): Record<'name' | 'path' | 'text', string>[] {
  return desc.fields.flatMap((field) => {
    const value = message[field.localName]
    if (value === undefined || field.fieldKind === 'map') return []
    const isList = Array.isArray(value)
    return (isList ? value : [value]).flatMap((item: unknown, at) => {
      const path = `${prefix}${field.jsonName}${isList ? `[${at}]` : ''}`
      if (field.message !== undefined) return textsOf(field.message, item as Fields, `${path}.`)
      return typeof item === 'string' ? [{ name: field.name, path, text: item }] : []
    })
  })
}

function refusalOf(check: Check, text: string): string | undefined {
  try {
    check(text)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}
