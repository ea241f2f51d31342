import type { ShardId } from '@meridian/topology'
import { covers, overlapping } from '../db/key-sets.ts'
import type { FenceRow } from '../stored/fence/fence.ts'
import { assignmentsByShard, takesLease } from './assignments.ts'
import type { Assignment } from './plan/step.ts'

/** Whether the assignment may have a lease, covers the row's keys, and has the generation of its token, such as `g3.e1`. */
const canLease = (assignment: Assignment | null | undefined, row: FenceRow): assignment is Assignment =>
  !!assignment &&
  takesLease(assignment) &&
  row.token.startsWith(`g${assignment.generation}.`) &&
  covers(assignment, row)

/**
 * Decides, at each lease renewal, from which assignment each fence row gets its lease. A fence row is the record in the
 * database that permits writes to one shard until its lease expires. An assignment is the control plane's order to
 * serve a shard.
 *
 * The two do not always match. While a shard is split or merged, its row still has the old shard id, and after the
 * agent registers anew, the region has not sent any assignments yet. Writes must go on, so the row then keeps its last
 * assignment.
 */
export class FenceAssignments {
  #last = new Map<ShardId, Assignment | null | undefined>()
  /** Assignments whose fence rows are being opened, until those rows are seen. The shard may be split again before that. */
  readonly #opening = new Map<ShardId, Assignment>()

  opens(assignment: Assignment): void {
    this.#opening.set(assignment.shard, assignment)
  }

  /**
   * The assignment of each row. Null means that the row gets no lease. Undefined means that an earlier run of the agent
   * opened the row, and its range is not known.
   */
  of(
    rows: readonly FenceRow[],
    assignments: readonly Assignment[] | undefined,
  ): ReadonlyMap<ShardId, Assignment | null | undefined> {
    const assignmentOf = (row: FenceRow): Assignment | null | undefined => {
      const [present, opening] = [
        assignments && assignmentsByShard(assignments).get(row.shard),
        this.#opening.get(row.shard),
      ]
      if (canLease(opening, row)) this.#opening.delete(row.shard)
      if (canLease(present, row)) return present
      // The node is no longer to write any of the row's keys.
      if (assignments !== undefined && !overlapping(assignments, row).some(takesLease)) return null
      const last = this.#last.get(row.shard)
      return [opening, last].find((assignment) => canLease(assignment, row)) ?? (last === undefined ? undefined : null)
    }
    return (this.#last = new Map(rows.map((row) => [row.shard, assignmentOf(row)])))
  }
}
