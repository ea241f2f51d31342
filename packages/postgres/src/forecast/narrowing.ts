// Tells from a statement's conditions whether probes have a chance to find its tenants. Probes are queries with those conditions.
// `ProbePlan.selection` says when they are sure to find few tenants. This is the optimistic counterpart: for
// `projects.is_public or projects.id = 7`, only the rows can tell whether one database owns all that match.

import type { StatementAnalysis } from '../statements/analysis.ts'
import type { Filter, PlannedUse } from '../statements/probe-plan.ts'

const MATCHING: ReadonlySet<string> = new Set(['=', '~~', '~~*'])

/**
 * Whether probes can put some condition on each tenant table of the statement.
 *
 * @param extent `local` probes read only the tables that every database has in full. For them, a condition such as `status <> 9`
 *   does not count, because it would match rows of every region.
 */
export function mayProbesNarrow({ probePlan }: StatementAnalysis, extent: 'local' | 'remote'): boolean {
  if (probePlan === undefined) return false
  const narrowed = new Set<number>()
  const narrows = (filter: Filter, use: PlannedUse): boolean => {
    if ('parts' in filter) return filter.parts[filter.kind === 'and' ? 'some' : 'every']((part) => narrows(part, use))
    if (filter.kind === 'null-parameter') return true
    // If this database owns a row for each value of a unique column, no other has one.
    if (filter.kind === 'join' && filter.isKey === true) return narrowed.has(filter.source.use)
    if (extent === 'local' && use.tenant !== undefined && filter.column !== use.tenant.column) return false
    // Texts of a tenant's rows (`isContent`) are not sent to other regions.
    if (filter.kind === 'join') return narrowed.has(filter.source.use) && filter.isContent !== true
    return extent === 'remote' || (filter.kind === 'is' ? filter.value !== 'not null' : MATCHING.has(filter.operator))
  }
  for (let before = -1; before < narrowed.size;) {
    before = narrowed.size
    for (const [at, use] of probePlan.uses.entries())
      if (use.pins !== undefined || narrows(use.filter, use)) narrowed.add(at)
  }
  return probePlan.uses.every(({ tenant, isBranch }, at) => tenant === undefined || isBranch || narrowed.has(at))
}
