import type { RegionId } from '@meridian/topology'
import type { Outcome } from '../home/home-copies.ts'
import { regionsOf } from '../tenants/placement.ts'
import type { Placement } from '../tenants/placement.ts'

/** What the database offers in which a region's proxies run sessions without a tenant. @param all the first range first */
export function offerTo(
  region: RegionId,
  all: readonly Placement[],
): { database: RegionId; ownsAll: boolean; isComplete: boolean } {
  // As `homeKey` of the proxy chooses it.
  const database = all.some(({ owner }) => owner === region) ? region : (all[0]?.owner ?? region)
  return {
    database,
    ownsAll: all.every(({ owner }) => owner === database),
    isComplete: all.every((each) => regionsOf(each).includes(database)),
  }
}

/**
 * The needs of statements, as `needsOf` of the analyzer names them, that a region meets less well after the outcome. Each
 * has the words for when they are refused then. What is refused already is not among them.
 *
 * @param ranges all of the keyspace, before
 */
export function lostNeeds(ranges: readonly Placement[], outcome: Outcome): (region: RegionId) => Map<string, string> {
  const [first] = ranges
  const { home, changes } = outcome
  if (first === undefined || (home === undefined && changes.length === 0)) return () => new Map()
  const afterwards = [home ?? first, ...outcome.staying(), ...changes.map(({ to }) => to)]
  const moves = home === undefined ? changes : [{ from: first, to: home }, ...changes]
  const homeAfter = (home ?? first).owner
  const leavesHome =
    homeAfter === first.owner
      ? moves.some(({ from, to }) => from.owner === homeAfter && to.owner !== homeAfter)
      : afterwards.some(({ owner }) => owner !== homeAfter)
  return (region) => {
    const [before, after] = [offerTo(region, ranges), offerTo(region, afterwards)]
    const { database } = after
    const isOther = database !== before.database
    const lost = new Map<string, string>()
    if (before.ownsAll && !after.ownsAll) {
      lost.set('one-owner', `because ${database} would not own all tenants`)
      lost.set('rows-of-one-owner', 'if its rows have two owners')
    }
    if (isOther ? !after.ownsAll : moves.some(({ from, to }) => from.owner === database && to.owner !== database))
      lost.set('tenant-at-home', `for tenants that ${database} would not own`)
    if (before.database === first.owner && database !== homeAfter)
      lost.set('at-home', `because its sessions would use ${database}, and the home would be in ${homeAfter}`)
    if (leavesHome) lost.set('owner-at-home', `in sessions of tenants that ${homeAfter} would not own`)
    if (before.isComplete && !after.isComplete) {
      for (const need of ['complete-copy', 'rows-of-one-owner'])
        lost.set(need, `because ${database} would lack the rows of some tenants`)
    }
    const has = (placement: Placement): boolean => regionsOf(placement).includes(database)
    if (isOther ? !after.isComplete : moves.some(({ from, to }) => has(from) && !has(to)))
      lost.set('row-in-copy', `for tenants whose rows ${database} would lack`)
    return lost
  }
}

/** What a restriction does to migrations, which no proxy sees. @param ranges all of the keyspace, before */
export function migrationWarnings(ranges: readonly Placement[], { home, changes, staying }: Outcome): string[] {
  const [first] = ranges
  if (first === undefined || !changes.some(({ to }) => to.residency !== undefined)) return []
  const afterwards = [home ?? first, ...staying(), ...changes.map(({ to }) => to)]
  const completeIn = (all: readonly Placement[]): RegionId[] =>
    regionsOf(all[0] ?? first).filter((region) => all.every((each) => regionsOf(each).includes(region)))
  const [before, after] = [completeIn(ranges), completeIn(afterwards)]
  if (after.length >= before.length) return []
  const migration = 'a migration that reads rows of tenants, as a backfill in code does,'
  return [
    after.length > 0
      ? `${migration} would be refused without schema run --rows`
      : `${migration} would be refused, also with schema run --rows: no database would hold every tenant`,
  ]
}
