import type { Clock } from '@meridian/loop'
import { toWireRange } from '@meridian/protocol'
import type { RegionServiceDefinition, SetRangePolicyRequest } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  BUDGET_MS_MAX,
  FAILOVER_POLICIES,
  invalidField,
  keyOfBytes,
  keyspaceName,
  maxLagOf,
  operationId,
  OWNERSHIP_BATCH_MAX,
  SAFE_DEFAULTS_VERSION,
  statedPolicy,
} from '@meridian/topology'
import type { FailoverPolicy, KeyspaceName, OperationId, OwnershipCommand, TakeoverPolicy } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { askedMaxLag } from '../request-checks.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { ASKED } from './ownership-service.ts'
import type { OwnershipService } from './ownership-service.ts'
import { checkRangeCan } from './pool-checks.ts'
import { mutateOrPreview } from './preview.ts'

export interface PolicyParts {
  readonly ownership: Pick<OwnershipService, 'mutate' | 'catchUp' | 'lookup' | 'lookupLocal' | 'seeOwnChanges'>
  readonly globalView: GlobalView
  readonly nodesOf: NodesOf
  readonly clock: Clock
}

/** Nodes hear of a lower budget with their next renewal, ms. */
const SHORTEN_MS_MAX = 7000
const LOOK_EVERY_MS = 100

type SetPolicyCommand = Extract<OwnershipCommand, { kind: 'set-policy' }>

export function policyHandlers(
  parts: () => PolicyParts,
): Pick<HandlersOf<typeof RegionServiceDefinition>, 'setRangePolicy'> {
  return {
    setRangePolicy: async (request, call) => {
      const { ownership, globalView, nodesOf } = parts()
      const keyspace = keyspaceName(request.keyspace)
      const { signal } = call
      const range = await ownership.lookup(keyspace, keyOfBytes(request.key), signal)
      const isWhole = request.wholeKeyspace === true
      const policy = askedPolicy(request, range)
      if (policy.maxLagMs !== undefined) checkRangeCan(nodesOf, range, 'lag', 'maxLagMs')
      const isInStepOnly = policy.failover === 'auto' && maxLagOf(policy) === undefined && policy.budgetMs === 0
      if (isInStepOnly && range.pool === undefined && globalView.clusterVersion >= SAFE_DEFAULTS_VERSION)
        throw invalidField(
          'failover',
          'reference nodes have no synchronous mode, so each takeover can lose writes. To accept that: --max-lag any',
        )
      const command = { kind: 'set-policy', keyspace, ...(!isWhole && { start: range.start }), ...policy } as const
      const { ranges } = await mutateOrPreview(parts(), request, command, signal)
      if (isWhole && request.validateOnly !== true)
        await setRemaining(ownership, operationId(request.operation), command, ranges.length, signal)
      const heldMs = request.validateOnly === true ? 0 : await untilReleased(parts(), keyspace, signal)
      // If the range has this policy already, nothing was written.
      const changed = ranges.find(({ start }) => start === range.start) ?? ownership.lookupLocal(keyspace, range.start)
      return {
        range: toWireRange(changed),
        ...(heldMs > 0 && { heldMs }),
        ...(isWhole && { rangeCount: globalView.ranges.list(keyspace).length }),
      }
    },
  }
}

/** Repeats a command for a whole keyspace, whose first commit has changed `changed` ranges, until it has reached them all. */
async function setRemaining(
  ownership: PolicyParts['ownership'],
  operation: OperationId,
  command: SetPolicyCommand,
  changed: number,
  signal: AbortSignal,
): Promise<void> {
  for (let [batch, last] = [2, changed]; last >= OWNERSHIP_BATCH_MAX; batch += 1)
    last = (await ownership.mutate(operationId(`${operation.slice(-56)}:${batch}`), command, signal, ASKED)).ranges
      .length
}

/** Gives the owners a moment to shorten their leases. @returns the old budget for which takeovers still wait, or 0 */
async function untilReleased(
  { ownership, globalView, clock }: PolicyParts,
  keyspace: KeyspaceName,
  signal: AbortSignal,
): Promise<number> {
  await ownership.seeOwnChanges(signal)
  const endMs = clock.nowMs() + (globalView.clusterVersion < SAFE_DEFAULTS_VERSION ? 0 : SHORTEN_MS_MAX)
  for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
    const holds = [...globalView.budgetHolds.values()].filter((hold) => hold.keyspace === keyspace)
    if (holds.length === 0 || clock.nowMs() >= endMs) return Math.max(0, ...holds.map(({ budgetMs }) => budgetMs))
  }
}

function askedPolicy(request: SetRangePolicyRequest, present: TakeoverPolicy): TakeoverPolicy {
  const { failover, maxLagMs, wholeKeyspace } = request
  if (request.budgetMs > BigInt(BUDGET_MS_MAX))
    throw invalidField('budgetMs', `a budget is at most ${BUDGET_MS_MAX} ms, a day`)
  // Removing a limit does not make a manual range automatic.
  if (failover === '' && maxLagMs === 0 && wholeKeyspace !== true)
    return statedPolicy({ failover: present.failover, budgetMs: present.budgetMs, maxLag: 'any' })
  return statedPolicy({
    failover: failover === '' && maxLagMs ? 'auto' : policyOf(failover),
    budgetMs: Number(request.budgetMs),
    maxLag: askedMaxLag(maxLagMs),
  })
}

function policyOf(text: string): FailoverPolicy {
  const policy = FAILOVER_POLICIES.find((each) => each === text)
  if (policy !== undefined) return policy
  throw invalidField('failover', `a failover policy is one of ${FAILOVER_POLICIES.join(', ')}`)
}
