import type { SeenStatement } from '@meridian/protocol'
import type { RegionId } from '@meridian/topology'
import type { Outcome } from '../home/home-copies.ts'
import type { Placement } from '../tenants/placement.ts'
import { lostNeeds, offerTo } from './lost-needs.ts'

/**
 * What a change of placement does to a statement. A `risky` one is refused only for certain rows, and a `waiting` one
 * waits for other regions' latest commits. `effect` says when, and why.
 */
interface Fate {
  readonly kind: 'refused' | 'risky' | 'forwarded' | 'waiting'
  readonly effect: string
}

/** Returns undefined for a statement that the change does not harm. */
type FateOf = (statement: Pick<SeenStatement, 'need' | 'route' | 'dependsOnRows'>) => Fate | undefined

const NO_COMPLETE_COPY = 'because no owner would have a copy of all tenants'
const TWO_OWNERS = 'if its rows have two owners'

const refused = (effect: string | undefined): Fate | undefined =>
  effect === undefined ? undefined : { kind: 'refused', effect }

/** Divides the owners by whether they keep a copy of every tenant. Proxies forward statements to the complete ones. */
function ownersOf(all: readonly Placement[]): Record<'complete' | 'partial', RegionId[]> {
  const owners = [...new Set(all.map(({ owner }) => owner))].toSorted()
  const complete = owners.filter((owner) => offerTo(owner, all).isComplete)
  return { complete, partial: owners.filter((owner) => !complete.includes(owner)) }
}

/**
 * Judges the statements of each region's proxies. The result is undefined for a region in which the outcome harms none.
 *
 * @param ranges all ranges of the keyspace, before the outcome
 */
export function fatesOf(ranges: readonly Placement[], outcome: Outcome): (region: RegionId) => FateOf | undefined {
  const [first] = ranges
  if (first === undefined || (outcome.home === undefined && outcome.changes.length === 0)) return () => undefined
  const home = outcome.home ?? first
  const lostIn = lostNeeds(ranges, outcome)
  const before = ownersOf(ranges)
  const after = ownersOf([home, ...outcome.staying(), ...outcome.changes.map(({ to }) => to)])
  const endsForwarding = before.complete.length > 0 && after.complete.length === 0
  const partial = after.partial.filter((owner) => !before.partial.includes(owner)).join(' or ')
  const atOwner = partial === '' ? undefined : `for tenants of ${partial}, which would lack the rows of other tenants`
  return (region) => {
    const lost = lostIn(region)
    if (lost.size === 0 && !endsForwarding && atOwner === undefined) return undefined
    const atWorst: FateOf = ({ need, route }) => {
      if (need === 'mixed-write' || need === 'tenant-with-home')
        return lost.has('owner-at-home') ? refused(`for tenants that ${home.owner} would not own`) : undefined
      const effect = lost.get(need)
      if (route === 'probed') {
        if (need === 'rows-of-one-owner' && lost.has('one-owner')) return refused(TWO_OWNERS)
        const cause = effect ?? (endsForwarding ? NO_COMPLETE_COPY : undefined)
        const when = need === 'complete-copy' && after.complete.length > 0 ? ' after a write' : ''
        return cause === undefined
          ? undefined
          : {
              kind: 'forwarded',
              effect: `to the other owners ${cause}, and refused${when} if its rows have two owners`,
            }
      }
      if (route !== 'forwarded') return refused(route === 'owner' ? (effect ?? atOwner) : effect)
      // Without a complete copy, the proxy asks the other owners for the row.
      if (need === 'row-in-copy' && after.complete.length === 0)
        return effect === undefined ? undefined : { kind: 'forwarded', effect: `to the other owners ${effect}` }
      if (endsForwarding) return refused(NO_COMPLETE_COPY)
      if (effect === undefined || after.complete.length === 0) return refused(effect)
      return { kind: 'forwarded', effect: `to ${after.complete.join(' or ')} ${effect}` }
    }
    return (statement) => {
      const fate = atWorst(statement)
      // A statement that needs all tenants can no longer do without the other owners, even if its database has their copies.
      const split = statement.need === 'complete-copy' ? lost.get('one-owner') : undefined
      if (fate === undefined && split !== undefined) return { kind: 'waiting', effect: split }
      if (fate?.kind !== 'refused') return fate
      // Such a statement is refused only if it names a row of a restricted tenant, through the proxy of another region.
      if (statement.need === 'row-in-copy') return { ...fate, kind: 'risky' }
      if (statement.dependsOnRows !== true) return fate
      return { kind: 'risky', effect: fate.effect === TWO_OWNERS ? TWO_OWNERS : `${TWO_OWNERS}, ${fate.effect}` }
    }
  }
}
