import type { RenewNodeRequest } from '@meridian/protocol'
import { keyspaceName, MeridianError, schemasComplaint } from '@meridian/topology'
import type { KeyspaceSchema, NodeRecord } from '@meridian/topology'

/** In the order of their keyspaces. Undefined: the node holds none. @throws MeridianError INVALID_ARGUMENT */
export function fromWireSchemas(wire: RenewNodeRequest['schemas']): NodeRecord['schemas'] {
  if (wire === undefined || wire.items.length === 0) return undefined
  const schemas = wire.items.map(({ keyspace, version, digest }) => ({
    keyspace: keyspaceName(keyspace),
    version,
    digest,
  }))
  const complaint = schemasComplaint(schemas)
  if (complaint !== undefined) throw new MeridianError('INVALID_ARGUMENT', `schemas: ${complaint}`)
  return schemas.toSorted((a, b) => (a.keyspace < b.keyspace ? -1 : 1))
}

export const sameSchemas = (a: readonly KeyspaceSchema[] = [], b: readonly KeyspaceSchema[] = []): boolean =>
  a.length === b.length &&
  a.every(({ keyspace, version, digest }, at) => {
    const other = b[at]
    return other?.keyspace === keyspace && other.version === version && other.digest === digest
  })
