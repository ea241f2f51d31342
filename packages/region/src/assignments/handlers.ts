import type { NodeServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { nodeId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { AssignmentUpdate } from './assignments.ts'

export interface AssignmentParts {
  /** See `Assignments.follow`. */
  readonly assignments: (node: NodeId, signal: AbortSignal, digest: bigint) => AsyncIterable<AssignmentUpdate>
}

export function assignmentHandlers(
  parts: () => AssignmentParts,
): Pick<HandlersOf<typeof NodeServiceDefinition>, 'watchAssignments'> {
  return {
    watchAssignments: async function* (request, call) {
      for await (const event of parts().assignments(nodeId(request.nodeId), call.signal, request.digest)) {
        yield {
          complete: event.complete,
          shards: [...event.shards],
          removed: [...event.removed],
          revision: event.revision,
          digest: event.digest,
          trace: event.trace ?? '',
        }
      }
    },
  }
}
