import type { globalHandlers, Jobs, OwnershipService, JobKind } from '@meridian/global'
import type { HybridClock } from '@meridian/hlc'
import type { Logger, SideDuties } from '@meridian/loop'
import type { regionalHandlers } from '@meridian/region'
import type { ChannelPool, Service } from '@meridian/rpc'
import type { Aside, Duties } from '../duties.ts'
import type { Feed } from '../map/feed.ts'
import type { RegionServerOptions } from '../region-server.ts'
import type { regionSights } from '../region-sights.ts'
import type { ServerFacts } from '../server-facts.ts'
import type { ServerParts } from '../server-parts.ts'
import type { Tiers } from '../start/tiers.ts'

/** All that one feature adds to a region server. `Own` are the parts that only it uses. */
export interface Feature<Own = object> {
  /** Called once both tiers have answered, before any duty runs. */
  readonly open?: (server: ServerParts, means: FeatureMeans) => OpenedFeature<Own>
  /** Called before `open`. @param parts throws MeridianError UNAVAILABLE while the server is starting */
  readonly services?: (
    parts: () => ServerParts & Own,
    tiers: TierHandlers,
    options: RegionServerOptions,
  ) => readonly Service[]
  /** Lines for `/readyz`. */
  readonly notes?: (server: ServerParts & Own) => readonly string[]
  /** For `/metrics`. Answers from memory, and waits for nothing. */
  readonly metrics?: (server: ServerParts & Own) => Partial<ServerFacts>
}

export interface OpenedFeature<Own> extends Duties {
  readonly parts?: Own
  readonly jobKinds?: readonly JobKind[]
}

export interface FeatureMeans {
  readonly options: RegionServerOptions
  readonly tiers: Tiers
  readonly feed: Feed
  readonly sightOf: ReturnType<typeof regionSights>
  readonly pool: ChannelPool
  readonly hlc: HybridClock
  readonly ownership: OwnershipService
  readonly jobs: Jobs
  readonly sideDuties: SideDuties
  readonly aside: Aside
  /** Disposes what it is given, after the duties have ended. */
  readonly running: AsyncDisposableStack
  readonly log: Logger
}

/** The handlers of the packages `global` and `region`. */
export interface TierHandlers {
  readonly global: ReturnType<typeof globalHandlers>
  readonly regional: ReturnType<typeof regionalHandlers>
}

/** Hides the own parts of a feature from the others. The server adds what `open` returns to the parts that it passes. */
export const feature = <Own = object>(described: Feature<Own>): Feature => described as unknown as Feature
