import { createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { requester } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { eventsOf, hostClock, Recorder } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import { WorldWitnesses } from '@meridian/history/witness'
import type { RegionStores } from '@meridian/history/witness'
import { keyspaceName, MeridianError, messageOf, RELEASE } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { deploymentFaults } from '../faults/deployment-faults.ts'
import type { LabFault, Promotion, StartFault } from '../faults/fault.ts'
import { allowDrills, beginDrill } from '../faults/session.ts'
import type { Drill } from '../file/drill-file.ts'
import { isFault } from '../file/step-kinds.ts'
import { judgeDrill } from '../result/judge-drill.ts'
import { HISTORY_FILE } from '../result/drill-result.ts'
import type { DrillResult } from '../result/drill-result.ts'
import { writeReports } from '../result/write-reports.ts'
import { waitUntil } from '../wait-until.ts'
import { withWorkloadFor } from '../workload/choose-workload.ts'
import { openWorkload, removeWorkload } from '../workload/open-workload.ts'
import type { Workload } from '../workload/workload.ts'
import { Cluster } from './cluster.ts'
import { until } from './conditions.ts'
import type { Freezes } from './freezes.ts'
import { recordMoves } from './moved-tenants.ts'
import { Observer } from './observer.ts'
import { OpenFaults } from './open-faults.ts'
import { underCheck } from './own-check.ts'
import { keepProbing, playDrill } from './play-drill.ts'
import { stepFor } from './play-step.ts'
import { statePolicy } from './policy.ts'
import { postgresVersions } from './postgres-versions.ts'
import { lastingObstaclesTo, predictionOf, regionsHit, regionUnderTest, whatIf } from './preflight.ts'
import { Pulse } from './pulse.ts'
import { watchOutages } from './real-tenants.ts'
import type { Stage } from './stage.ts'

/** Writes without a fault, to compare with, ms. */
const BASELINE_MS = 3000
const FLUSH_EVERY_MS = 1000
const RENEWAL_MS_MAX = 8000
const WITNESS_END_MS_MAX = 30_000

export interface DrillOrder {
  readonly drill: Drill
  /** Gets the history and the reports. */
  readonly folder: string
  readonly acceptLoss: boolean
  readonly seed: number
  /** The arguments that repeat it. */
  readonly command: readonly string[]
  /** The cluster, for people. */
  readonly label: string
  /** Undefined on a deployment. */
  readonly inLab: StartFault<LabFault | Promotion> | undefined
  /** Of a lab that was started for this drill. It ends with the drill, so nothing is removed from it. */
  readonly stores: readonly RegionStores[] | undefined
}

/**
 * Runs a drill against the cluster of `context`, and writes its reports.
 *
 * @throws MeridianError if it cannot begin. From its first step on, it has a result.
 */
export async function runDrill(context: CommandContext, given: DrillOrder): Promise<DrillResult> {
  await using cluster = await Cluster.open(context)
  const order = { ...given, drill: await withWorkloadFor(context, given.drill, cluster) }
  const { drill, folder, acceptLoss, inLab } = order
  const region = await regionUnderTest(context, drill, cluster)
  cluster.avoid(region)
  const isLab = inLab !== undefined
  const terms = { isLab, acceptLoss, isOwnLab: order.stores !== undefined }
  const obstacles = await lastingObstaclesTo(context, cluster, drill, region, terms)
  if (obstacles.length > 0) throw new MeridianError('REGION_BUSY', `the drill cannot begin:\n${obstacles.join('\n')}`)
  if (isLab) await allowDrills(context, cluster.places[0])
  const id = keyspaceName(`drill-${randomBytes(4).toString('hex')}`)
  const faults = [...new Set(drill.steps.map((step) => stepFor(step, isLab).name).filter(isFault))]
  const digest = createHash('sha256').update(JSON.stringify(drill)).digest('hex')
  const asked = {
    id,
    name: drill.name,
    region,
    otherRegions: regionsHit(drill, cluster, region).filter((each) => each !== region),
    digest,
    faults,
    acceptLoss: acceptLoss || isLab,
  }
  const session = await beginDrill(context, cluster.places, asked)
  // What follows is also done after Ctrl-C.
  const afterwards = { ...context, signal: AbortSignal.any([]) }
  const warn = (what: string) => (error: unknown) =>
    context.terminal.note(`${what}: ${messageOf(error)}; finish with: meridian drill cleanup`)
  let outcome: Parameters<typeof session.end>[0] = { verdict: 'stopped', recoveryMs: null, rehearsed: false }
  try {
    context.terminal.note(`${drill.name} tests ${region}, as operation ${id}`)
    const history = await record(context, order, { id, cluster, region, lost: session.lost })
    const result = judgeDrill(history)
    outcome = { verdict: result.verdict, recoveryMs: result.recoveryMs, rehearsed: hasLeft(history, region) }
    await writeReports(result, folder)
    return result
  } finally {
    // The servers delete a keyspace of the drill. Its rows in a database are the runner's to remove.
    if (order.stores === undefined && drill.workload.kind === 'postgres')
      await removeWorkload(afterwards, cluster.places, id).catch(warn("the drill's rows are not removed"))
    await session.end(outcome).catch(warn('the servers did not hear that the drill has ended'))
  }
}

/** Whether the region has lost its range, by a takeover or an evacuation. */
const hasLeft = (history: readonly HistoryEvent[], region: RegionId): boolean =>
  eventsOf(history, 'drill.seen').some(
    ({ what, subject, to }) =>
      what === 'operation' &&
      to === 'done' &&
      ['takeover', 'evacuate'].some((kind) => subject.startsWith(`${kind} ${region} `)),
  )

interface Begun {
  readonly id: KeyspaceName
  readonly cluster: Cluster
  readonly region: RegionId
  readonly lost: AbortSignal
}

async function record(context: CommandContext, order: DrillOrder, begun: Begun): Promise<readonly HistoryEvent[]> {
  const { drill, stores, seed } = order
  const { id, cluster, region } = begun
  const { terminal, clock } = context
  const signal = AbortSignal.any([context.signal, begun.lost])
  await using recorder = new Recorder(hostClock)
  await recorder.writeTo(join(order.folder, HISTORY_FILE))
  recorder.record({ kind: 'proc.start' })
  const { processes } = await cluster.ask(signal, ({ operations }, call) => operations.upgrade(call))
  const versionsIn = (each: RegionId): string =>
    [...new Set(processes.filter((process) => process.region === each).map(({ version }) => version))].join(', ')
  const databases = drill.workload.kind === 'postgres' ? await postgresVersions(context) : {}
  const releases = [...new Set(Object.values(databases))]
  if (releases.length > 0) terminal.note(`the databases run ${releases.join(' and ')}`)
  recorder.record({
    kind: 'drill.begin',
    id,
    drill,
    region,
    regions: cluster.regions,
    setting: order.inLab === undefined ? 'deployment' : 'lab',
    cluster: order.label,
    startedAt: context.now().toISOString(),
    requester: requester(),
    reason: context.options.reason,
    versions: {
      runner: RELEASE.version,
      ...Object.fromEntries(cluster.regions.map((each) => [each, versionsIn(each)])),
      ...databases,
    },
    seed,
    command: order.command,
    witnessed: stores !== undefined,
  })
  await using witnesses = stores && (await WorldWitnesses.open({ regions: stores }, recorder, clock))
  const { from, ...spec } = drill.workload
  const [first = cluster.places[0], ...rest] = cluster.places.toSorted(
    (a, b) => Number(a.region === region) - Number(b.region === region),
  )
  const clients =
    from === 'all' ? cluster.regions : from.map((each) => (each === '$region' ? region : cluster.known(each)))
  terminal.note(`starting the workload: ${spec.kind}, ${spec.rate} writes/s`)
  const places = [first, ...rest] as const
  await using workload = await openWorkload({ spec, id, places, from: [...new Set(clients)], seed, recorder, context })
  const own = workload.layout.keyspace === id ? id : undefined
  const scope = { own, isLab: order.inLab !== undefined, isOwnLab: stores !== undefined }
  await using _policy = await statePolicy(context, cluster, drill, scope)
  const recordOutages = await watchOutages(context, cluster, recorder)
  const freezes = await underLoad(context, order, begun, recorder, workload)
  if (signal.aborted) return recorder.events
  terminal.note('reading what is stored')
  try {
    try {
      await workload.finish(signal)
    } finally {
      await recordOutages(signal)
      await recordMoves({ ...context, signal }, cluster, recorder, freezes)
    }
    await witnesses?.finish(AbortSignal.any([signal, AbortSignal.timeout(WITNESS_END_MS_MAX)]))
  } catch (error) {
    // The servers may have ended the drill, which its next renewal shows.
    await clock.sleep(RENEWAL_MS_MAX, signal).catch(() => {})
    if (signal.aborted) {
      recorder.record({ kind: 'drill.end', outcome: 'stopped', why: messageOf(signal.reason) })
      return recorder.events
    }
    // The claims that need it stay unknown.
    terminal.note(`not everything could be read: ${messageOf(error)}`)
  }
  recorder.record({ kind: 'proc.end' })
  return recorder.events
}

async function underLoad(
  context: CommandContext,
  order: DrillOrder,
  begun: Begun,
  recorder: Recorder,
  workload: Workload,
): Promise<Freezes> {
  const { drill, inLab } = order
  const { id, cluster, region } = begun
  const { clock, terminal } = context
  const stopping = new AbortController()
  const stop = (reason: unknown): void => stopping.abort(reason)
  const outside = AbortSignal.any([context.signal, begun.lost])
  outside.throwIfAborted()
  outside.addEventListener('abort', () => stop(outside.reason))
  workload.broken.catch(stop)
  const { signal } = stopping
  await using observer = new Observer(cluster, workload, recorder, clock)
  observer.broken.catch(stop)
  observer.repeat(FLUSH_EVERY_MS, () => recorder.flush())
  workload.start()
  await waitUntil({ clock, signal, printer: terminal }, 'the first look at the cluster', () => observer.isReady)
  const { key } = workload.keysOf(region)
  const [heir, third] = observer.ranges.findLast(({ start }) => start <= key)?.standbys ?? []
  if (heir === undefined) throw new MeridianError('NOT_ENOUGH_NODES', 'a drill needs at least two regions')
  const stage: Stage = {
    id,
    drill,
    context,
    cluster,
    recorder,
    workload,
    observer,
    pulse: new Pulse(recorder, workload.layout),
    faults: new OpenFaults(recorder, clock, stop),
    background: new Map(),
    regions: { $region: region, $heir: heir, $third: third },
    inLab,
    fromInside: deploymentFaults(context, cluster.places, id),
    before: {},
  }
  if (drill.objectives.controlRecoveryTime !== undefined) keepProbing(stage)
  await until(stage, 'writes-again', signal)
  await clock.sleep(BASELINE_MS, signal)
  recorder.record(predictionOf(await whatIf(cluster, region, signal)))
  await underCheck(stage, stop, outside, () => playDrill(stage, stopping, outside))
  // The last transfer may have ended since the last look. Without this one, its freeze stays unknown.
  await observer.lookAtOperations(outside).catch(() => {})
  return observer.freezes
}
