import type { GlobalParts, GlobalView } from '@meridian/global'
import type { Clock, SideDuties } from '@meridian/loop'
import type { RttMatrix } from '@meridian/tax'
import type { RegionId } from '@meridian/topology'
import type { AuditParts } from '../audit/handlers.ts'
import type { HealthParts } from '../region-health/handlers.ts'
import type { Impairment } from '../region-health/impairments.ts'
import type { RefusalWatch } from '../statements/refusal-watch.ts'
import type { VoterPlaces } from '../tax/voter-places.ts'
import { PageCounts } from './page-counts.ts'
import type { PageSources } from './page-counts.ts'
import { RangeMoves } from './range-moves.ts'

/** What only the views need. */
interface Views extends Pick<PageSources, 'sightOf'> {
  readonly moves: RangeMoves
  readonly counts: PageCounts
  readonly voters: Pick<VoterPlaces, 'leader' | 'regions'>
  /** Aborts when the server begins to stop. */
  readonly closing: AbortSignal
}

export interface ViewParts extends HealthParts, AuditParts {
  readonly globalView: GlobalView
  readonly authority: Pick<GlobalParts['authority'], 'regions' | 'forecast'>
  readonly copies: GlobalParts['copies']
  readonly nodesOf: GlobalParts['nodesOf']
  readonly rtts: Pick<RttMatrix, 'rows'>
  readonly sideDuties: Pick<SideDuties, 'failing'>
  readonly clock: Clock
  readonly wallMs: () => number
  readonly views: Views
  /** Absent until its feature is open. */
  readonly tableWatch?: { readonly findings: readonly Impairment[] }
  readonly refusalWatch?: Pick<RefusalWatch, 'findingsIn'>
}

type Sources = PageSources & Pick<ViewParts, 'globalView' | 'wallMs'> & Pick<Views, 'voters' | 'closing'>

/** Starts no timer: a server that nobody watches does no work for its views. */
export function openViews(sources: Sources, running: AsyncDisposableStack): Pick<ViewParts, 'views'> {
  const { globalView, wallMs, sightOf, voters, closing } = sources
  const moves = running.use(new RangeMoves(globalView, wallMs))
  return { views: { moves, counts: running.use(new PageCounts(sources)), sightOf, voters, closing } }
}

/** Time since the map of a region was last known to be complete, ms. Undefined if this server has never had it. */
export function mapAgeMs({ region: own, regionView, others }: ViewParts, region: RegionId): number | undefined {
  const ageMs = region === own ? regionView.ageMs() : others.ageMs(region)
  return ageMs !== undefined && Number.isFinite(ageMs) ? Math.round(ageMs) : undefined
}
