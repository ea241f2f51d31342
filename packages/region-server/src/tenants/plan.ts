import { checkPeers, checkPoolIn, knownRegion, planTransfer, planWorldOf } from '@meridian/global'
import type { Permission, TenantOrder } from '@meridian/protocol'
import {
  checkRegions,
  counted,
  formatTenant,
  getOrInsert,
  isMeridianError,
  keyOfTenant,
  MeridianError,
  poolObjection,
  quoted,
  residencyObjection,
  sitesOf,
  tenantAtOrAbove,
} from '@meridian/topology'
import type { InPool, Key, KeyRange, KeyspaceName, OperationId, RangeDescriptor, RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { goalOf } from './goals.ts'
import type { Goal } from './goals.ts'
import { flatMapInTurns } from '../in-turns.ts'
import type { TenantKeyspace } from './keyspace.ts'
import { isWithin, withRuns } from './next-step.ts'
import { placementOf, placer, regionsOf, sameList, samePlacement, standbysUnder } from './placement.ts'
import type { Wish } from './placement.ts'

/** Refused orders that an error names. */
const NAMED_MAX = 5
const OBSTACLES_MAX = 20

export type GoalParts = Parameters<typeof planWorldOf>[0] & Pick<ServerParts, 'globalView' | 'nodesOf' | 'ownership'>

function refuse(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

/** Why a region can get no new copy now, as words that follow its name. */
export function unfitness(server: GoalParts, of: InPool): (region: RegionId) => string | undefined {
  const { illness, drained } = planWorldOf(server)
  return (region) =>
    drained.has(region) ? 'is drained' : (illness(region) ?? poolObjection(server.nodesOf(region), of))
}

/**
 * The goals of the tenants that change or get a rule, in key order.
 *
 * @param busy the tenants of running jobs
 * @param isHome the order is for the global rows, whose tenant may be the empty text
 * @throws MeridianError with the code of the first wrong order, and the lines of several
 */
export async function planGoals(
  server: GoalParts,
  { keyspace, type }: TenantKeyspace,
  orders: readonly TenantOrder[],
  busy: ReadonlyMap<Key, OperationId>,
  isHome = false,
): Promise<Goal[]> {
  const { globalView, ownership } = server
  const ranges = globalView.ranges.list(keyspace)
  const unfit = unfitness(server, ranges[0] ?? {})
  const place = placer(ranges, (region) => unfit(region) === undefined, sitesOf(globalView.regions))
  const named = new Map<Key, string>()
  const plan = (order: TenantOrder, where: string): Goal[] => {
    if (order.tenant === '' && !isHome) refuse('the tenant is missing')
    const key = keyOfTenant(type, order.tenant)
    const tenant = tenantAtOrAbove(type, key) ?? order.tenant
    if (named.has(key)) refuse(`${quoted(tenant)} is named twice, first in ${named.get(key)}`)
    named.set(key, where)
    const range = ownership.lookupLocal(keyspace, key)
    const wish = wishOf(server, order)
    const goal = goalOf(type, { tenant, from: placementOf(range), to: place(range, wish) })
    checkGoal(server, range, goal, busy.get(key))
    // An old plan must not undo a later decision.
    if (order.from && ![order.from, goal.to.owner].includes(range.owner))
      refuse(
        `${quoted(tenant)} has moved from ${quoted(order.from)} to ${range.owner} since this plan. Make a new one, or empty its "from"`,
      )
    return samePlacement(goal.from, goal.to) && (wish.residency ?? []).length === 0 ? [] : [goal]
  }
  const refused: { error: MeridianError; text: string; at: number }[] = []
  const goals = await flatMapInTurns(orders, (order, at) => {
    const where = order.line > 0 ? `line ${order.line}` : `tenants[${at}]`
    try {
      return plan(order, where)
    } catch (error) {
      if (!isMeridianError(error)) throw error
      refused.push({
        error,
        at,
        text: order.line > 0 || orders.length > 1 ? `${where}: ${error.message}` : error.message,
      })
      return []
    }
  })
  const [first] = refused
  if (first === undefined) return goals.toSorted((a, b) => (a.key < b.key ? -1 : 1))
  const lines = refused.slice(0, NAMED_MAX).map(({ text }) => text)
  if (orders.length > 1) lines.unshift(`${refused.length} of ${orders.length} tenants refused, so nothing moves:`)
  throw new MeridianError(first.error.code, lines.join('\n'), { details: { field: `tenants[${first.at}]` } })
}

function wishOf(server: GoalParts, { owner, standbys, residency }: TenantOrder): Wish {
  if (owner === '' && standbys.length + residency.length === 0) refuse('give an owner, standbys or a residency')
  const regions = (names: readonly string[]): RegionId[] | undefined => {
    if (names.length === 0) return undefined
    return sameList(names, ['none']) ? [] : [...new Set(names)].map((name) => knownRegion(server, name))
  }
  return {
    owner: owner === '' ? undefined : knownRegion(server, owner),
    standbys: regions(standbys),
    residency: regions(residency),
  }
}

export const inRunningJob = (keyspace: KeyspaceName, tenant: string, job: OperationId): MeridianError =>
  new MeridianError('RANGE_BUSY', `${keyspace}/${formatTenant(tenant)} is in a running job: meridian ops wait ${job}`)

function checkGoal({ nodesOf }: GoalParts, range: RangeDescriptor, { tenant, to }: Goal, job?: OperationId): void {
  const path = `${range.keyspace}/${formatTenant(tenant)}`
  if (job !== undefined) throw inRunningJob(range.keyspace, tenant, job)
  if (range.status === 'vacant')
    throw new MeridianError('RANGE_NOT_ACTIVE', `the range of ${path} is vacant: open it with meridian range open`)
  checkRegions(to.owner, to.standbys)
  const { residency: _, ...others } = range
  for (const region of regionsOf(to)) {
    const objection = residencyObjection(others, region) ?? residencyObjection(to, region)
    if (objection !== undefined) throw new MeridianError('RESIDENCY_VIOLATION', `${path}: ${region} ${objection}`)
    if (regionsOf(range).includes(region)) continue
    checkPoolIn(nodesOf, range, [region])
    checkPeers(
      nodesOf,
      range,
      region,
      region === to.owner ? [...new Set([...regionsOf(range), ...to.standbys])] : [to.owner],
    )
  }
  if (to.owner !== range.owner) checkPeers(nodesOf, range, to.owner, [range.owner])
}

/** What the same changes of ranges would need, besides range:transfer. */
export function permissionsFor(goals: readonly Goal[], rangeOf: (key: Key) => KeyRange): Set<Permission> {
  const needed = new Set<Permission>()
  for (const { key, run, from, to } of withRuns(goals)) {
    const isCut = !isWithin(rangeOf(key), run)
    const isSwap = regionsOf(from).includes(to.owner) && sameList(standbysUnder(to.owner, from), to.standbys)
    if (isCut || !isSwap) needed.add('range:change')
    if (!sameList(from.residency, to.residency)) needed.add('residency:change')
  }
  return needed
}

/** What is against the transfers now. A job waits for a busy range, so that is none. */
export function obstaclesTo(
  server: GoalParts,
  keyspace: KeyspaceName,
  goals: readonly Goal[],
): { text: string; blocks: boolean }[] {
  const world = planWorldOf(server)
  const plans = new Map<string, ReturnType<typeof planTransfer>>()
  const found = new Map<string, { tenant: string; count: number; blocks: boolean }>()
  for (const { tenant, key, to } of goals.filter((goal) => goal.from.owner !== goal.to.owner)) {
    const { residency: _, ...range } = server.ownership.lookupLocal(keyspace, key)
    const plan = () => planTransfer({ ...range, status: 'active' }, to.owner, world)
    for (const { text, blocks, stalls } of getOrInsert(plans, `${range.rangeId} ${to.owner}`, plan).obstacles)
      if (blocks || stalls === true) getOrInsert(found, text, () => ({ tenant, count: 0, blocks })).count += 1
  }
  return [...found].slice(0, OBSTACLES_MAX).map(([text, { tenant, count, blocks }]) => ({
    text: `${keyspace}/${formatTenant(tenant)}${count > 1 ? ` and ${counted(count - 1, 'other')}` : ''}: ${text}`,
    blocks,
  }))
}
