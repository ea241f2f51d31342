import { RolloutTarget } from '@meridian/agent'
import type { SubjectHandler } from '@meridian/agent'
import {
  bootstrapGlobal,
  GLOBAL_MIRROR_PREFIXES,
  GlobalView,
  JobDriver,
  Jobs,
  OwnershipService,
  registerRegion,
} from '@meridian/global'
import { HybridClock } from '@meridian/hlc'
import { LinkedAbort, silentLogger, systemClock } from '@meridian/loop'
import { RolloutServiceDefinition } from '@meridian/protocol'
import { Rollouts, rolloutServices, schemaGate } from '@meridian/region-server'
import { clientOf } from '@meridian/rpc'
import type { Channel, Service, ServiceDefinition } from '@meridian/rpc'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { Mirror } from '@meridian/store/mirror'
import { encodeSettings, MeridianError, SETTINGS_KEY } from '@meridian/topology'
import type { NodeId, NodeRecord, Page, RangeId, RegionId, Revision } from '@meridian/topology'

const means = { clock: systemClock, log: silentLogger, random: Math.random }
const NO_REPORT = { failed: () => {}, worked: () => {} }
const modRevision = 1n as Revision

/** A region of a `RolloutWorld`. Its nodes and pages are given, and not run by a controller. */
class PlayedRegion {
  readonly cluster = new MemoryCluster()
  readonly store = new MemoryStore(this.cluster)
  readonly nodes = new Map<NodeId, { readonly node: NodeRecord; readonly modRevision: Revision }>()
  readonly pages = new Map<RangeId, { readonly page: Page; readonly modRevision: Revision }>()
  services: readonly Service[] = []
  /** Aborts when its server stops. */
  term = new AbortController()
  #records: readonly NodeRecord[] | undefined

  nodeRecords(): readonly NodeRecord[] {
    return (this.#records ??= Array.from(this.nodes.values(), ({ node }) => node))
  }

  setNode(node: NodeRecord): void {
    this.nodes.set(node.nodeId, { node, modRevision })
    this.#records = undefined
  }

  setPage(page: Page): void {
    this.pages.set(page.rangeId, { page, modRevision })
  }
}

/** The real job, services and targets of rollouts in one process, with stores in memory and calls without a network. */
export async function openRolloutWorld(names: readonly RegionId[]) {
  const closing = new AbortController()
  const signal: AbortSignal = closing.signal
  const cluster = new MemoryCluster()
  const store = new MemoryStore(cluster)
  await bootstrapGlobal(store, signal)
  const settings = {
    regionLeaseMs: 9000,
    nodeLeaseMs: 4000,
    maxClockOffsetMs: 500,
    moratorium: false,
    clusterVersion: 7,
    earlier: [],
  }
  await store.txn(
    { guards: [], operations: [{ kind: 'put', key: SETTINGS_KEY, value: encodeSettings(settings) }] },
    signal,
  )
  for (const region of names)
    await registerRegion(store, { region, displayName: region, servers: [`${region}:1`] }, signal)
  const mirror = await Mirror.open(store, { ...means, prefixes: GLOBAL_MIRROR_PREFIXES }, signal)
  const view = new GlobalView(mirror)
  const hlc = new HybridClock({ origin: 'world', physical: { nowMs: Date.now } })
  const ownership = new OwnershipService({ ...means, store, view, hlc })
  const regions = new Map(names.map((region) => [region, new PlayedRegion()]))
  const running: Promise<unknown>[] = []
  /** Regions whose lease is overdue. */
  const lost = new Set<RegionId>()
  const time = { aheadMs: 0 }
  const wallMs = (): number => Date.now() + time.aheadMs

  const regionOf = (name: string): PlayedRegion => {
    const found = regions.get(name as RegionId)
    if (found === undefined) throw new Error(`there is no region ${name}`)
    return found
  }
  const channels = new Map(
    [...regions].map(([region, played]) => [`${region}:1`, directChannel(`${region}:1`, played)]),
  )
  const pool = {
    channel: (address: string): Channel => channels.get(address) ?? directChannel(address, new PlayedRegion()),
  }
  const nodesOf = (region: RegionId) => regionOf(region).nodeRecords()
  const gate = schemaGate(store, view, { nodesOf, pageOf: (range, region) => regionOf(region).pages.get(range)?.page })

  /** Starts the server of a region, with an empty memory. */
  const start = (region: RegionId) => {
    const played = regionOf(region)
    const term = (played.term = new LinkedAbort(signal))
    const shared = { region, globalView: view, regionView: played, ownership }
    const rollouts = new Rollouts({
      ...shared,
      ...means,
      regionStore: played.store,
      pool,
      wallMs,
      schemaGate: gate,
      isLost: (of) => lost.has(of),
    })
    const jobs = new Jobs({ store, view, ownership, kinds: [rollouts.kind], hlc, wallMs })
    const parts = {
      ...shared,
      jobs,
      rollouts,
      nodesOf,
      controller: { controllerAddress: undefined },
      isLarge: () => false,
    }
    played.services = rolloutServices(() => parts)
    const driver = new JobDriver({ ...means, store, view, ownership, jobs })
    running.push(
      rollouts.lead(term.signal),
      rollouts.keepTexts(term.signal, NO_REPORT),
      driver.run(rollouts.kind, { ...means, value: `${region}:1`, ttlMs: 60_000 }, term.signal),
    )
    return parts
  }
  const servers = new Map(names.map((region) => [region, start(region)]))

  return {
    store,
    view,
    time,
    lost,
    signal,
    servers,
    regionOf,
    /** Of the first region. */
    api: clientOf(RolloutServiceDefinition, pool.channel(`${names[0]}:1`)),
    call: { timeoutMs: 60_000, signal },
    catchUp: () => ownership.catchUp(signal),
    stop: (region: RegionId): void =>
      regionOf(region).term.abort(new MeridianError('UNAVAILABLE', `${region} has stopped`)),
    start: (region: RegionId): void => void servers.set(region, start(region)),
    /** Returns what ends the target. */
    follow(
      region: RegionId,
      as: ConstructorParameters<typeof RolloutTarget>[0]['as'],
      kinds: Readonly<Record<string, SubjectHandler>>,
    ): () => void {
      const life = new LinkedAbort(signal)
      running.push(new RolloutTarget({ ...means, as, kinds, pool, servers: [`${region}:1`] }).run(life.signal))
      return () => life.abort(new Error('the target has ended'))
    },
    async [Symbol.asyncDispose](): Promise<void> {
      closing.abort(new Error('the world has ended'))
      await Promise.allSettled(running)
      view[Symbol.dispose]()
      await using all = new AsyncDisposableStack()
      for (const each of [cluster, ...regions.values().map((played) => played.cluster), mirror]) all.use(each)
    },
  }
}

export type RolloutWorld = Awaited<ReturnType<typeof openRolloutWorld>>

function directChannel(address: string, region: PlayedRegion): Channel {
  const call = (service: ServiceDefinition, method: object, request: unknown, signal: AbortSignal | undefined) => {
    const name = Object.keys(service.methods).find((each) => service.methods[each] === method) ?? ''
    const handler = region.services.find(({ definition }) => definition === service)?.handlers[name]
    if (handler === undefined || region.term.signal.aborted)
      throw new MeridianError('UNAVAILABLE', `${address} does not answer`)
    return handler(request, { signal: signal ?? region.term.signal, caller: undefined })
  }
  // Each method gets its own handler, so the answer has its type.
  return {
    address,
    unary: (service, method, request, { signal }) => Promise.try(() => call(service, method, request, signal)) as never,
    stream: (service, method, request, { signal }) => call(service, method, request, signal) as never,
    [Symbol.asyncDispose]: () => Promise.resolve(),
  }
}
