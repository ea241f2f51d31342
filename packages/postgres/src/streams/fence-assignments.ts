import type { ShardId } from '@meridian/topology'
import { covers, overlapping } from '../db/key-sets.ts'
import type { FenceRow } from '../stored/fence/fence.ts'
import { assignmentsByShard, takesLease } from './assignments.ts'
import type { Assignment } from './plan/step.ts'

const fits = (assignment: Assignment | null | undefined, row: FenceRow): assignment is Assignment =>
  !!assignment &&
  takesLease(assignment) &&
  row.token.startsWith(`g${assignment.generation}.`) &&
  covers(assignment, row)

/**
 * Knows for each fence row the assignment whose lease it gets. A row keeps its last assignment while its shard is cut or
 * merged, and until the region has told a new life its assignments.
 */
export class FenceAssignments {
  #last = new Map<ShardId, Assignment | null | undefined>()
  /** Until their fence rows are seen. The next cut may come before that. */
  readonly #opening = new Map<ShardId, Assignment>()

  opens(assignment: Assignment): void {
    this.#opening.set(assignment.shard, assignment)
  }

  /** Null: the fence row gets no lease. Undefined: an earlier run has opened it, and its range is not known. */
  of(
    rows: readonly FenceRow[],
    assignments: readonly Assignment[] | undefined,
  ): ReadonlyMap<ShardId, Assignment | null | undefined> {
    const assignmentOf = (row: FenceRow): Assignment | null | undefined => {
      const [present, opening] = [
        assignments && assignmentsByShard(assignments).get(row.shard),
        this.#opening.get(row.shard),
      ]
      if (fits(opening, row)) this.#opening.delete(row.shard)
      if (fits(present, row)) return present
      if (assignments !== undefined && !overlapping(assignments, row).some(takesLease)) return null
      const last = this.#last.get(row.shard)
      return [opening, last].find((assignment) => fits(assignment, row)) ?? (last === undefined ? undefined : null)
    }
    return (this.#last = new Map(rows.map((row) => [row.shard, assignmentOf(row)])))
  }
}
