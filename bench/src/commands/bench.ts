import type { Command } from 'commander'
import { contextOf } from '@meridian/cli'
import type { AnalyzerBenchOptions } from './analyzer.ts'
import type { LatencyTaxOptions } from './latency-tax.ts'
import type { LeaderShiftCommandOptions } from './leader-shift.ts'
import type { MapBenchCommandOptions } from './map.ts'
import type { ReconnectOptions } from './reconnect.ts'
import type { ScaleOptions } from '../scale/run.ts'
import type { RegionBenchOptions } from '../scale/run-region.ts'
import type { OutageBenchOptions } from './outage.ts'
import { addConsoleBench } from './console.ts'
import { addCoordinationBench } from './coordination.ts'
import { addDistanceOptions } from './distance-options.ts'
import { addPlacementBench } from './placement.ts'
import { addPostgresBench } from './postgres.ts'
import { addPriceBench } from './price.ts'
import { addWaitBenches } from './waits.ts'

export function addBenchCommands(program: Command): void {
  const bench = program.command('bench').summary('Run benchmarks and write their results.')
  addPriceBench(bench)
  addPlacementBench(bench)
  const latencyTax = bench
    .command('latency-tax')
    .summary('Compare the time of a commit with the least that distance allows.')
    .description(
      "Starts a cluster with measured links. For every region as global leader and every client region it measures raw etcd without links, over links of 0 ms and over delayed links, and the Meridian API. Prints where the time goes. Ends with the floor, the measured commit, Meridian's share and the best place for the leader. Writes the results and an HTML report.",
    )
  worldArguments(latencyTax)
    .option('--samples <n>', 'samples per run and cell (default 100, with --quick 30)')
    .option('--repeats <n>', 'most measurements of rejected cells (default: one for each cell)')
    .option('--rate <n>', 'commits per second, all kinds together', '20')
    .addHelpText('after', '\nExample:\n  meridian bench latency-tax --topology aws-3 --quick')
    .action(async (_: unknown, command: Command) => {
      const { benchLatencyTax } = await import('./latency-tax.ts')
      const context = contextOf(command)
      context.exitWith(await benchLatencyTax(command.optsWithGlobals<LatencyTaxOptions>(), context.signal))
    })

  const leaderShift = bench
    .command('leader-shift')
    .summary('Test how the global leader follows a shift of demand.')
    .description(
      'Starts a cluster with measured links. Sends commits from one region and then from another until the global leader has moved. Compares commit times with the prediction. Prints the longest time without an answer around the move and every failed request. Writes the results.',
    )
  worldArguments(leaderShift)
    .option('--seconds <n>', 'length of each phase (default 60, with --quick 15)')
    .option('--rate <n>', 'commits per second', '20')
    .addHelpText('after', '\nExample:\n  meridian bench leader-shift --topology aws-3')
    .action(async (_: unknown, command: Command) => {
      const { benchLeaderShift } = await import('./leader-shift.ts')
      const context = contextOf(command)
      context.exitWith(await benchLeaderShift(command.optsWithGlobals<LeaderShiftCommandOptions>(), context.signal))
    })

  bench
    .command('map')
    .summary("Compare the router's map of a large region with plain structures.")
    .description(
      'Makes a region in memory and measures the map that routers hold: look-ups, memory, how long a snapshot and a changed page take. Compares it with a sorted array, a B-tree, JSON and protobufjs, in turn. Needs no servers, 3 GB of memory and some minutes.',
    )
    .option('--shards <n>', 'shards of the region', '1000000')
    .option('--rounds <n>', 'runs of each kind; the median counts', '5')
    .option('--out <dir>', 'folder for results (default bench/results)')
    .addHelpText('after', '\nExample:\n  meridian bench map --shards 100000 --out /tmp')
    .action(async (_: unknown, command: Command) => {
      const { benchMap } = await import('./map.ts')
      contextOf(command).exitWith(await benchMap(command.optsWithGlobals<MapBenchCommandOptions>()))
    })

  bench
    .command('analyzer')
    .summary('Measure what it costs a proxy to find the tenant of a statement.')
    .description('Measures the CPU time for statements whose shape is known, and for new ones. Needs no servers.')
    .option('--out <dir>', 'folder for results (default bench/results)')
    .addHelpText('after', '\nExample:\n  meridian bench analyzer --out /tmp')
    .action(async (_: unknown, command: Command) => {
      const { benchAnalyzer } = await import('./analyzer.ts')
      contextOf(command).exitWith(await benchAnalyzer(command.optsWithGlobals<AnalyzerBenchOptions>()))
    })

  bench
    .command('render')
    .summary('Render reports, charts and documented figures from bench/results.')
    .description(
      'Writes the report and the chart of each results file, and the figures in docs/, from bench/results/*.jsonl. Run it after a benchmark whose results you want to keep.',
    )
    .option('--check', 'change nothing; exit with 1 if a file differs from the results')
    .addHelpText('after', '\nExample:\n  meridian bench render')
    .action(async (options: { check?: boolean }, command: Command) => {
      const { benchRender } = await import('./render.ts')
      contextOf(command).exitWith(await benchRender(options))
    })
  outage(
    bench
      .command('failover')
      .summary('Measure how long writes stop after SIGKILL of a leader node, and after SIGTERM.')
      .option('--kills <n>', 'number of nodes to kill, and of nodes to stop (default 30)')
      .option('--lease-reads', 'also send lease reads, so that a killed node is waited for')
      .option('--node-lease <ms>', 'node lease; the failover wait follows from it (default 6000)'),
    async (options, signal) => (await import('./outage.ts')).benchFailover(options, signal),
  )
  outage(
    bench
      .command('transfer')
      .summary('Measure how long writes stop while a range moves to another region.')
      .option('--transfers <n>', 'number of transfers, back and forth (default 20)'),
    async (options, signal) => (await import('./outage.ts')).benchTransfer(options, signal),
  )
  outage(
    bench
      .command('split')
      .summary('Measure how long writes stop while a shard is split or merged.')
      .option('--rounds <n>', 'number of splits, each followed by a merge (default 10)')
      .option('--keys <n>', 'values of 1 KiB in the shard at the beginning (default 1000)'),
    async (options, signal) => (await import('./outage.ts')).benchSplit(options, signal),
  )
  outage(
    bench
      .command('tls')
      .summary('Measure what TLS costs: starts, commits, writes, reads and routes.')
      .option('--rounds <n>', 'clusters with and without TLS, in turns (default 3)')
      .option('--samples <n>', 'operations of each kind in each cluster (default 1000)'),
    async (options, signal) => (await import('./outage.ts')).benchTls(options, signal),
  )
  outage(
    bench
      .command('api')
      .summary('Compare the same call by REST and by gRPC.')
      .option('--samples <n>', 'calls of each kind by each protocol (default 2000)'),
    async (options, signal) => (await import('./outage.ts')).benchApi(options, signal),
  )
  outage(
    bench
      .command('definitions')
      .summary('Compare the call for a table in a large schema and a small one.')
      .option('--tables <n>', 'tables that are compared with 100; each has 10 versions (default 10000)')
      .option('--samples <n>', 'calls of each kind for each schema (default 3000)'),
    async (options, signal) => (await import('./outage.ts')).benchDefinitions(options, signal),
  )
  addCoordinationBench(bench)
  addConsoleBench(bench)
  addPostgresBench(bench)
  addWaitBenches(bench, inWorld)
  bench
    .command('scale')
    .summary('Run a region of many nodes through faults.')
    .description(
      'Runs etcd, NATS, three region servers and a router with mTLS. The nodes have real connections, but no data, and those beyond --full-nodes are light ones. A node dies, half ' +
        'of the nodes are cut off for 12 s, and NATS restarts. With up to 1,000 nodes, the servers then restart and a zone is lost. The default size needs Linux, 16 GB of memory and 15 minutes. Exit code 6 if a live node is declared dead, or the controller loses its election.',
    )
    .option('--shards <n>', 'number of shards (default: 100 for each node)')
    .option('--nodes <n>', 'number of simulated nodes (default: 10000, or fewer for few shards)')
    .option('--full-nodes <n>', 'how many of them run the code of a node', '300')
    .option('--calm <seconds>', 'length of each pause between faults', '90')
    .option(
      '--all-faults',
      'restart the servers and lose a zone with more than 1,000 nodes too; 10,000 need more than two cores',
    )
    .option('--base-port <port>', 'first port of the region', '28000')
    .option('--out <dir>', 'folder for scale.jsonl (default: bench/results)')
    .addHelpText('after', '\nExample:\n  meridian bench scale --shards 100000 --nodes 1000 --calm 10')
    .action(async (_: unknown, command: Command) => {
      const { benchScale } = await import('../scale/run.ts')
      const context = contextOf(command)
      context.exitWith(await benchScale(command.optsWithGlobals<ScaleOptions>(), context.signal))
    })
  bench
    .command('region')
    .summary('Measure a large region: cold starts, plans, many routers, many ranges.')
    .description(
      'Runs etcd, NATS and a region server. Measures how fast a commit reaches 100 routers, operations among many ranges, the start of ' +
        'a router and of the server, and the plans for dead nodes. Needs 6 GB of memory and some minutes.',
    )
    .option('--shards <n>', 'number of shards', '1000000')
    .option('--nodes <n>', 'number of nodes; they are only records', '10000')
    .option('--ranges <n>', 'number of ranges that is compared with 400', '40000')
    .option('--base-port <port>', 'first port of the region', '28000')
    .option('--out <dir>', 'folder for region.jsonl (default: bench/results)')
    .addHelpText('after', '\nExample:\n  meridian bench region --shards 100000 --nodes 1000 --ranges 4000')
    .action(async (_: unknown, command: Command) => {
      const { benchRegion } = await import('../scale/run-region.ts')
      const context = contextOf(command)
      context.exitWith(await benchRegion(command.optsWithGlobals<RegionBenchOptions>(), context.signal))
    })
  inWorld(
    bench
      .command('idle')
      .summary('Measure the CPU time and writes of a cluster that nobody uses.')
      .option('--seconds <n>', 'length of each of the two measurements (default 30)'),
    async (options, signal) => (await import('./outage.ts')).benchIdle(options, signal),
  )
  bench
    .command('reconnect')
    .summary('Measure what it costs a server when many clients come back.')
    .description(
      'Connects clients to one server, kills it, starts it again, and lets all come back at once. Measures the time and its CPU time ' +
        'until each client has an answer: first with plain text, then with TLS.',
    )
    .option('--clients <n>', 'number of clients, each with a connection of its own', '5000')
    .addHelpText('after', '\nExample:\n  meridian bench reconnect --clients 1000')
    .action(async (_: unknown, command: Command) => {
      const { benchReconnect } = await import('./reconnect.ts')
      const context = contextOf(command)
      context.exitWith(await benchReconnect(command.optsWithGlobals<ReconnectOptions>(), context.signal))
    })
  outage(
    bench
      .command('region-loss')
      .summary('Measure the failover of a whole region after SIGKILL.')
      .option('--ranges <n>', 'ranges of the killed region (default 4000)')
      .option('--with-leader', 'kill the region that has the global leader'),
    async (options, signal) => (await import('./outage.ts')).benchRegionLoss(options, signal),
  )
  outage(
    bench
      .command('repair')
      .summary('Measure the repair after the loss of a node, and the balancing.')
      .option('--shards <n>', 'number of shards (default 1000)')
      .option('--megabytes <n>', 'their data; the nodes need four times as much memory (default 1000)')
      .option('--copy-budget <n>', 'MiB per second that a node may send for copies (default 64)')
      .option('--no-balance', 'add no node after the repair'),
    async (options, signal) => (await import('./outage.ts')).benchRepair(options, signal),
  )
}

type WorldBench = (options: OutageBenchOptions, signal: AbortSignal) => Promise<number>

function outage(command: Command, run: WorldBench): void {
  inWorld(command.option('--writes <n>', 'writes per second, sent on schedule (open loop)'), run)
}

/** Options of all benchmarks that start a world of three regions. */
function inWorld(command: Command, run: WorldBench): void {
  command
    .option('--out <dir>', 'folder for results (default bench/results, with --quick .meridian/bench/results)')
    .option('--base-port <port>', 'first port; the other ports follow from it')
    .option('--insecure', 'plain text instead of TLS')
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      context.exitWith(await run(self.optsWithGlobals<OutageBenchOptions>(), context.signal))
    })
}

function worldArguments(command: Command): Command {
  return addDistanceOptions(command)
    .option('--quick', 'short run; its results are not kept with the others')
    .option('--out <dir>', 'folder for results (default bench/results)')
    .option('--strict', 'exit with 6 unless every goal is met')
    .option('--base-port <port>', 'first port; the other ports follow from it')
    .option('--insecure', 'plain text instead of TLS')
}
