import {
  Authority,
  electForEvacuations,
  EvacuationDriver,
  Evacuations,
  JobDriver,
  Jobs,
  keepSpares,
  keyspaceDeletion,
  planWorldOf,
  RegionRemoval,
  RegionVerbs,
  TAKEOVER_TIMING,
  TransferDriver,
  Transfers,
} from '@meridian/global'
import type { Confinement, CopySights, JobKind, OwnershipService, PromiseKeeper, TakeGate } from '@meridian/global'
import type { HybridClock } from '@meridian/hlc'
import type { Clock, Logger } from '@meridian/loop'
import type { ChannelPool } from '@meridian/rpc'
import type { CampaignOptions } from '@meridian/store'
import type { Page, RangeId, RegionId } from '@meridian/topology'
import type { Aside, Duties } from './duties.ts'
import { noStorage } from './jobs/backup-storage.ts'
import type { RunBackupTask } from './jobs/backup-storage.ts'
import { leaseObjection } from './lease-objection.ts'
import type { Feed } from './map/feed.ts'
import { pollLogPositions } from './nodes/node-positions.ts'
import { placesIn, RangeLoads } from './nodes/range-loads.ts'
import { schemaGate } from './nodes/schema-gate.ts'
import { regionProbes, silenceQuestions } from './region-probes.ts'
import { regionSights } from './region-sights.ts'
import { Rollouts } from './rollouts/rollouts.ts'
import type { ServerParts } from './server-parts.ts'
import { copyTrouble, standbyFactsOf } from './nodes/standby-facts.ts'
import { standbyLags } from './nodes/standby-lag.ts'
import type { Tiers } from './start/tiers.ts'
import { transferPorts } from './nodes/transfer-ports.ts'

export interface OperationSources
  extends Pick<Tiers, 'globalStore' | 'globalView' | 'regionStore' | 'regionView'>, Pick<Feed, 'router' | 'others'> {
  readonly region: RegionId
  /** Address of this server. */
  readonly address: string
  readonly ownership: OwnershipService
  readonly pool: ChannelPool
  readonly questions: ServerParts['questions']
  readonly hlc: HybridClock
  /** The promises of this region not to take over ranges. Default: none. */
  readonly gate?: TakeGate & Pick<PromiseKeeper, 'promised'>
  /** How long a standby region may be away before a spare replaces it, ms. */
  readonly replaceAfterMs: number
  readonly candidate: Omit<CampaignOptions, 'role' | 'signal'>
  readonly confinement: Confinement
  readonly aside: Aside
  readonly nodesOf: ServerParts['nodesOf']
  readonly runBackupTask: RunBackupTask | undefined
  /** Time since E last committed something, ms. */
  readonly regionalAgeMs: () => number
  /** Shortest possible time of a commit at G from here, ms. Undefined while unknown. */
  readonly commitFloorMs: () => number | undefined
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}

export interface Operations extends Duties {
  readonly parts: Pick<
    ServerParts,
    | 'transfers'
    | 'evacuations'
    | 'jobs'
    | 'verbs'
    | 'removal'
    | 'authority'
    | 'copies'
    | 'probes'
    | 'rollouts'
    | 'runBackupTask'
  >
  readonly jobs: Jobs
  /** Call it before the duties start. */
  readonly addJobKinds: (kinds: readonly JobKind[]) => void
}

/** Composes the operations that need several commits at G: takeovers, transfers, jobs, and those of whole regions. */
export function composeOperations(sources: OperationSources): Operations {
  const { region, address, globalStore: store, globalView: view, ownership, clock, wallMs, log } = sources
  const { regionView, others, router, pool, hlc, replaceAfterMs, nodesOf, candidate, confinement, aside } = sources
  const ports = transferPorts({ region, regionView, router, others, pool })
  const troubleOf: RangeLoads['trouble'] = (...copy) => loads.trouble(...copy)
  const standbyFacts = standbyFactsOf(region, {
    globalView: view,
    regionView,
    others,
    nodesOf,
    regionalAgeMs: sources.regionalAgeMs,
    lagEntries: (range, standby) => loads.load(range)?.lagEntries.get(standby),
    isUnfinished: (...copy) => loads.isUnfinished(...copy),
    troubleOf,
    lagOf: standbyLags({
      globalView: view,
      nodesOf,
      wallMs,
      freshness: (range) => loads.freshness(range),
      ownerPage: (range) => ownerPage(range, sources),
    }),
  })
  const objection = (target: RegionId): string | undefined =>
    view.drained.has(target) ? 'is drained' : leaseObjection(authority, target)
  const loads: RangeLoads = new RangeLoads({
    ranges: () => view.ranges.list(),
    lateRegions: () => authority.regions().flatMap((each) => (each.verdict === 'renewing' ? [] : each.region)),
    places: placesIn(regionSights(sources)),
    ask: (place, shards, signal) => sources.questions.positions(place, shards, signal),
    poll: (place, shards, signal) => pollLogPositions(pool, place, shards, signal),
    clock,
    wallMs,
    log: log.child({ component: 'loads' }),
  })
  const driver = new TransferDriver({
    store,
    view,
    ownership,
    ports,
    objection,
    clock,
    wallMs,
    log: log.child({ component: 'transfers' }),
  })
  const authority = new Authority({
    region,
    store,
    view,
    ownership,
    address,
    timing: TAKEOVER_TIMING,
    nodesOf,
    standbyFacts,
    refreshCopies: (ranges, signal) => loads.refresh(ranges, signal),
    askAboutSilence: silenceQuestions(sources, pool),
    importance: (range) => loads.load(range)?.writesPerS ?? 0,
    ...(sources.gate === undefined ? {} : { gate: sources.gate }),
    clock,
    wallMs,
    log: log.child({ component: 'authority' }),
  })
  const copies: CopySights = {
    ownerPage: (range) => ownerPage(range, sources),
    standbyFacts,
    trouble: (...copy) => copyTrouble({ globalView: view, nodesOf, troubleOf }, ...copy),
    isSynchronous: (...copy) => loads.isSynchronous(...copy),
    load: (range) => loads.load(range),
    refresh: (ranges, signal) => loads.refresh(ranges, signal),
    commitFloorMs: sources.commitFloorMs,
  }
  const transfers = new Transfers({ store, view, ownership, nodesOf, wallMs })
  const planWorld = () => planWorldOf({ globalView: view, authority, copies, wallMs })
  const evacuations = new Evacuations({ store, view, ownership, hlc, wallMs })
  const evacuationDriver = new EvacuationDriver({
    store,
    view,
    ownership,
    transfers,
    planWorld,
    clock,
    wallMs,
    log: log.child({ component: 'evacuations' }),
  })
  const promised = async (holder: RegionId, signal: AbortSignal) => sources.gate?.promised(holder, signal)
  const { runBackupTask = noStorage } = sources
  const rollouts = new Rollouts({
    ...sources,
    schemaGate: schemaGate(store, view, { pageOf: (range, of) => regionSights(sources)(of).page(range), nodesOf }),
    isLost: (lost) =>
      authority.regions().some((each) => each.region === lost && !['renewing', 'late'].includes(each.provenVerdict)),
  })
  const kinds = [keyspaceDeletion({ store, view, promised, nodesOf, clock })]
  const jobs = new Jobs({ store, view, ownership, kinds, hlc, wallMs })
  const jobDriver = new JobDriver({ store, view, ownership, jobs, clock, log: log.child({ component: 'jobs' }) })
  const doubt = (target: RegionId): string | undefined => authority.doubtAbout(target)
  const verbs = new RegionVerbs({ store, view, hlc, address, ports, standbyFacts, objection, doubt, clock, wallMs })
  const spares = { view, ownership, authority, replaceAfterMs, nodesOf, clock, log: log.child({ component: 'spares' }) }
  const evacuate = aside('evacuations', (leadership, ended) => evacuationDriver.run(leadership, ended))
  return {
    parts: {
      transfers,
      evacuations,
      jobs,
      rollouts,
      runBackupTask,
      verbs,
      removal: new RegionRemoval({ store, view, ownership, verbs, hlc, log: log.child({ component: 'membership' }) }),
      authority,
      copies,
      probes: regionProbes(sources, pool),
    },
    jobs,
    addJobKinds: (more) => void kinds.push(...more),
    globalDuties: [
      (...leading) => authority.lead(...leading),
      (...leading) => driver.run(...leading),
      aside('spare regions', (leadership, ended) => keepSpares(spares, leadership, ended)),
    ],
    regionalDuties: [(_, ended) => confinement.unlessConfined((signal) => driver.commitFrom(region, signal))(ended)],
    campaigns: {
      evacuations: (signal) => electForEvacuations(store, view, candidate, evacuate, signal),
      jobs: async (signal) => {
        await Promise.all(kinds.map((kind) => jobDriver.run(kind, candidate, signal)))
      },
    },
    loops: { 'lease watch': (signal) => authority.watch(signal) },
    sideLoops: { 'range loads': (signal) => loads.run(signal) },
  }
}

type Sources = Pick<OperationSources, 'region' | 'globalView' | 'regionView' | 'router' | 'others'>

function ownerPage(range: RangeId, { globalView, region, regionView, others }: Sources): Page | undefined {
  const owner = globalView.range(range)?.owner
  if (owner !== region) return others.ownerPage(range)?.page
  const page = regionView.pages.get(range)?.page
  return page?.role === 'owner' ? page : undefined
}
