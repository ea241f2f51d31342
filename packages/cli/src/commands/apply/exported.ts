import { isDeepStrictEqual } from 'node:util'
import { formatBound, formatKey, replicasOf, soleTenantOf, tenantTypeOf } from '@meridian/topology'
import type { KeyType, NodeRecord, RangeDescriptor } from '@meridian/topology'
import { policyFields, REPLICATION } from './plan.ts'
import type { TenantEntry } from './tenant-plan.ts'

/** JSON has all 19 digits of an integer bound. */
type Form = 'json' | 'yaml'

const placementOf = ({ owner, standbys, residency }: RangeDescriptor) => ({
  owner,
  standbys,
  ...(residency && { residency }),
})

const policyOf = (range: RangeDescriptor) => ({
  open: range.status !== 'vacant',
  ...Object.fromEntries(REPLICATION.flatMap((field) => (range[field] === undefined ? [] : [[field, range[field]]]))),
  replicas: replicasOf(range),
  ...policyFields(range),
})

/** The content of a file for which the plan is empty. @param nodes they tell which keyspaces have tenants */
export const exported = (
  ranges: readonly RangeDescriptor[],
  nodes: readonly NodeRecord[] = [],
  form: Form = 'json',
) => ({
  keyspaces: [...Map.groupBy(ranges, ({ keyspace }) => keyspace)].map(([name, own]) => ({
    name,
    ...(own[0]?.pool && { pool: own[0].pool }),
    ...(own[0]?.keyspaceResidency && { residency: own[0].keyspaceResidency }),
    ...entriesOf(own, tenantTypeOf(nodes, own[0] ?? {}), form),
  })),
})

/** A range that a job has made needs no entry if it continues the one before, or is a single tenant. */
function entriesOf(all: readonly RangeDescriptor[], type: KeyType | undefined, form: Form) {
  const entries: RangeDescriptor[] = []
  const tenants: TenantEntry[] = []
  for (const range of all) {
    const last = entries.at(-1)
    const isPart =
      last !== undefined && range.cutFor !== undefined && isDeepStrictEqual(policyOf(last), policyOf(range))
    if (isPart && isDeepStrictEqual(placementOf(last), placementOf(range))) continue
    const tenant = isPart ? type && soleTenantOf(type, range) : undefined
    if (tenant === undefined) entries.push(range)
    else tenants.push({ tenant, ...(last?.residency && { residency: 'none' }), ...placementOf(range) })
  }
  return {
    ranges: entries.map((range) => ({
      start: form === 'json' ? formatKey(range.start) : formatBound(range, range.start),
      ...placementOf(range),
      ...policyOf(range),
    })),
    ...(tenants.length > 0 && { tenants }),
  }
}
