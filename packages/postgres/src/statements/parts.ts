import type { TableKind } from './catalog.ts'
import { reachOf } from './findings.ts'
import type { StatementAnalysis } from './analysis.ts'

// The proxy routes a statement by its analysis, which has `targetPins` if the statement may read any
// tenant, but its values name the tenants that it writes or locks.

const TENANT: ReadonlySet<TableKind> = new Set(['tenant'])

/**
 * Divides a statement into the parts that must all be allowed in its database. For example,
 * `update accounts set rank = (select count(*) from accounts) where tenant_id = 5` is a write of tenant 5, which chooses the
 * database, and a read of all tenants, which needs a complete copy there.
 */
export function partsOf(analysis: StatementAnalysis): StatementAnalysis[] {
  const { targetPins, writes, locks } = analysis
  if (targetPins === undefined) return [analysis]
  const reads = {
    writes: writes.difference(TENANT),
    locks: locks.difference(TENANT),
    needsLatest: writes.has('global'),
  }
  return [
    { ...analysis, reach: reachOf(targetPins), pins: targetPins, why: undefined },
    { ...analysis, ...reads, ownerOnly: undefined, unproven: undefined },
  ]
}
