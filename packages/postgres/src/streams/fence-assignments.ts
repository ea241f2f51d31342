import type { ShardId } from '@meridian/topology'
import { covers, overlapping } from '../db/key-sets.ts'
import type { FenceRow } from '../stored/fence/fence.ts'
import { assignmentsByShard } from './assignments.ts'
import type { Assignment } from './plan/step.ts'

const fits = (assignment: Assignment | null | undefined, fenceRow: FenceRow): assignment is Assignment =>
  assignment?.role === 'leader' &&
  fenceRow.token.startsWith(`g${assignment.generation}.`) &&
  covers(assignment, fenceRow)

/**
 * Knows for each fence row the assignment whose lease it gets. While its shard is cut or merged, a fence row keeps the one that it had. So
 * do all until the region has told a new life its assignments.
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
    fenceRows: readonly FenceRow[],
    assignments: readonly Assignment[] | undefined,
  ): ReadonlyMap<ShardId, Assignment | null> {
    const assignmentOf = (fenceRow: FenceRow): Assignment | null => {
      const [present, opening] = [
        assignments && assignmentsByShard(assignments).get(fenceRow.shard),
        this.#opening.get(fenceRow.shard),
      ]
      if (fits(opening, fenceRow)) this.#opening.delete(fenceRow.shard)
      if (fits(present, fenceRow)) return present
      const isLed =
        assignments === undefined || overlapping(assignments, fenceRow).some(({ role }) => role === 'leader')
      return (
        (isLed && [opening, this.#last.get(fenceRow.shard)].find((assignment) => fits(assignment, fenceRow))) || null
      )
    }
    return (this.#last = new Map(fenceRows.map((fenceRow) => [fenceRow.shard, assignmentOf(fenceRow)])))
  }
}
