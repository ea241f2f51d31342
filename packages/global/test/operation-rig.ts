import { HybridClock } from '@meridian/hlc'
import { ManualClock as ManualWall } from '@meridian/hlc/testing'
import { silentLogger, systemClock } from '@meridian/loop'
import type { Call } from '@meridian/rpc'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { Mirror } from '@meridian/store/mirror'
import {
  generation,
  journalKey,
  keyOfText,
  keyspaceName,
  MeridianError,
  nodeId,
  operationId,
  rangeId,
  regionId,
  regionLeaseKey,
  shardId,
  ZERO_TOKEN,
} from '@meridian/topology'
import type { OperationId, Page, RangeDescriptor, RegionId, Revision } from '@meridian/topology'
import { bootstrapGlobal } from '../src/bootstrap.ts'
import { Evacuations } from '../src/evacuation/evacuations.ts'
import type { EvacuationParts } from '../src/evacuation/handlers.ts'
import { GLOBAL_MIRROR_PREFIXES, GlobalView } from '../src/global-view.ts'
import { Jobs } from '../src/job/jobs.ts'
import { encodeJournal, takeoverOperation } from '../src/journal/journal.ts'
import type { JournalEntry, TakeoverEntry, TransferEntry } from '../src/journal/journal.ts'
import { OwnershipService } from '../src/ownership/ownership-service.ts'
import type { PolicyParts } from '../src/ownership/policy-handlers.ts'
import { encodeRegionLease } from '../src/region-lease/region-lease.ts'
import { registerRegion } from '../src/region-lease/region-registry.ts'
import type { RegionSight } from '../src/takeover/authority.ts'
import type { TakeoverParts } from '../src/takeover/handlers.ts'
import { RegionVerbs } from '../src/takeover/region-verbs.ts'
import { forecastLoss, initialTakeover, TAKEOVER_TIMING } from '../src/takeover/takeover-core.ts'
import type { LossForecast, TakeoverWorld } from '../src/takeover/takeover-core.ts'
import type { TransferParts } from '../src/transfer/handlers.ts'
import type { RangeLoad } from '../src/transfer/plan-request.ts'
import { Transfers } from '../src/transfer/transfer-requests.ts'

/** For tests of handlers: a server of `us` with a global tier in memory. */

export const US = regionId('us')
export const EU = regionId('eu')
export const AP = regionId('ap')
export const CITIES = keyspaceName('cities')
export const call: Call = { signal: new AbortController().signal, caller: undefined }

/** What an operator sees of a healthy region. */
export function sightOf(region: RegionId, change: Partial<RegionSight> = {}): RegionSight {
  return {
    region,
    record: { term: 1n, counter: 40n, status: 'live', leaseMs: 9000 },
    verdict: 'renewing',
    stillMs: 700,
    provenVerdict: change.verdict ?? 'renewing',
    ...change,
  }
}

export function transferEntry(change: Partial<TransferEntry> = {}): TransferEntry {
  return {
    kind: 'transfer',
    operation: operationId('move-1'),
    opSeq: 1,
    keyspace: CITIES,
    rangeId: rangeId(1),
    source: US,
    target: EU,
    generation: 1n as TransferEntry['generation'],
    phase: 'prepare',
    reason: 'upgrade',
    startedWallMs: 1000,
    updatedWallMs: 1000,
    note: '',
    ...change,
  }
}

export function takeoverEntry(region: RegionId, term: bigint, change: Partial<TakeoverEntry> = {}): TakeoverEntry {
  return {
    kind: 'takeover',
    operation: takeoverOperation(region, term),
    region,
    term,
    authority: 'us.test:1',
    elect: 7n as Revision,
    counter: 40n,
    waitedMs: 9432,
    forced: false,
    observedWallMs: 1000,
    updatedWallMs: 12_000,
    ranges: 3,
    left: 0,
    phase: 'done',
    note: 'all to eu',
    ...change,
  }
}

export async function openOperationRig() {
  const cluster = new MemoryCluster({ members: ['us', 'eu', 'ap'] })
  const store = new MemoryStore(cluster)
  const { signal } = call
  await bootstrapGlobal(store, signal)
  for (const region of [US, EU, AP]) {
    await registerRegion(store, { region, displayName: region.toUpperCase(), servers: [`${region}.test:1`] }, signal)
  }
  const clock = systemClock
  const options = { clock, log: silentLogger, random: () => 0.5 }
  const mirror = await Mirror.open(store, { ...options, prefixes: GLOBAL_MIRROR_PREFIXES }, signal)
  const globalView = new GlobalView(mirror)
  const hlc = new HybridClock({ origin: 'us', physical: new ManualWall(1_800_000_000_000) })
  const ownership = new OwnershipService({ ...options, store, view: globalView, hlc })

  const put = async (key: string, value: Uint8Array | string): Promise<void> => {
    const { revision } = await store.txn(
      { guards: [], operations: [{ kind: 'put', key, value: Buffer.from(value) }] },
      signal,
    )
    await mirror.waitFor(revision, signal)
  }
  const remember = (entry: JournalEntry): Promise<void> => put(journalKey(entry.operation), encodeJournal(entry))

  const sights = new Map([US, EU, AP].map((region) => [region, sightOf(region)]))
  const copied = new Map<number, ReadonlySet<RegionId>>()
  const loads = new Map<RangeDescriptor['rangeId'], RangeLoad>()
  const wallMs = (): number => 1_800_000_000_000
  const standbyFacts = (range: number, region: RegionId) => ({ hasPage: copied.get(range)?.has(region) ?? true })
  const transfers = new Transfers({ store, view: globalView, ownership, wallMs })
  const silent = new Set<string>()
  const verbs = new RegionVerbs({
    store,
    view: globalView,
    hlc,
    address: 'us.test:1',
    standbyFacts,
    objection: (region) => {
      if (globalView.drained.has(region)) return 'is drained'
      return sights.get(region)?.verdict === 'late' ? 'has a lease that is late' : undefined
    },
    clock,
    wallMs,
    // One shard per range, with one replica in each region.
    ports: {
      page: (range, region) => ({
        role: region === US ? 'owner' : 'standby',
        generation: globalView.range(range)?.generation ?? generation(1n),
        frozenFor: undefined,
        shards: [
          {
            shardId: shardId(range, 0),
            leader: undefined,
            replicas: [{ nodeId: nodeId(`${region}-n1`), address: `${region}-n1.test:1` }],
          },
        ],
      }),
      askPositions: (node, shards) =>
        silent.has(node.nodeId)
          ? Promise.reject(new MeridianError('UNAVAILABLE', 'nobody there'))
          : Promise.resolve(
              shards.map((shard) => ({
                shardId: shard,
                lastIndex: 7n,
                lastToken: ZERO_TOKEN,
                commitIndex: 7n,
                installing: false,
              })),
            ),
    },
  })
  for (const region of [US, EU, AP]) {
    await put(regionLeaseKey(region), encodeRegionLease({ term: 1n, counter: 40n, status: 'live', leaseMs: 9000 }))
  }
  const forecast = (region: RegionId): LossForecast | undefined => {
    const nowMs = clock.nowMs()
    const watches = new Map(
      [...sights].map(([each, { record, stillMs }]) => {
        const sinceMs = nowMs - stillMs
        return [each, { record, modRevision: 1n as Revision, sinceMs, renewedMs: sinceMs, movedMs: sinceMs }]
      }),
    )
    const state = { ...initialTakeover(TAKEOVER_TIMING), watches }
    const world: TakeoverWorld = {
      viewRevision: globalView.revision,
      ranges: globalView.ranges.list(),
      drained: globalView.drained,
      removed: new Set(),
      clusterVersion: globalView.clusterVersion,
      holds: globalView.budgetHolds,
      unreadableHolds: [],
      journal: globalView.journal,
      standbyFacts,
      importance: () => 0,
    }
    return forecastLoss(state, region, world, nowMs)
  }
  // Plans count the shards of a page and read nothing else of it.
  const page = { shards: [{ shardId: shardId(rangeId(1), 0) }] } as unknown as Page
  const parts: EvacuationParts & TakeoverParts & TransferParts & PolicyParts = {
    clock,
    globalView,
    ownership,
    transfers,
    evacuations: new Evacuations({ store, view: globalView, ownership, hlc, wallMs }),
    jobs: new Jobs({ store, view: globalView, ownership, kinds: [], hlc, wallMs }),
    verbs,
    authority: { regions: () => [...sights.values()], forecast, catchUp: () => Promise.resolve() },
    globalStore: store,
    nodesOf: () => [],
    probes: { own: EU, fromHere: () => Promise.resolve([]), from: () => Promise.resolve([]) },
    copies: {
      ownerPage: () => page,
      standbyFacts,
      load: (range) => loads.get(range),
      commitFloorMs: () => 70.5,
    },
    wallMs,
  }
  return {
    parts: () => parts,
    cluster,
    store,
    hlc,
    ownership,
    globalView,
    silent,
    sights,
    loads,
    copied,
    remember,
    /** Creates the ranges of `cities`, split at these keys. All are open and belong to `us`. */
    cities: async (...at: string[]): Promise<void> => {
      let id = 0
      const next = (): OperationId => operationId(`setup-${(id += 1)}`)
      const { signal: abort } = call
      await ownership.mutate(
        next(),
        { kind: 'create-keyspace', keyspace: CITIES, owner: US, standbys: [EU, AP] },
        abort,
      )
      if (at.length > 0) {
        await ownership.mutate(next(), { kind: 'split', keyspace: CITIES, at: at.map(keyOfText) }, abort)
      }
      const openings = ['', ...at].map((start) => ({ start: keyOfText(start), bounds: [] }))
      await ownership.mutate(next(), { kind: 'activate', keyspace: CITIES, openings }, abort)
      await ownership.catchUp(abort)
    },
    [Symbol.asyncDispose]: async () => {
      await mirror[Symbol.asyncDispose]()
      await cluster[Symbol.asyncDispose]()
    },
  }
}
