import { toWireRange } from '@meridian/protocol'
import type { RegionServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  BUDGET_MS_MAX,
  checkClusterVersion,
  FAILOVER_POLICIES,
  invalidField,
  keyOfBytes,
  keyspaceName,
  POOLS_VERSION,
} from '@meridian/topology'
import type { FailoverPolicy } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import type { OwnershipService } from './ownership-service.ts'
import { checkRangeCan } from './pool-checks.ts'
import { mutateOrPreview } from './preview.ts'

export interface PolicyParts {
  readonly ownership: Pick<OwnershipService, 'mutate' | 'catchUp' | 'lookup' | 'lookupLocal'>
  readonly globalView: GlobalView
  readonly nodesOf: NodesOf
}

export function policyHandlers(
  parts: () => PolicyParts,
): Pick<HandlersOf<typeof RegionServiceDefinition>, 'setRangePolicy'> {
  return {
    setRangePolicy: async (request, call) => {
      const { ownership, globalView, nodesOf } = parts()
      const keyspace = keyspaceName(request.keyspace)
      const { maxLagMs } = request
      const asked = request.failover === '' && maxLagMs !== undefined ? undefined : policyOf(request.failover)
      if (request.budgetMs > BigInt(BUDGET_MS_MAX)) {
        throw invalidField('budgetMs', `a budget is at most ${BUDGET_MS_MAX} ms, a day`)
      }
      const range = await ownership.lookup(keyspace, keyOfBytes(request.key), call.signal)
      if (maxLagMs !== undefined && maxLagMs > 0) {
        checkClusterVersion(globalView.clusterVersion, POOLS_VERSION, 'for a lag limit')
        checkRangeCan(nodesOf, range, 'lag', 'maxLagMs')
      }
      const { start } = range
      const { failover, budgetMs } =
        asked === undefined ? range : { failover: asked, budgetMs: Number(request.budgetMs) }
      const command = {
        kind: 'set-policy',
        keyspace,
        start,
        failover,
        budgetMs,
        ...(maxLagMs !== undefined && { maxLagMs }),
      } as const
      const { ranges } = await mutateOrPreview(parts(), request, command, call.signal)
      // If the range has this policy already, nothing was written.
      return { range: toWireRange(ranges[0] ?? ownership.lookupLocal(keyspace, start)) }
    },
  }
}

function policyOf(text: string): FailoverPolicy {
  const policy = FAILOVER_POLICIES.find((each) => each === text)
  if (policy !== undefined) return policy
  throw invalidField('failover', `a failover policy is one of ${FAILOVER_POLICIES.join(', ')}`)
}
