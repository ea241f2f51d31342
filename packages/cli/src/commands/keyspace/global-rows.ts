import type { CallOptions, MeridianClient } from '@meridian/client'
import { TenantServiceDefinition } from '@meridian/protocol'
import { isMeridianError } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { printable } from '../../print/printable.ts'

const NAMED_MAX = 5

/**
 * A sentence on where the global rows of a keyspace are. Undefined: it has none, or that is not known.
 *
 * @param range any of the keyspace
 */
export async function globalRowsNote(
  { calls }: Pick<MeridianClient, 'calls'>,
  { keyspace, pool }: RangeDescriptor,
  call: CallOptions,
): Promise<string | undefined> {
  if (pool === undefined) return undefined
  try {
    const { owner, standbys, tables } = await calls.of(TenantServiceDefinition, call).getHome({ keyspace })
    const names = [...(tables?.global ?? []), ...(tables?.nullable ?? [])]
    if (names.length === 0) return undefined
    const named = `${names.slice(0, NAMED_MAX).join(', ')}${names.length > NAMED_MAX ? ', ...' : ''}`
    const regions = [owner, ...standbys.map(({ region }) => region)].join(', ')
    return printable(
      `the global rows of ${keyspace} (${named}) are in every region that has its tenants: ${regions}. Only the rule of the whole keyspace restricts them`,
    )
  } catch (error) {
    // Another data plane.
    if (isMeridianError(error)) return undefined
    throw error
  }
}
