import { knownRegion } from '@meridian/global'
import {
  EMPTY_KEY,
  isMeridianError,
  keyOfBytes,
  keyspaceName,
  MeridianError,
  rangeContains,
  tenantTypeOf,
} from '@meridian/topology'
import type { Key, RangeDescriptor, RegionId } from '@meridian/topology'
import type { TierHandlers } from '../features/feature.ts'
import { obstacleToRules } from '../residency/exposures.ts'
import type { ServerParts } from '../server-parts.ts'
import { standbysUnder } from '../tenants/placement.ts'
import type { Placement } from '../tenants/placement.ts'
import { checkHomeCopies } from './home-copies.ts'

type Handlers = TierHandlers['global']

const nodesIn = ({ globalView, nodesOf }: ServerParts) =>
  [...globalView.regions.keys()].flatMap((region) => [...(nodesOf(region) ?? [])])

/**
 * @param keys only their ranges can change
 * @param after undefined for a range that stays as it is
 */
async function check(
  server: ServerParts,
  name: string,
  keys: readonly Key[],
  after: (range: RangeDescriptor) => Placement | undefined,
  signal: AbortSignal,
): Promise<void> {
  const { globalView } = server
  const nodes = nodesIn(server)
  const attempt = async (): Promise<void> => {
    const [{ ranges }, keyspace] = [globalView, keyspaceName(name)]
    const [first] = ranges.list(keyspace)
    if (first === undefined || tenantTypeOf(nodes, first) === undefined) return
    const changes = [...new Set(keys.map((key) => ranges.find(keyspace, key)))].flatMap((from) =>
      from === undefined || from === first ? [] : [after(from) ?? []].flat().map((to) => ({ from, to })),
    )
    const staying = () => ranges.list(keyspace).filter((range) => range !== first && after(range) === undefined)
    await checkHomeCopies(server, first, { home: after(first), changes, staying }, signal)
  }
  await server.ownership.seeOwnChanges(signal)
  // Only a refusal pays for a round trip: this server may lack the caller's last change.
  await attempt().catch(() => server.ownership.catchUp(signal).then(attempt))
}

async function checkExposures(
  server: ServerParts,
  name: string,
  rule: readonly RegionId[],
  signal: AbortSignal,
): Promise<void> {
  const first = server.globalView.ranges.find(keyspaceName(name), EMPTY_KEY)
  if (first === undefined || tenantTypeOf(nodesIn(server), first) === undefined) return
  await server.ownership.catchUp(signal)
  const obstacle = await obstacleToRules(server, first.keyspace, [rule], signal)
  if (obstacle !== undefined) throw new MeridianError('RESIDENCY_VIOLATION', obstacle)
}

/** The calls that change ranges, with the check that no tenant is parted from the global rows. Takeovers and spares need none. */
export function guardingHome(parts: () => ServerParts, handlers: Handlers): Handlers {
  const { ownership, residency, operation } = handlers
  const checkTransfer = (request: { keyspace: string; key: Uint8Array; target: string }, signal: AbortSignal) => {
    const [key, owner] = [keyOfBytes(request.key), knownRegion(parts(), request.target)]
    const after = (range: RangeDescriptor): Placement | undefined =>
      rangeContains(range, key) ? { ...range, owner, standbys: standbysUnder(owner, range) } : undefined
    return check(parts(), request.keyspace, [key], after, signal)
  }
  return {
    ...handlers,
    ownership: {
      ...ownership,
      assignRanges: async (request, call) => {
        const wanted = new Map(request.assignments.map((each) => [keyOfBytes(each.start), each]))
        const known = (name: string) => knownRegion(parts(), name)
        const after = (range: RangeDescriptor): Placement | undefined => {
          const to = wanted.get(range.start)
          return to && { ...range, owner: known(to.owner), standbys: to.standbys.map(known) }
        }
        await check(parts(), request.keyspace, [...wanted.keys()].toSorted(), after, call.signal)
        return ownership.assignRanges(request, call)
      },
    },
    residency: {
      ...residency,
      setResidency: async (request, call) => {
        const key = request.key && keyOfBytes(request.key)
        const rule = request.regions.map((name) => knownRegion(parts(), name)).toSorted()
        const after = (range: RangeDescriptor): Placement | undefined =>
          key !== undefined && rangeContains(range, key) ? { ...range, residency: rule } : undefined
        if (key !== undefined && rule.length > 0) {
          await check(parts(), request.keyspace, [key], after, call.signal)
          await checkExposures(parts(), request.keyspace, rule, call.signal)
        }
        return residency.setResidency(request, call)
      },
    },
    operation: {
      ...operation,
      transferRange: async (request, call) => {
        await checkTransfer(request, call.signal)
        return operation.transferRange(request, call)
      },
      planTransfers: async (request, call) => {
        const plan = await operation.planTransfers(request, call)
        if (request.keyspace !== '' && request.target !== '')
          await checkTransfer(request, call.signal).catch((error: unknown) => {
            if (!isMeridianError(error)) throw error
            plan.transfers[0]?.obstacles.push(error.message)
          })
        return plan
      },
    },
  }
}
