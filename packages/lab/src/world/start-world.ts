import { flushCompileCache } from 'node:module'
import { dirname, join, resolve } from 'node:path'

import {
  checkPorts,
  CONFIG_ERROR_EXIT,
  leftoverNote,
  loadRegionFolder,
  loadTopology,
  lockWorld,
  logFolder,
  logTail,
  privateFolder,
  render,
  Supervisor,
  watchDisk,
  writeRendered,
} from '@meridian/deploy'
import type { ExitPolicy, RegionFolder, SupervisorEvent, Topology } from '@meridian/deploy'
import type { Promotion } from '@meridian/drill/faults/fault'
import { STOP_LEASE_MS } from '@meridian/global'
import { systemClock } from '@meridian/loop'
import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'

import { openDoor } from '../faults/door.ts'
import { Faults } from '../faults/faults.ts'
import { ProcessFaults } from '../faults/process-faults.ts'
import { promoteStandby } from '../faults/promotion.ts'
import { startLab } from '../lab.ts'
import type { Lab } from '../lab.ts'
import { assertSupportedSystem } from '../supported-system.ts'
import { programsFor, startDatabases } from './databases.ts'
import { deriveTopology, gatewayForwardUrl, labPorts, worldPortUses } from './derive-topology.ts'
import type { WorldShape } from './derive-topology.ts'
import { etcdStatuses, leaderAmong } from './etcd-leader.ts'
import { globalLeader } from './global-leader.ts'
import { calibrated, canaries } from './links-check.ts'
import { Steps } from './progress.ts'
import type { WorldProgress } from './progress.ts'
import { missingAfter, readiness } from './readiness.ts'
import { ExitListeners, RunningWorld } from './running-world.ts'
import { startSideBySide } from './side-by-side.ts'
import { loadSiteWan } from './sites.ts'
import { stopInOrder } from './stop-in-order.ts'
import { until } from './until.ts'
import { removeWorldFile, writeWorldFile } from './world-file.ts'
import { beganInsecure, beginFolder, folderState, refuseForeignFolder, worldPaths } from './world-folder.ts'
import { worldProcesses } from './world-processes.ts'
import type { ProcessKind, WorldProcessSpec } from './world-processes.ts'
import { certificatesIn, worldCertificates } from './world-certificates.ts'
import { worldRegion } from './world-region.ts'
import type { World, WorldRegion } from './world.ts'

export interface WorldBinaries {
  readonly etcd: string
  readonly natsServer: string
  readonly toxiproxy: string
  readonly node: string
  /** The program with the commands `server` and `node`. */
  readonly main: string
}

export interface WorldOptions extends Omit<WorldShape, 'certificates'> {
  /** `regions/topology.yaml`; its `wan` names the file with the round trips, in the same folder. */
  readonly topologyFile: string
  /** Empty, missing, or the folder of an earlier world with the same regions and ports. */
  readonly dataDir: string
  /** Empty `dataDir` first, if it belongs to a world. */
  readonly fresh: boolean
  /** Plain text instead of TLS. A world that began with plain text keeps it, because etcd stores addresses with the data. */
  readonly insecure?: boolean
  readonly binaries: WorldBinaries
  /** What happens after an unexpected exit of a node; other processes are always restarted. Default `restart`. */
  readonly nodeRestart?: ExitPolicy
  /** Start only these kinds of processes. Default: all. */
  readonly only?: readonly ProcessKind[]
  /** Samples per ordered pair in the calibration. */
  readonly calibrationSamples?: number
  /**
   * Called repeatedly for each region when its processes run. Returns undefined while the region does not serve, else
   * the names of its missing processes. An exception means "not yet".
   */
  readonly lacking?: (region: WorldRegion) => Promise<readonly string[] | undefined>
  readonly progress?: (event: WorldProgress) => void
  /** Aborts the start; everything that was started is stopped before the rejection. */
  readonly signal?: AbortSignal
}

/** A start is given up when nothing has advanced for so long, ms. */
const STILL_MS_MAX = 60_000
const READY_MS_MAX = 60_000
/** When a majority serves, an earlier world waits this long for the rest, ms: a part of it may be lost for good. */
const REST_MS_MAX = 10_000

/**
 * Runs a world on this machine: all regions, with links between them that are measured and tested before use.
 * Everything listens on loopback.
 *
 * @throws MeridianError INVALID_ARGUMENT, CONFIG_INVALID, REGION_UNKNOWN, WORLD_IN_USE, PORT_IN_USE (with every port),
 * TOOL_MISSING, CALIBRATION_FAILED, LINK_LEAK, UNAVAILABLE (a process did not become ready; with the last lines of its
 * log) or INTERRUPTED; nothing is left running.
 */
export async function startWorld(options: WorldOptions): Promise<World> {
  assertSupportedSystem()
  const { progress = () => {}, signal = new AbortController().signal } = options
  const dataDir = resolve(options.dataDir)
  const paths = worldPaths(dataDir)
  const steps = new Steps(progress, () => systemClock.nowMs())
  const note = (text: string) => steps.note(text)
  const unlessAborted = () => {
    if (signal.aborted) throw new MeridianError('INTERRUPTED', 'interrupted while the cluster was starting')
  }

  const isInsecure = options.insecure === true || (!options.fresh && (await beganInsecure(dataDir)))
  const topology = deriveTopology(await loadTopology(options.topologyFile), {
    ...options,
    certificates: isInsecure ? undefined : certificatesIn(paths.certs),
  })
  if (topology.wan === undefined)
    throw new MeridianError('CONFIG_INVALID', `${options.topologyFile} needs "wan": the round trips to emulate`)
  const matrix = await loadSiteWan(join(dirname(options.topologyFile), topology.wan), topology)
  // A region without round trips is refused before anything is changed.
  const ids = topology.regions.map((region) => matrix.region(region.id).id)
  const ports = labPorts(topology)
  await using started = new AsyncDisposableStack()

  const { lock, state } = await steps.step('folder', `data folder ${dataDir}`, async () => {
    await refuseForeignFolder(dataDir)
    const taken = started.use(await lockWorld(dataDir))
    if (taken.ended.length > 0) note(leftoverNote(taken.ended))
    // A killed earlier run may have left this file. Clients must not use it until this world runs.
    await removeWorldFile(dataDir)
    const found = await folderState(dataDir, topology, options.fresh)
    const text = found === 'new' ? 'empty' : 'keeps the data of an earlier run'
    if (isInsecure) note('plain text: every program on this machine can read and change everything')
    return { result: { lock: taken, state: found }, text }
  })

  await steps.step('ports', 'ports', async () => {
    const uses = worldPortUses(topology, ports)
    await checkPorts(uses).catch((error: unknown) => {
      throw state === 'kept' ? boundToPorts(error, dataDir) : error
    })
    return { result: undefined, text: `${uses.length} are free, from ${topology.basePort}` }
  })
  // Written only after the port check: the folder must not record ports that it never used.
  if (state === 'new') await beginFolder(dataDir, topology)
  started.use(watchDisk(dataDir, note))
  unlessAborted()

  // Takes as long as the start of the WAN, so both run together. It must not run while links are measured.
  const issuing = worldCertificates(paths.certs, topology)
  const issued = issuing.catch(() => undefined)
  started.defer(async () => (await issued)?.[Symbol.dispose]())
  const folders = await steps.step('render', 'configuration of the regions', async () => {
    await writeRendered(
      paths.regions,
      render(topology, { gatewayUrl: (source, target) => gatewayForwardUrl(ports, source, target) }),
    )
    const loaded = new Map<string, RegionFolder>()
    for (const id of ids) {
      loaded.set(id, await loadRegionFolder(join(paths.regions, id)))
      await privateFolder(paths.state(id))
      await privateFolder(logFolder(paths.state(id)))
    }
    return { result: loaded, text: paths.regions }
  })
  unlessAborted()

  const lab = await steps.step('wan', 'the WAN', async () => {
    const toxiproxyBinary = options.binaries.toxiproxy
    // An abort does not interrupt this call. Every process that it starts must be known, so that it can be stopped.
    const running = started.use(
      await startLab({ regions: ids, matrix, ports, logDir: paths.wan, toxiproxyBinary, env: lock.mark }),
    )
    await issuing
    return { result: running, text: `${ids.length * (ids.length - 1)} links` }
  })
  const tls = await issuing

  const calibration = await steps.step('calibrate', 'measuring every link', async () => {
    const { calibrationSamples: samples } = options
    const result = await calibrated(lab, { ...(samples === undefined ? {} : { samples }), signal, note })
    progress({ kind: 'calibrated', calibration: result })
    return { result, text: `${result.rows.length} ordered pairs are within 2 ms + 2 %` }
  })

  // The databases and etcd start meanwhile.
  const linksChecked = steps.step('canary', 'testing that links can be cut', async () => {
    const reports = await canaries(lab, { signal, report: (report) => progress({ kind: 'canary', report }) })
    return { result: undefined, text: `nothing crossed ${reports.length} cut pairs, all healed` }
  })
  linksChecked.catch(() => {})

  // Otherwise, at a first run, each process compiles the modules that this one has loaded.
  flushCompileCache()
  const exits = new ExitListeners()
  const onEvent = (event: SupervisorEvent) => {
    // A note has told of the kill, and the log has nothing to add.
    if (event.kind !== 'exited' || !faults.isKilled(event.name)) progress({ kind: 'process', event })
    exits.hear(event)
    if (event.kind === 'started') faults.hearStart(event.name)
  }
  const processes = allProcesses(options, topology, folders, lab, dataDir, lock.mark)
  const spareAt = processes.findLastIndex(({ kind, region }) => kind === 'node' && region === ids[0])
  const [spare] = options.spareNode === true ? processes.splice(spareAt, 1) : []
  const regions = topology.regions.map((each) => {
    const region = worldRegion(each, matched(folders, each.id), lab.egressUrl(each.id), tls)
    return { ...region, nodes: region.nodes.filter(({ processName }) => processName !== spare?.spec.name) }
  })
  const supervisor = started.use(new Supervisor({ onEvent }))
  started.defer(() => stopInOrder(supervisor, processes, () => etcdLeaders(regions)))
  const promote = async (promotion: Promotion) => {
    const database = regions.find(({ id }) => id === promotion.region)?.database
    if (database === undefined || options.postgres === undefined) throw new Error('assertion: no database to promote')
    const { bin } = await programsFor({ dataDir, topology }, options.postgres.programs)
    const folder = join(paths.state(promotion.region), 'postgres')
    return promoteStandby({ database, folder, bin, supervisor, processes }, promotion)
  }
  const processFaults = new ProcessFaults(supervisor, processes, regions)
  const faults: Faults = started.use(new Faults({ regions, links: lab.links, processes: processFaults, promote, note }))
  const databases = await startDatabases({ ...options, dataDir, topology, supervisor, steps, env: lock.mark, signal })
  await steps.step('regions', 'starting all regions in parallel', async () => {
    const failed = await startSideBySide(supervisor, processes, { linksChecked, tolerant: state === 'kept', signal })
    processes.push(...databases)
    for (const [region, error] of failed) {
      note(`${region} did not start: ${messageOf(error)}`)
    }
    return { result: undefined, text: `${processes.length} processes` }
  })

  const statuses = () => supervisor.list()
  if (processes.some((each) => each.kind === 'etcd')) {
    await steps.step('leader', 'waiting for a leader of the global tier', async () => {
      const leader = await until('the global tier has no leader', STILL_MS_MAX, statuses, signal, () =>
        globalLeader({ regions }),
      )
      return { result: undefined, text: `${leader} is the leader` }
    })
  }
  started.use(await openDoor(dataDir, faults, note))
  const { lacking } = options
  if (lacking === undefined) started.use(await writeWorldFile(dataDir, regions))
  else {
    await steps.step('ready', 'waiting for the regions to serve', async () => {
      const look = () => {
        refuseBadConfig(supervisor, processes)
        return readiness(regions, supervisor.list(), lacking)
      }
      // A region that has lost its etcd first waits out its last lease, which the stop of the earlier world has lengthened.
      const stillMsMax = STILL_MS_MAX + (state === 'kept' ? STOP_LEASE_MS : 0)
      await until('no majority of the regions serves', stillMsMax, statuses, signal, async () => {
        const { serves, missing } = await look()
        if (serves) return true
        throw new Error(`missing: ${missing.join(', ')}`)
      })
      // Clients can work from here on; the missing parts are not needed for an answer.
      started.use(await writeWorldFile(dataDir, regions))
      // In a new world nothing is lost yet, so missing parts are only late.
      const missing = await missingAfter(look, state === 'new' ? READY_MS_MAX : REST_MS_MAX, signal)
      const text = missing.length === 0 ? 'all regions serve' : `serving without ${missing.join(', ')}`
      return { result: undefined, text }
    })
  }
  unlessAborted()
  const owned = started.move()
  const parts = { regions, lab, calibration, matrix, dataDir, faults, supervisor, processes, spare, exits, owned }
  return new RunningWorld(parts)
}

/** etcd members store each other's addresses with their data, so an existing world cannot change its ports. */
function boundToPorts(error: unknown, dataDir: string): unknown {
  if (!isMeridianError(error, 'PORT_IN_USE')) return error
  return new MeridianError(
    'PORT_IN_USE',
    `${error.message}\nthe cluster in ${dataDir} cannot change its ports: stop the processes that use them, or start a new cluster: ` +
      'meridian up --data OTHER-FOLDER --base-port PORT',
    { details: error.details, cause: error },
  )
}

function allProcesses(
  options: WorldOptions,
  topology: Topology,
  folders: ReadonlyMap<string, RegionFolder>,
  lab: Lab,
  dataDir: string,
  extraEnv: Readonly<Record<string, string>>,
): WorldProcessSpec[] {
  const { binaries, nodeRestart = 'restart', only } = options
  const { state } = worldPaths(dataDir)
  return topology.regions
    .flatMap(({ id: region }) =>
      worldProcesses({
        region,
        folder: matched(folders, region),
        stateDir: state(region),
        binaries,
        extraEnv,
        lab,
        nodeExit: nodeRestart,
      }),
    )
    .filter((each) => only === undefined || only.includes(each.kind))
}

/** Names of the processes that lead G or some E. */
async function etcdLeaders(regions: readonly WorldRegion[]): Promise<ReadonlySet<string>> {
  const voters = regions.flatMap(({ globalEtcd }) => (globalEtcd === undefined ? [] : [globalEtcd]))
  const leaders = [voters, ...regions.map((region) => region.regionEtcd)].map(async (cluster) => {
    const members = cluster.map((member) => ({ ...member, name: member.processName }))
    try {
      return [leaderAmong(await etcdStatuses(members), members.length).name]
    } catch {
      // Without a leader, no process waits for a transfer of leadership.
      return []
    }
  })
  return new Set((await Promise.all(leaders)).flat())
}

/** A process that refuses its configuration will never serve, so waiting is useless. */
function refuseBadConfig(supervisor: Supervisor, processes: readonly WorldProcessSpec[]): void {
  // For other processes this exit code has another meaning.
  const refused = `code ${CONFIG_ERROR_EXIT}`
  const judging = processes.filter(({ spec }) => spec.finalExits?.includes(CONFIG_ERROR_EXIT) === true)
  const names = new Set(judging.map(({ spec }) => spec.name))
  const refusing = supervisor.list().find(({ name, lastExit }) => lastExit === refused && names.has(name))
  if (refusing === undefined) return
  const { name, logFile } = refusing
  // Log records are JSON, one per line; other lines are meant for people.
  const told = logTail(logFile)
    .split('\n')
    .findLast((line) => !line.startsWith('{'))
  throw new MeridianError('CONFIG_INVALID', `${name} refuses its configuration (${logFile}): ${told ?? ''}`)
}

function matched(folders: ReadonlyMap<string, RegionFolder>, region: string): RegionFolder {
  const folder = folders.get(region)
  if (folder === undefined) throw new Error(`assertion: no folder of ${region}`)
  return folder
}
