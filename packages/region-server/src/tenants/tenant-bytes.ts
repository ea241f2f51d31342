import { isMeridianError } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { askOwners } from './ask-owners.ts'
import type { Goal } from './goals.ts'
import { tenantKeyspace } from './keyspace.ts'

/** The size of each group of tenants. Even a move to a standby reads all their rows, to compare them. Undefined: not known. */
export async function tenantBytes(
  server: ServerParts,
  keyspace: KeyspaceName,
  groups: readonly (readonly Goal[])[],
  signal: AbortSignal,
): Promise<number[] | undefined> {
  try {
    const spans = groups
      .flat()
      .map(({ key, start, end }) => ({ ...server.ownership.lookupLocal(keyspace, key), start, end }))
    const { found, unasked } = await askOwners(
      server,
      tenantKeyspace(server, keyspace),
      spans,
      { limit: spans.length },
      signal,
    )
    if (unasked.length > 0) return undefined
    const bytes = new Map(found.map(({ key, size }) => [key, Number(size?.bytes ?? 0)]))
    return groups.map((goals) => goals.reduce((sum, { key }) => sum + (bytes.get(key) ?? 0), 0))
  } catch (error) {
    if (isMeridianError(error)) return undefined
    throw error
  }
}
