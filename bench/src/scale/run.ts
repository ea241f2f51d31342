import { monitorEventLoopDelay } from 'node:perf_hooks'
import { wholeNumber } from '@meridian/cli'
import { BASE_PORT_MAX, BASE_PORT_MIN, makeFolder } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError, nodeEpoch, nodeId, RENEWALS_KEY } from '@meridian/topology'
import { publish, RESULTS_DIR, resultsText } from '../commands/results.ts'
import { distributionOf } from '../distribution.ts'
import { scaleFigures } from '../documents/scale-figures.ts'
import type { ScaleLine } from '../documents/scale-figures.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { KEYSPACE, pagesOf, startOf, ZONES } from './layout.ts'
import type { SimulatedNode } from './nodes.ts'
import { commitP99During } from './probe.ts'
import { startLargeRegion } from './region.ts'
import type { LargeRegion } from './region.ts'
import { Traffic } from './traffic.ts'

const SERVERS = 3
/** The nodes count as spread if no server has a larger share. */
const SHARE_MAX = 0.37
const STEP_MS_MAX = 180_000
/** About as long as a storm. */
const FLOOR_MS = 2000

export interface ScaleOptions {
  readonly json?: boolean
  readonly shards: string
  readonly nodes: string
  readonly calm: string
  readonly basePort: string
  readonly out?: string
}

/** `meridian bench scale`. @returns the exit code: 6 if a live node was declared dead, or the controller lost its election */
export async function benchScale(
  { json, out = RESULTS_DIR, ...given }: ScaleOptions,
  signal: AbortSignal,
): Promise<number> {
  const nodes = wholeNumber('--nodes', given.nodes, 30, 16_000)
  const shards = wholeNumber('--shards', given.shards, nodes, 2_000_000)
  const calmMs = 1000 * wholeNumber('--calm', given.calm, 1, 3600)
  const basePort = wholeNumber('--base-port', given.basePort, BASE_PORT_MIN, BASE_PORT_MAX)
  await makeFolder(out)
  await using open = new AsyncDisposableStack()
  const region = await startLargeRegion({ nodes, basePort, servers: SERVERS, hasTls: true }, open, signal)
  const [lines, goals]: [ScaleLine[], SpeedLine[]] = [[], []]
  for await (const line of steps(region, shards, calmMs, signal)) {
    if (line.bench === 'speed') goals.push(line)
    else {
      const { step, tookMs, cores, lapses, nodesLoopMaxMs = 0 } = line
      process.stderr.write(
        `${step}: ${(tookMs / 1000).toFixed(1)} s, ${cores.toFixed(2)} cores, ${lapses} ended leases; ` +
          `the nodes stood still for up to ${nodesLoopMaxMs.toFixed(0)} ms\n`,
      )
      lines.push(line)
    }
  }
  await publish({ json, out }, 'scale', resultsText({ shards, nodes }, [...lines, ...goals]), scaleFigures)
  return lines.every(({ expired, lostElection }) => expired === 0 && !lostElection) ? 0 : EXIT_CODES.findings
}

async function* steps(
  region: LargeRegion,
  shards: number,
  calmMs: number,
  signal: AbortSignal,
): AsyncGenerator<ScaleLine | SpeedLine> {
  const { nodes, servers } = region
  await using open = new AsyncDisposableStack()
  let traffic: Traffic | undefined
  let controller: string | undefined
  const ownDelay = monitorEventLoopDelay()
  ownDelay.enable()
  open.defer(() => void ownDelay.disable())
  const until = async (what: string, condition: () => boolean): Promise<void> => {
    for (const endMs = performance.now() + STEP_MS_MAX; !condition(); await systemClock.sleep(50, signal))
      if (performance.now() > endMs)
        throw new MeridianError('UNAVAILABLE', `waited ${STEP_MS_MAX / 1000} s for ${what}`)
  }
  const sum = (of: (node: SimulatedNode) => number): number => nodes.reduce((total, node) => total + of(node), 0)
  const served = () =>
    until('shards and a lease on every node', () =>
      nodes.every((node) => !node.isAlive || node.isExpired || (node.isAssigned && node.hasLease)),
    )

  async function step(name: string, work: () => Promise<unknown>): Promise<ScaleLine> {
    const [beganMs, lapsed] = [performance.now(), sum(({ lapses }) => lapses)]
    ownDelay.reset()
    await work()
    const tookMs = performance.now() - beganMs
    const { commitsMs = [], failed = 0, resyncs = 0 } = traffic?.take() ?? {}
    const { cpuMs, ...server } = await region.figures()
    const renewals = Buffer.from((await region.regional.get(RENEWALS_KEY))?.value ?? [])
    const before = controller
    controller = (JSON.parse(String(renewals)) as { elect: string }).elect
    return {
      bench: 'scale',
      step: name,
      tookMs,
      cores: cpuMs / tookMs,
      ...server,
      nodesLoopMaxMs: ownDelay.max / 1e6,
      commitP99Ms: commitsMs.length === 0 ? undefined : distributionOf(commitsMs).p99,
      failed,
      resyncs,
      renewalsBytes: renewals.length,
      lapses: sum(({ lapses }) => lapses) - lapsed,
      expired: sum(({ isExpired }) => Number(isExpired)),
      lostElection: before !== undefined && before !== controller,
    }
  }
  const calm = (name = 'calm') => step(name, () => systemClock.sleep(calmMs, signal))
  const stop = async (ids: string[]): Promise<void> => {
    await region.stopServer(ids)
    controller = undefined
  }
  const start = async (ids: string[]): Promise<void> => {
    await region.startServer(ids)
    for (const id of ids) await region.ready(id)
    await served()
  }
  const spread = () =>
    until('the nodes to be spread', () => {
      const counts = Array.from(Map.groupBy(nodes, ({ server }) => server).values(), ({ length }) => length)
      // Few nodes are spread less evenly.
      return Math.max(...counts) <= SHARE_MAX * nodes.length + Math.sqrt(nodes.length)
    })
  /** Resolves once other nodes lead all that these have led. */
  const kill = async (dead: readonly SimulatedNode[]): Promise<void> => {
    await Promise.all(dead.map((node) => node.die()))
    for (const node of dead) {
      const first = nodes.indexOf(node) - ZONES.indexOf(node.zone)
      const others = nodes.slice(first, first + ZONES.length).filter(({ isAlive }) => isAlive)
      await until('new leaders', () => node.led.keys().every((shard) => others.some(({ led }) => led.has(shard))))
    }
  }

  for (const id of servers) await region.ready(id)
  yield await step('all nodes register at once', async () => {
    for (const node of nodes) await node.start()
    await served()
  })
  await stop(servers)
  await region.fill(
    pagesOf(
      shards,
      nodes.map(({ id, epoch }) => ({ nodeId: nodeId(id), nodeEpoch: nodeEpoch(epoch) })),
    ),
  )
  yield await step('all nodes fetch all their shards from one server', () => start(servers.slice(0, 1)))
  const alone = await calm('one server, calm')
  yield alone
  yield await step('two servers start, and the nodes spread', () => start(servers.slice(1)).then(spread))
  const together = await calm()
  yield together
  const busiest = `CPU of the busiest of ${SERVERS} servers, calm`
  yield speedLine(busiest, 'cores', together.cores, { within: 0.5 }, ['one server alone', alone.cores])
  yield await step('a router starts', () => (traffic = open.use(new Traffic(region))).start(shards, signal))
  yield await calm()
  const zone = nodes.filter((node) => node.zone === ZONES[0])
  yield await step('a node dies', () => kill(zone.slice(0, 1)))
  const half = nodes.slice(nodes.length / 2)
  const [, floorMs] = await commitP99During(region, () => systemClock.sleep(FLOOR_MS, signal))
  const [storm, stormMs] = await commitP99During(region, async () => {
    // The start of the probe is not a part of the step.
    await region.figures()
    return step('half of the nodes reconnect', () => {
      for (const node of half) node.reconnect()
      return served()
    })
  })
  yield storm
  yield await step('NATS restarts, then calm', () => region.restartNats().then(() => systemClock.sleep(calmMs, signal)))
  const rolling = await step('rolling restart', async () => {
    for (const id of servers) await stop([id]).then(() => start([id]))
  })
  yield rolling
  yield speedLine('leases that ended in a rolling restart', 'leases', rolling.lapses, { most: 0 })
  const afterRestart = await calm()
  yield afterRestart
  yield speedLine('delay of the event loop after a restart, p99.9', 'ms', afterRestart.loopP999Ms)
  yield await step('a zone is lost', () => kill(zone))
  yield await calm()
  yield await step('status, health and what-if', async () => {
    await using client = region.client()
    await client.control.status(undefined, { signal })
    await client.operations.regions(undefined, { signal })
    await client.operations.predictLoss(region.id, { signal })
  })
  yield await step('router and nodes agree on all leaders', async () => {
    await traffic?.stop()
    const alive = new Map(nodes.filter(({ isAlive }) => isAlive).map((node) => [node.id, node]))
    const agrees = (index: number): boolean => {
      const found = traffic?.client.router.route(KEYSPACE, startOf(index))
      return found?.ok === true && alive.get(found.route.leader)?.led.has(found.route.shardId) === true
    }
    for (let index = 0; index < shards; index += 1) {
      if (!agrees(index)) await until(`the leader of shard number ${index}`, () => agrees(index))
      // The nodes share this event loop.
      if (index % 5000 === 0) await systemClock.sleep(1, signal)
    }
  })

  const expired = sum(({ isExpired }) => Number(isExpired))
  await Promise.all(nodes.map((node) => node.die()))
  await region.stopServer()
  // The plain design: each node has a key, and its heartbeat is a put.
  const heartbeat = ({ id }: SimulatedNode) =>
    region.regional.txn({ guards: [], operations: [{ kind: 'put', key: `/bench/nodes/${id}`, value: Buffer.of(1) }] })
  const [, putsMs] = await commitP99During(region, () => Promise.allSettled(half.map(heartbeat)))
  const what = `other commits while ${half.length.toLocaleString('en')} nodes reconnect, p99`
  yield speedLine(what, 'ms', stormMs, undefined, ['heartbeat as a put', putsMs])
  yield speedLine(what, 'ms', stormMs, undefined, ['floor, without the storm', floorMs])
  yield speedLine('live nodes that were declared dead', 'nodes', expired, { most: 0 })
}
