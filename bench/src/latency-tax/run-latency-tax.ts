import { loadavg } from 'node:os'
import { join } from 'node:path'
import { calibratedRttMs, startLab } from '@meridian/lab'
import { WanMatrix } from '@meridian/deploy'
import type { World } from '@meridian/lab'
import { floorWithout } from '@meridian/tax'
import type { RttLookup } from '@meridian/tax'
import { MeridianError } from '@meridian/topology'
import type { CellLine, RunHeader } from '../report/report-input.ts'
import { directPortBase, proxiedPortBase, zeroLabPorts } from './bench-ports.ts'
import { BenchRig } from './bench-rig.ts'
import { ETCD_MEMBERS, openBenchWorld } from './bench-world.ts'
import type { BenchWorldOptions } from './bench-world.ts'
import { meanCalibration, newestCalibration } from './calibrations.ts'
import { cellLines } from './cell-lines.ts'
import { CellSeries } from './cell-series.ts'
import { machineFacts } from './machine-facts.ts'
import type { CellMeans } from './measure-cell.ts'
import { measureSlots, readSamples } from './measure-slots.ts'
import { ONE_DOWN_RUNS, OPERATION_RUNS } from './operations.ts'
import type { OpenOwnershipClient } from './ownership-client.ts'
import { startScratchCluster } from './scratch-cluster.ts'
import type { ProcessHost } from './scratch-cluster.ts'
import { raftTimers } from './world-files.ts'

export interface LatencyTaxRunOptions extends BenchWorldOptions {
  /** Samples of every run of every cell. */
  readonly samples: number
  /** Most measurements of rejected cells. Default: as many as there are cells. */
  readonly repeatsMax?: number
  readonly openClient: OpenOwnershipClient
  readonly openHost: () => ProcessHost
}

export interface LatencyTaxRun {
  readonly run: RunHeader
  readonly lines: readonly CellLine[]
}

/** Warm-up operations of every kind in every region, so that code is compiled and heaps have grown. */
const WARM_UP_SAMPLES = 50

/**
 * Compares control operations with the floor, for every region of the global leader and every client region. Also measures
 * raw etcd in the same world, at 0 ms through the same proxies, and without proxies.
 *
 * The 0 ms run has its own lab. If the delays were removed from the world's links instead, there would be three problems. The
 * timing of the measured leader would change. The run could not alternate with the delayed runs. And Toxiproxy may miss
 * existing connections when a toxic is added again.
 *
 * Everything is stopped before this resolves or rejects.
 *
 * @throws MeridianError as `startWorld` does; CALIBRATION_FAILED on a machine too busy to measure; INTERRUPTED
 */
export async function runLatencyTax(options: LatencyTaxRunOptions): Promise<LatencyTaxRun> {
  const { topology, matrix, samples, ratePerS, clock, signal, progress, binaries } = options
  const begunMs = clock.nowMs()
  const [loadAverage = 0] = loadavg()
  const ids = matrix.regionIds
  await using open = new AsyncDisposableStack()
  const { world, scratch } = await openBenchWorld(options, open)
  if (!world.calibration.ok) {
    throw new MeridianError('CALIBRATION_FAILED', 'the machine is too busy to measure anything on it')
  }
  progress('starting two raw clusters: without links, and over links of 0 ms')
  const zero = open.use(
    await startLab({
      regions: ids,
      matrix: withoutDistance(matrix),
      toxiproxyBinary: binaries.toxiproxy,
      ports: zeroLabPorts(options.basePort),
      logDir: join(scratch, 'zero-lab'),
    }),
  )
  const host = open.use(options.openHost())
  const cluster = { regions: ids, folder: scratch, etcd: binaries.etcd, ...raftTimers(matrix), host, signal }
  const [direct, proxied] = await Promise.all([
    startScratchCluster({ ...cluster, name: 'direct', portBase: directPortBase(options.basePort) }),
    startScratchCluster({ ...cluster, name: 'proxied', portBase: proxiedPortBase(options.basePort), lab: zero }),
  ])
  const rig = open.use(await BenchRig.open({ world, direct, proxied, openClient: options.openClient, clock }, signal))
  const machine = await machineFacts(scratch, await rig.etcdVersion(signal), clock)

  const means: CellMeans = {
    samples,
    periodMs: 1000 / ratePerS,
    clock,
    random: options.random,
    signal,
    leader: (each) => rig.leader(each),
    calibrate: () => world.lab.calibrate({ samples: options.calibrationSamples }),
    fsyncMs: machine.fsyncP50Ms,
  }
  progress('warming up')
  await Promise.all(ids.map((id) => measureSlots({ ...means, slots: rig.slotsIn(id), samples: WARM_UP_SAMPLES })))

  const lines: CellLine[] = []
  const { repeatsMax = ids.length ** 2 } = options
  const moveLeader = (region: string) => rig.moveLeaders(region, signal)
  const series = new CellSeries({ means, repeatsMax, moveLeader, progress }, await means.calibrate())
  const { calibrations } = series
  for (const leaderRegion of ids) {
    await rig.moveLeaders(leaderRegion, signal)
    for (const clientRegion of ids) {
      const plan = { topology, regions: ids, leaderRegion, clientRegion, down: [], slots: rig.slotsIn(clientRegion) }
      const own = cellLines(await series.measure(plan), OPERATION_RUNS)
      lines.push(...own)
      progress(cellLine(own[0]))
    }
  }
  const oneDown = await measureOneDown({ options, world, rig, series })
  lines.push(...oneDown.lines)

  const run: RunHeader = {
    kind: 'run',
    topology,
    commit: options.commit,
    date: options.date,
    machine,
    parameters: {
      samples,
      ratePerS,
      warmUpSamples: WARM_UP_SAMPLES,
      openLoop: 'commits',
      closedLoop: 'linearizable reads, local reads, regional changes',
      linearizableReadSamples: readSamples(samples),
      calibrationSamples: options.calibrationSamples,
      calibrations: calibrations.length,
      matrix: matrix.name,
      etcdMembers: ETCD_MEMBERS,
      ...raftTimers(matrix),
      cellsMeasuredAgain: series.repeats,
      oneDown: oneDown.down,
      // Load of the minute before: other work on the machine affects every figure.
      loadAverage: Math.round(100 * loadAverage) / 100,
      tookS: Math.round((clock.nowMs() - begunMs) / 1000),
    },
    regions: options.places,
    calibration: meanCalibration(calibrations),
  }
  return { run, lines }
}

interface OneDownContext {
  readonly options: LatencyTaxRunOptions
  readonly world: World
  readonly rig: BenchRig
  readonly series: CellSeries
}

/**
 * Measures a client in the leader's region while the nearest other voter is dead, so that the next one must answer. A world of
 * three regions then has two voters left; the voter is restarted afterwards.
 */
async function measureOneDown(
  context: OneDownContext,
): Promise<{ readonly lines: readonly CellLine[]; readonly down: string | null }> {
  const { options, world, rig, series } = context
  const { matrix, signal, progress, topology } = options
  const ids = matrix.regionIds
  if (ids.length < 3) return { lines: [], down: null }
  const { leader, nearest } = nearestVoters(ids, calibratedRttMs(newestCalibration(series.calibrations)))
  const voter = world.regions.find(({ id }) => id === nearest)?.globalEtcd?.processName
  if (voter === undefined) throw new Error(`assertion: no voter in ${nearest}`)
  await rig.moveLeaders(leader, signal)
  progress(`killing the voter of ${nearest}, the nearest to the leader in ${leader}; its exit below is intended`)
  await world.kill(voter)
  try {
    const names = ['put direct', 'put proxied', 'put raw', 'assign']
    const plan = { topology, regions: ids, leaderRegion: leader, clientRegion: leader, down: [nearest] }
    const slots = rig.slotsIn(leader, names)
    const lines = cellLines(await series.measure({ ...plan, slots }), [ONE_DOWN_RUNS])
    progress(`without ${nearest}: ${cellLine(lines[0])}`)
    return { lines, down: nearest }
  } finally {
    await world.restart(voter)
  }
}

/** The leader with the nearest majority, and the voter that completes it: its loss has the largest effect. */
export function nearestVoters(ids: readonly string[], rtt: RttLookup): { leader: string; nearest: string } {
  const costs = ids.flatMap((leader) =>
    ids
      .filter((nearest) => nearest !== leader)
      .flatMap((nearest) => {
        const wholeMs = floorWithout([], leader, leader, ids, rtt)
        const lessMs = floorWithout([nearest], leader, leader, ids, rtt)
        return wholeMs === undefined || lessMs === undefined ? [] : [{ leader, nearest, wholeMs, lessMs }]
      }),
  )
  const [first] = costs
    .filter(({ wholeMs, lessMs }) => lessMs > wholeMs)
    .toSorted((a, b) => a.wholeMs - b.wholeMs || b.lessMs - a.lessMs)
  const found = first ?? costs[0]
  if (found === undefined) throw new Error('assertion: no voter can be lost')
  return { leader: found.leader, nearest: found.nearest }
}

function withoutDistance(matrix: WanMatrix): WanMatrix {
  const ids = matrix.regionIds
  const pairs = ids.flatMap((a) => ids.filter((b) => a < b).map((b) => [`${a} ${b}`, 0] as const))
  return new WanMatrix(`${matrix.name}-0ms`, matrix.regions, new Map(pairs))
}

function cellLine(line: CellLine | undefined): string {
  if (line === undefined) return 'nothing was measured'
  const { leaderRegion, clientRegion, floorMs, rawP50Ms, oursP50Ms, rejected } = line
  const figures = `floor ${floorMs}, raw ${rawP50Ms}, ours ${oursP50Ms} ms`
  return `leader ${leaderRegion}, client ${clientRegion}: ${figures}${rejected === null ? '' : `; REJECTED: ${rejected}`}`
}
