import { sum } from '@meridian/topology'

// Plans the moves that even out a group of databases, so that one does not fill up while another stays empty. If database a
// has tenants that weigh 60, 25, 10 and 5, and b has none, then 25, 10 and 5 move. A "weight" is a size or a rate of
// transactions. Heavy tenants are tried first, because each move pauses a tenant and may add two ranges.

/** Databases within this share of their mean are balanced. */
export const TOLERANCE = 0.1
/** A plan aims closer than that, because weights are estimates and keep changing. */
const AIM = 0.02
/** A tenant that weighs nearly the whole difference of two databases would only make them swap places. */
const GAP_SHARE_MAX = 0.9
const PASSES_MAX = 20

export interface WeighedTenant {
  readonly tenant: string
  readonly owner: string
  readonly weight: number
  /** What each new copy takes on disk. */
  readonly bytes: number
  /** The regions that may become its owner, each with the regions that would then get a new copy. */
  readonly targets: ReadonlyMap<string, readonly string[]>
}

/** What the plans of all groups may use together. */
export interface Budget {
  readonly moves: number
  /** The bytes that each region may gain. A region that is absent has no limit. */
  readonly room: ReadonlyMap<string, number>
}

export interface BalancePlan {
  /** The new owner of each tenant that moves. */
  readonly moves: ReadonlyMap<WeighedTenant, string>
  readonly after: ReadonlyMap<string, number>
  readonly left: Budget
  /** The limits of the budget that have prevented a move, as sentences. */
  readonly shortages: ReadonlySet<string>
}

export const meanOf = (totals: ReadonlyMap<string, number>): number => sum(totals.values()) / totals.size

export function isBalanced(totals: ReadonlyMap<string, number>, tolerance = TOLERANCE): boolean {
  const mean = meanOf(totals)
  return totals.values().every((each) => Math.abs(each - mean) <= tolerance * mean)
}

/** Plans no move for a group that is balanced. @param before the whole weight of each database, also what cannot move */
export function planBalance(
  before: ReadonlyMap<string, number>,
  tenants: readonly WeighedTenant[],
  budget: Budget,
): BalancePlan {
  const [after, room, mean] = [new Map(before), new Map(budget.room), meanOf(before)]
  const moves = new Map<WeighedTenant, string>()
  const shortages = new Set<string>()
  const totalOf = (region: string): number => after.get(region) ?? 0
  const roomOf = (region: string): number => room.get(region) ?? Infinity

  const tryMove = (tenant: WeighedTenant, from: string, to: string): boolean => {
    const { owner, targets, weight, bytes } = tenant
    const [released, needed] = [targets.get(from) ?? [], targets.get(to) ?? []]
    const full = needed.find((region) => !released.includes(region) && roomOf(region) < bytes)
    if (full !== undefined || (from === owner && moves.size >= budget.moves)) {
      shortages.add(full === undefined ? 'the limit of moves is reached' : `${full} has no room left`)
      return false
    }
    for (const region of released) room.set(region, roomOf(region) + bytes)
    for (const region of needed) room.set(region, roomOf(region) - bytes)
    after.set(from, totalOf(from) - weight).set(to, totalOf(to) + weight)
    if (to === owner) moves.delete(tenant)
    else moves.set(tenant, to)
    return true
  }

  /** Offers each tenant to the emptiest database first. @returns whether any has moved */
  const pass = (
    order: readonly WeighedTenant[],
    isWanted: (weight: number, surplus: number, deficit: number) => boolean,
  ): boolean => {
    let hasMoved = false
    for (const tenant of order) {
      const from = moves.get(tenant) ?? tenant.owner
      const targets = [tenant.owner, ...tenant.targets.keys()]
        .filter((to) => tenant.weight <= GAP_SHARE_MAX * (totalOf(from) - totalOf(to)))
        .filter((to) => isWanted(tenant.weight, totalOf(from) - mean, mean - totalOf(to)))
        .sort((a, b) => totalOf(a) - totalOf(b))
      if (targets.some((to) => tryMove(tenant, from, to))) hasMoved = true
    }
    return hasMoved
  }

  if (!isBalanced(before)) {
    const heaviestFirst = tenants.filter(({ weight }) => weight > 0).sort((a, b) => b.weight - a.weight)
    const slack = AIM * mean
    // First come the moves that take neither database past the mean, and then any that helps one outside the tolerance.
    pass(heaviestFirst, (weight, ...gaps) => Math.max(...gaps) > slack && weight <= Math.min(...gaps) + slack)
    for (let passes = 0; passes < PASSES_MAX; passes++)
      if (!pass(heaviestFirst, (_, ...gaps) => Math.max(...gaps) > TOLERANCE * mean)) break
  }
  return { moves, after, left: { moves: budget.moves - moves.size, room }, shortages }
}
