import { assignmentHandlers } from './assignments/handlers.ts'
import type { AssignmentParts } from './assignments/handlers.ts'
import { balanceHandlers } from './balance/handlers.ts'
import type { BalanceParts } from './balance/handlers.ts'
import { drainHandlers, leadershipHandlers } from './controller/handlers.ts'
import type { DrainParts, LeadershipParts } from './controller/handlers.ts'
import { explainHandlers } from './explain/handlers.ts'
import type { ExplainParts } from './explain/handlers.ts'
import { loadHandlers } from './load/handlers.ts'
import type { LoadParts } from './load/handlers.ts'
import { nodeHandlers } from './node-leases/handlers.ts'
import type { ConfirmRanges, NodeParts } from './node-leases/handlers.ts'
import { relayHandlers } from './node-leases/relay.ts'
import { moveHandlers } from './replica-move/handlers.ts'
import type { MoveParts } from './replica-move/handlers.ts'

export type RegionalParts = AssignmentParts &
  BalanceParts &
  DrainParts &
  ExplainParts &
  LeadershipParts &
  LoadParts &
  MoveParts &
  NodeParts

/**
 * The request handlers of this tier, by service.
 * @param parts throws MeridianError UNAVAILABLE while the server starts
 */
export function regionalHandlers(parts: () => RegionalParts, confirmRanges: ConfirmRanges) {
  return {
    leadership: leadershipHandlers(parts),
    node: { ...nodeHandlers(parts, confirmRanges), ...assignmentHandlers(parts) },
    relay: relayHandlers(parts),
    nodeOperation: {
      ...drainHandlers(parts),
      ...moveHandlers(parts),
      ...balanceHandlers(parts),
      ...explainHandlers(parts),
      ...loadHandlers(parts),
    },
  }
}
