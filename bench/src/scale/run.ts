import { wholeNumber } from '@meridian/cli'
import { BASE_PORT_MAX, BASE_PORT_MIN, makeFolder, nodeName } from '@meridian/deploy'
import { systemClock, unlessAborted } from '@meridian/loop'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError, nodeEpoch, nodeId, RENEWALS_KEY } from '@meridian/topology'
import { publish, RESULTS_DIR, resultsText } from '../commands/results.ts'
import { distributionOf } from '../distribution.ts'
import { scaleFigures } from '../documents/scale-figures.ts'
import type { ScaleLine } from '../documents/scale-figures.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { Fleet, sharesOf } from './fleet.ts'
import { KEYSPACE, pagesOf, startOf } from './layout.ts'
import { callBesideStreams } from './open-streams.ts'
import { commitP99During } from './probe.ts'
import { startLargeRegion } from './region.ts'
import type { LargeRegion } from './region.ts'
import { standingIn } from './stand-in.ts'
import { Traffic } from './traffic.ts'

const SERVERS = 3
const NODES = { min: 30, usual: 10_000, max: 16_000 }
/** With more nodes, a rolling restart and the loss of a zone need `--all-faults`: two cores cannot carry their handshakes. */
const ALL_FAULTS_NODES_MAX = 1000
const SHARDS_PER_NODE = 100
const SHARDS_MAX = 2_000_000
/** The nodes count as spread if no server has a larger share. */
const SHARE_MAX = 0.37
const STEP_MS_MAX = 600_000
const LOOK_EVERY_MS = 250
const PROGRESS_EVERY_MS = 10_000
/** How long half of the nodes are cut off before their storm, ms. That is longer than a lease. */
const CUT_MS = 12_000
const ROUTES_AT_ONCE = 5000
const FLOOR_MS = 8000

export interface ScaleOptions {
  readonly json?: boolean
  readonly shards?: string
  readonly nodes?: string
  readonly fullNodes: string
  readonly calm: string
  readonly allFaults?: boolean
  readonly basePort: string
  readonly out?: string
}

/** `meridian bench scale`. @returns the exit code: 6 if a live node was declared dead, or the controller lost its election */
export async function benchScale(
  { json, out = RESULTS_DIR, ...given }: ScaleOptions,
  signal: AbortSignal,
): Promise<number> {
  const shardsMax = given.shards === undefined ? Infinity : wholeNumber('--shards', given.shards, NODES.min, SHARDS_MAX)
  const fitting = Math.max(NODES.min, Math.min(NODES.usual, Math.floor(shardsMax / SHARDS_PER_NODE)))
  const nodes = wholeNumber('--nodes', given.nodes ?? String(fitting), NODES.min, NODES.max)
  const shards = wholeNumber('--shards', given.shards ?? String(SHARDS_PER_NODE * nodes), nodes, SHARDS_MAX)
  const fullNodes = wholeNumber('--full-nodes', given.fullNodes, 0, NODES.max)
  const calmMs = 1000 * wholeNumber('--calm', given.calm, 1, 3600)
  const basePort = wholeNumber('--base-port', given.basePort, BASE_PORT_MIN, BASE_PORT_MAX)
  const hasAllFaults = given.allFaults === true || nodes <= ALL_FAULTS_NODES_MAX
  await makeFolder(out)
  process.stderr.write(`issuing the certificates of ${figure(nodes)} nodes\n`)
  await using open = new AsyncDisposableStack()
  const shape = { nodes: 0, certifiedNodes: nodes, basePort, servers: SERVERS, hasTls: true }
  const region = await startLargeRegion(shape, open, signal)
  const fleet = open.use(new Fleet(sharesOf(nodes, fullNodes)))
  const ids = Array.from({ length: nodes }, (_, place) => nodeName(region.id, place + 1))
  const places = ids.map((id, place) => ({ id, place, folder: region.certificateOf(id) }))
  await unlessAborted(fleet.prepare(places, region.addresses), signal)
  const [lines, goals]: [ScaleLine[], SpeedLine[]] = [[], []]
  for await (const line of steps(region, fleet, { shards, calmMs, hasAllFaults }, signal)) {
    if (line.bench === 'speed') goals.push(line)
    else {
      const { step, tookMs, allCores = 0, nodesCores = 0, lapses, expired, nodesLoopMaxMs = 0 } = line
      process.stderr.write(
        `${step}: ${(tookMs / 1000).toFixed(1)} s, ${allCores.toFixed(2)} cores in all servers, ${lapses} ended leases, ` +
          `${expired} live nodes declared dead so far; the nodes used ${nodesCores.toFixed(2)} cores, and stood still for up to ${nodesLoopMaxMs.toFixed(0)} ms\n`,
      )
      lines.push(line)
    }
  }
  const lightNodes = fleet.count(({ isLight }) => isLight)
  await publish({ json, out }, 'scale', resultsText({ shards, nodes, lightNodes }, [...lines, ...goals]), scaleFigures)
  return lines.every(({ expired, lostElection }) => expired === 0 && !lostElection) ? 0 : EXIT_CODES.findings
}

const sum = <T>(all: readonly T[], of: (each: T, at: number) => number): number =>
  all.reduce((total, each, at) => total + of(each, at), 0)

async function* steps(
  region: LargeRegion,
  fleet: Fleet,
  {
    shards,
    calmMs,
    hasAllFaults,
  }: { readonly shards: number; readonly calmMs: number; readonly hasAllFaults: boolean },
  signal: AbortSignal,
): AsyncGenerator<ScaleLine | SpeedLine> {
  const { servers } = region
  const nodes = fleet.count(() => true)
  await using open = new AsyncDisposableStack()
  let traffic: Traffic | undefined
  let controller: string | undefined
  const until = async (what: string, condition: () => boolean | Promise<boolean>): Promise<void> => {
    for (
      const endMs = performance.now() + STEP_MS_MAX;
      !(await condition());
      await systemClock.sleep(LOOK_EVERY_MS, signal)
    )
      if (performance.now() > endMs)
        throw new MeridianError('UNAVAILABLE', `waited ${STEP_MS_MAX / 1000} s for ${what}`)
  }
  const within = async (what: string, work: Promise<unknown>): Promise<void> => {
    let isDone = false
    await Promise.all([work.finally(() => (isDone = true)), until(what, () => isDone)])
  }
  const counted = async (name: 'unserved' | 'lapses' | 'expired'): Promise<number> =>
    sum(await fleet.ask('counts'), (each) => each[name])
  const served = (): Promise<void> => {
    let toldMs = performance.now()
    return until('shards and a lease on every node', async () => {
      const unserved = await counted('unserved')
      if (performance.now() - toldMs > PROGRESS_EVERY_MS) {
        process.stderr.write(`  ${unserved} nodes lack their shards or a lease\n`)
        toldMs = performance.now()
      }
      return unserved === 0
    })
  }

  async function step(name: string, work: () => Promise<unknown>): Promise<ScaleLine> {
    // What came before, such as the start of a probe, is not a part of the step.
    const [lapsed] = await Promise.all([counted('lapses'), fleet.ask('use'), region.figures()])
    const beganMs = performance.now()
    await work()
    const tookMs = performance.now() - beganMs
    const { commitsMs = [], failed = 0, resyncs = 0 } = traffic?.take() ?? {}
    const [{ cpuMs, allCpuMs, ...server }, uses] = await Promise.all([region.figures(), fleet.ask('use')])
    const renewals = Buffer.from((await region.regional.get(RENEWALS_KEY))?.value ?? [])
    const before = controller
    controller = (JSON.parse(String(renewals)) as { elect: string }).elect
    return {
      bench: 'scale',
      step: name,
      tookMs,
      cores: cpuMs / tookMs,
      allCores: allCpuMs / tookMs,
      ...server,
      nodesCores: sum(uses, (use) => use.cpuMs) / tookMs,
      nodesLoopMaxMs: Math.max(...uses.map(({ loopMaxMs }) => loopMaxMs)),
      commitP99Ms: commitsMs.length === 0 ? undefined : distributionOf(commitsMs).p99,
      failed,
      resyncs,
      renewalsBytes: renewals.length,
      lapses: (await counted('lapses')) - lapsed,
      expired: await counted('expired'),
      lostElection: before !== undefined && before !== controller,
    }
  }
  const calm = () => step('calm', () => systemClock.sleep(calmMs, signal))
  const stop = async (ids: string[]): Promise<void> => {
    await region.stopServer(ids)
    controller = undefined
  }
  const start = async (ids: string[], connect?: () => Promise<unknown>): Promise<void> => {
    await region.startServer(ids)
    for (const id of ids) await region.ready(id)
    await Promise.all([connect?.(), served()])
  }
  const spread = () =>
    until('the nodes to be spread', async () => {
      const counts = await fleet.ask('counts')
      const most = Math.max(
        ...region.addresses.map((address) => sum(counts, ({ byServer }) => byServer.get(address) ?? 0)),
      )
      // Few nodes are spread less evenly.
      return most <= SHARE_MAX * nodes + Math.sqrt(nodes)
    })

  /** @returns the p99 of other commits meanwhile, ms */
  async function* storm(): AsyncGenerator<ScaleLine | SpeedLine, number> {
    const cut = (isOn: boolean) => Promise.all(fleet.processes.map((each) => each.ask('cut', isOn && each.share.isCut)))
    const lapsesOfOthers = async (): Promise<number> =>
      sum(await fleet.ask('counts'), ({ lapses }, at) => (fleet.processes[at]?.share.isCut === true ? 0 : lapses))
    const [expired, lapsed] = [await counted('expired'), await lapsesOfOthers()]
    // The probe starts first, because its start would lengthen the cut.
    const [[away, back], p99Ms] = await commitP99During(region, async () => {
      const first = await step('half of the nodes are cut off', () =>
        cut(true).then(() => systemClock.sleep(CUT_MS, signal)),
      )
      return [first, await step('half of the nodes reconnect', () => cut(false).then(served))] as const
    })
    yield* [away, back]
    const returning = fleet.count(({ isCut }) => isCut)
    const full = fleet.count(({ isCut, isLight }) => isCut && !isLight)
    const { handshakes = 0, lightHandshakes = 0 } = back
    const name = `a storm of ${figure(returning)}`
    yield speedLine(`live nodes declared dead in ${name}`, 'nodes', back.expired - expired, { most: 0 })
    yield speedLine(`leases of other nodes that ended in ${name}`, 'leases', (await lapsesOfOthers()) - lapsed, {
      most: 0,
    })
    yield speedLine('handshakes for each returning node', 'handshakes', handshakes / returning, { most: 1.1 })
    if (full > 0)
      yield speedLine('handshakes for each returning full node', 'handshakes', (handshakes - lightHandshakes) / full)
    return p99Ms
  }

  async function* restartAndZoneLoss(): AsyncGenerator<ScaleLine | SpeedLine> {
    const rolling = await step('rolling restart', async () => {
      for (const id of servers) await stop([id]).then(() => start([id]))
    })
    yield rolling
    yield speedLine('leases that ended in a rolling restart', 'leases', rolling.lapses, { most: 0 })
    const afterRestart = await calm()
    yield afterRestart
    yield speedLine('delay of the event loop after a restart, p99.9', 'ms', afterRestart.loopP999Ms)
    yield await step('a zone is lost', () => within('new leaders', fleet.ask('kill', Infinity)))
    yield await calm()
  }

  for (const id of servers) await region.ready(id)
  yield await step('all nodes register', () => within('a lease on every node', fleet.ask('start')))
  await fleet.ask('hold')
  await stop(servers)
  const lives = (await fleet.ask('lives', false)).flat()
  await region.fill(
    pagesOf(
      shards,
      lives.map((life) => ({ nodeId: nodeId(life.nodeId), nodeEpoch: nodeEpoch(life.nodeEpoch) })),
    ),
  )
  yield await step('the servers start, and all nodes fetch their shards', () =>
    standingIn(region, fleet, async () => {
      await start(servers, () => fleet.ask('release'))
      await spread().then(served)
    }),
  )
  const together = await calm()
  yield together
  const { allCores = 0, connections = 0, allConnections = 0 } = together
  yield speedLine('nodes with their shards and a lease, calm', 'nodes', nodes - (await counted('unserved')))
  yield speedLine(`CPU of ${SERVERS} calm servers`, 'cores', allCores, { most: 1 })
  yield speedLine(`CPU of the busiest of ${SERVERS} servers, calm`, 'cores', together.cores)
  yield speedLine('largest share of one server in all connections', '%', (100 * connections) / allConnections, {
    most: 40,
  })
  yield await step('a router starts', () => (traffic = open.use(new Traffic(region))).start(shards, signal))
  yield await calm()
  yield await step('a node dies', () => within('new leaders', Promise.resolve(fleet.processes[0]?.ask('kill', 1))))
  const [, floorMs] = await commitP99During(region, () => systemClock.sleep(FLOOR_MS, signal))
  const stormMs = yield* storm()
  yield await step('NATS restarts, then calm', () => region.restartNats().then(() => systemClock.sleep(calmMs, signal)))
  if (hasAllFaults) yield* restartAndZoneLoss()
  yield await step('status, health and what-if', async () => {
    await using client = region.client()
    await client.control.status(undefined, { signal })
    await client.operations.regions(undefined, { signal })
    await client.operations.predictLoss(region.id, { signal })
  })
  yield await step('router and nodes agree on all leaders', async () => {
    await traffic?.stop()
    const routeOf = (index: number): [string, string] => {
      const found = traffic?.client.router.route(KEYSPACE, startOf(index))
      return found?.ok === true ? [found.route.leader, found.route.shardId] : ['', '']
    }
    for (let first = 0; first < shards; first += ROUTES_AT_ONCE) {
      let left = Array.from({ length: Math.min(ROUTES_AT_ONCE, shards - first) }, (_, at) => first + at)
      await until(`the leaders of the shards from number ${first} on`, async () => {
        const answers = await fleet.ask('leads', left.map(routeOf))
        left = left.filter((_, at) => !answers.some((leads) => leads[at]))
        return left.length === 0
      })
    }
  })

  const expired = await counted('expired')
  await fleet[Symbol.asyncDispose]()
  await region.stopServer()
  // The plain design: each node has a key, and its heartbeat is a put.
  const half = lives.slice(nodes - fleet.count(({ isCut }) => isCut))
  const heartbeat = ({ nodeId: id }: (typeof half)[number]) =>
    region.regional.txn({ guards: [], operations: [{ kind: 'put', key: `/bench/nodes/${id}`, value: Buffer.of(1) }] })
  const [, putsMs] = await commitP99During(region, () => Promise.allSettled(half.map(heartbeat)))
  const what = `other commits while ${figure(half.length)} nodes reconnect, p99`
  yield speedLine(what, 'ms', stormMs, undefined, ['heartbeat as a put', putsMs])
  yield speedLine(what, 'ms', stormMs, undefined, ['floor, without the storm', floorMs])
  yield speedLine('live nodes that were declared dead', 'nodes', expired, { most: 0 })
  yield await callBesideStreams(2 * nodes)
}
