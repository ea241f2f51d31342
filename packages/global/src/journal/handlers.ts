import type { Operation, OperationServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { MeridianError, operationId } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import type { EvacuationRecord } from '../evacuation/evacuation-record.ts'
import { progressOf, toWireEvacuation } from '../evacuation/wire-evacuation.ts'
import type { GlobalView } from '../global-view.ts'
import { toWireJob } from '../job/job-record.ts'
import type { JobRecord } from '../job/job-record.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import type { PlanParts } from '../transfer/plan-request.ts'
import type { JournalEntry } from './journal.ts'
import { byRelevance, runningMerges, toWireOperation } from './wire-operation.ts'

/** Most operations in one answer: all that run, and the newest of the others. */
const OPERATIONS_MAX = 2000

export interface JournalParts extends PlanParts {
  readonly globalView: PlanParts['globalView'] & Pick<GlobalView, 'evacuations' | 'jobs'>
  readonly ownership: Pick<OwnershipService, 'catchUp'>
}

/** An operation that needs several commits at G, as it is stored. */
export type StoredOperation = JournalEntry | EvacuationRecord | JobRecord

export function journalHandlers(
  parts: () => JournalParts,
): Pick<HandlersOf<typeof OperationServiceDefinition>, 'listOperations' | 'getOperation'> {
  return {
    listOperations: ({ all }) => {
      const server = parts()
      const { journal, evacuations, jobs, ranges } = server.globalView
      const operations = [...evacuations.values(), ...journal.values(), ...jobs.values()]
        .map((stored) => toldOperation(server, stored))
        .filter(({ ended }) => all || !ended)
        .concat(runningMerges(ranges.list()))
      return Promise.resolve({ operations: operations.toSorted(byRelevance).slice(0, OPERATIONS_MAX) })
    },

    getOperation: async (request, call) => {
      const server = parts()
      const merge = runningMerge(server, request.operation)
      if (merge !== undefined) return { operation: merge }
      const stored = await remembered(server, operationId(request.operation), call.signal)
      return { operation: toldOperation(server, stored) }
    },
  }
}

export function runningMerge({ globalView }: JournalParts, id: string): Operation | undefined {
  // A transfer or takeover of the range gives its own id to a merge that is not finished.
  if (globalView.journal.has(operationId(id))) return undefined
  // A command asks for its job several times a second, which must not cost a pass over all ranges.
  if (globalView.jobs.has(operationId(id))) return undefined
  return runningMerges(globalView.ranges.list()).find(({ operation }) => operation === id)
}

export function toldOperation(server: JournalParts, stored: StoredOperation): Operation {
  if ('order' in stored) return toWireJob(stored)
  return 'verb' in stored ? toWireEvacuation(stored, progressOf(server, stored)) : toWireOperation(stored)
}

/**
 * This server may not have heard of a new operation yet. So it reports an operation as unknown only after its view has
 * caught up with G.
 */
export async function remembered(
  { globalView, ownership }: JournalParts,
  operation: OperationId,
  signal: AbortSignal,
): Promise<StoredOperation> {
  const { journal, evacuations, jobs } = globalView
  const find = (): StoredOperation | undefined =>
    journal.get(operation) ??
    jobs.get(operation) ??
    [...evacuations.values()].find((each) => each.operation === operation)
  const known = find()
  if (known !== undefined) return known
  await ownership.catchUp(signal)
  const late = find()
  if (late !== undefined) return late
  throw new MeridianError('OPERATION_UNKNOWN', `there is no operation ${operation}, and no record of one`)
}
