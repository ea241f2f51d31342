import type { ShardId } from '@meridian/topology'
import { covers, overlapping } from '../db/key-sets.ts'
import type { FenceRow } from '../stored/fence/fence.ts'
import { assignmentsByShard } from './assignments.ts'
import type { Assignment } from './plan/step.ts'

const fits = (assignment: Assignment | null | undefined, row: FenceRow): assignment is Assignment =>
  assignment?.role === 'leader' && row.token.startsWith(`g${assignment.generation}.`) && covers(assignment, row)

/**
 * Knows for each fence row the assignment whose lease it gets. A row keeps its last assignment while its shard is cut or
 * merged, and until the region has told a new life its assignments.
 */
export class FenceAssignments {
  #last = new Map<ShardId, Assignment | null>()
  /** Until their fence rows are seen. The next cut may come before that. */
  readonly #opening = new Map<ShardId, Assignment>()

  opens(assignment: Assignment): void {
    this.#opening.set(assignment.shard, assignment)
  }

  /** Null: the fence row gets no lease. */
  of(
    rows: readonly FenceRow[],
    assignments: readonly Assignment[] | undefined,
  ): ReadonlyMap<ShardId, Assignment | null> {
    const assignmentOf = (row: FenceRow): Assignment | null => {
      const [present, opening] = [
        assignments && assignmentsByShard(assignments).get(row.shard),
        this.#opening.get(row.shard),
      ]
      if (fits(opening, row)) this.#opening.delete(row.shard)
      if (fits(present, row)) return present
      const isLed = assignments === undefined || overlapping(assignments, row).some(({ role }) => role === 'leader')
      return (isLed && [opening, this.#last.get(row.shard)].find((assignment) => fits(assignment, row))) || null
    }
    return (this.#last = new Map(rows.map((row) => [row.shard, assignmentOf(row)])))
  }
}
