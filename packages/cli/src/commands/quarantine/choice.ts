import { compareEnds, EMPTY_KEY, lastAtOrBelow } from '@meridian/topology'
import type { KeyRange, RegionId } from '@meridian/topology'
import type { LostKeys, WholeTransaction } from './whole-transactions.ts'

/** Keys that a standby took over, with the first generation under it. */
interface Taken extends KeyRange {
  readonly generation: bigint
}

/** Some of the lost transactions of a keyspace. */
export interface Choice {
  /** The keys of each. Empty: all tenants. */
  readonly tenants: readonly KeyRange[]
  /** `taken` is in key order. */
  readonly outage?: { readonly region: RegionId; readonly taken: readonly Taken[] } | undefined
}

const endsAfter = ({ end }: KeyRange, { start }: KeyRange): boolean => end === EMPTY_KEY || end > start
const overlap = (a: KeyRange, b: KeyRange): boolean => endsAfter(a, b) && endsAfter(b, a)

/** Whether it is, or may be, one of those. */
export function isChosen(lost: WholeTransaction, { tenants, outage }: Choice): boolean {
  const isOfOutage = (keys: LostKeys): boolean => {
    if (outage === undefined) return true
    const { region, taken } = outage
    const isKeptThere = lost.keepers.some((each) => each.region === region)
    for (let at = Math.max(0, lastAtOrBelow(taken, keys.start)); ; at++) {
      const each = taken[at]
      if (each === undefined || !endsAfter(keys, each)) return false
      if (!endsAfter(each, keys)) continue
      // An entry `unlisted` may know no successor. A standby makes one if it had more of the last term than the new owner.
      if (lost.unlisted !== undefined && each.generation === keys.generation + 1n) return true
      if (isKeptThere && keys.generation < each.generation && each.generation <= keys.supersededBy) return true
    }
  }
  const isOfTenant = (keys: KeyRange): boolean => tenants.length === 0 || tenants.some((each) => overlap(each, keys))
  if (lost.lostWith !== undefined) return [...lost.keys, lost.lostWith].some(isOfTenant) && isOfOutage(lost.lostWith)
  return [...lost.keys, ...(lost.closes?.keys ?? [])].some(isOfTenant) && lost.keys.some(isOfOutage)
}

/** Whether no other tenant has, or may have, rows in it, or whether it closes tenants, and none but these. */
export function isOnlyOf({ keys, closes }: WholeTransaction, { tenants }: Choice): boolean {
  const isNamed = ({ start, end }: KeyRange): boolean =>
    tenants.some((each) => each.start <= start && compareEnds(end, each.end) <= 0)
  return tenants.length === 0 || keys.every(isNamed) || closes?.keys.every(isNamed) === true
}
