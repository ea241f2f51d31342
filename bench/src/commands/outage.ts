import { randomBytes } from 'node:crypto'
import { join, relative } from 'node:path'
import { STATE, wholeNumber } from '@meridian/cli'
import { makeFolder } from '@meridian/deploy'
import { worldLines } from '@meridian/lab'
import { systemClock } from '@meridian/loop'
import { worldDefaults } from '@meridian/server'
import { measuredBinaries } from '../measured.ts'
import { waitMsOf } from '@meridian/topology'
import { runDefinitionCost } from '../outage/definition-cost.ts'
import { runFailover } from '../outage/failover.ts'
import { runIdle } from '../outage/idle.ts'
import type { OutageOptions } from '../outage/outage-world.ts'
import { runRegionLoss } from '../outage/region-loss.ts'
import { runSplit } from '../outage/split.ts'
import { runApiCost } from '../outage/api-cost.ts'
import { runTlsCost } from '../outage/tls-cost.ts'
import { runTransfer } from '../outage/transfer.ts'
import { repairGoals } from '../repair/repair-goals.ts'
import { runRepair } from '../repair/run-repair.ts'
import { publish, RESULTS_DIR, resultsText } from './results.ts'

export interface OutageBenchOptions {
  readonly json?: boolean
  readonly data?: string
  readonly out?: string
  readonly basePort?: string
  readonly insecure?: boolean
  readonly writes?: string
  readonly kills?: string
  readonly nodeLease?: string
  readonly leaseReads?: boolean
  readonly transfers?: string
  readonly rounds?: string
  readonly keys?: string
  readonly tables?: string
  readonly samples?: string
  readonly ranges?: string
  readonly withLeader?: boolean
  readonly shards?: string
  readonly megabytes?: string
  readonly copyBudget?: string
  readonly balance?: boolean
  readonly seconds?: string
}

/** Separate from the ports of `up`, `demo` and the latency tax, and below the ephemeral ports of common systems. */
const BASE_PORT = 21_000

export async function common(options: OutageBenchOptions, signal: AbortSignal): Promise<OutageOptions> {
  const say = (text: string) => process.stderr.write(`${text}\n`)
  const { topologyFile, lacking, dataDir } = worldDefaults(options.data ?? join(STATE, 'bench-outage'))
  // Fail now, not after the measurement, if a folder for results cannot be written.
  for (const folder of [dataDir, options.out ?? RESULTS_DIR]) await makeFolder(folder)
  return {
    topologyFile,
    binaries: measuredBinaries(),
    lacking,
    dataDir,
    insecure: options.insecure ?? false,
    basePort: options.basePort === undefined ? BASE_PORT : wholeNumber('--base-port', options.basePort, 1024, 60_000),
    clock: systemClock,
    random: Math.random,
    signal,
    run: randomBytes(4).toString('hex'),
    progress: say,
    onWorld: (event) => {
      // This benchmark kills processes, so their exits are no news.
      if (event.kind === 'process') return
      for (const line of worldLines(event)) say(line)
    },
  }
}

const number = (name: string, text: string | undefined, standard: number, max: number): number =>
  text === undefined ? standard : wholeNumber(name, text, 1, max)

/** `meridian bench failover`. @returns the exit code */
export async function benchFailover(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const nodeLeaseMs = number('--node-lease', options.nodeLease, 6000, 60_000)
  const { leaseReads = false } = options
  const { lines, result } = await runFailover({
    ...(await common(options, signal)),
    kills: number('--kills', options.kills, 30, 1000),
    writesPerS: number('--writes', options.writes, 200, 2000),
    nodeLeaseMs,
    nodeWaitMs: waitMsOf(nodeLeaseMs),
    leaseReads,
  })
  return publishSummed(options, `failover-${nodeLeaseMs}${leaseReads ? '-lease-reads' : ''}`, [...lines, result])
}

/** `meridian bench transfer`. @returns the exit code */
export async function benchTransfer(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const { lines, result } = await runTransfer({
    ...(await common(options, signal)),
    transfers: number('--transfers', options.transfers, 20, 1000),
    writesPerS: number('--writes', options.writes, 200, 2000),
  })
  return publishSummed(options, 'transfer', [...lines, result])
}

/** `meridian bench split`. @returns the exit code */
export async function benchSplit(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const keys = number('--keys', options.keys, 1000, 1_000_000)
  const { lines, result } = await runSplit({
    ...(await common(options, signal)),
    rounds: number('--rounds', options.rounds, 10, 1000),
    writesPerS: number('--writes', options.writes, 100, 2000),
    keys,
  })
  return publishSummed(options, `split-${keys}`, [...lines, result])
}

/** `meridian bench tls`. @returns the exit code */
export async function benchTls(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const { lines, result } = await runTlsCost({
    ...(await common(options, signal)),
    rounds: number('--rounds', options.rounds, 3, 100),
    samples: number('--samples', options.samples, 1000, 100_000),
  })
  return publishSummed(options, 'tls', [...lines, result])
}

/** `meridian bench api`. @returns the exit code */
export async function benchApi(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const samples = number('--samples', options.samples, 2000, 100_000)
  const lines = await runApiCost({ ...(await common(options, signal)), samples })
  return publish(options, 'api', resultsText({}, lines))
}

/** `meridian bench definitions`. @returns the exit code */
export async function benchDefinitions(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const samples = number('--samples', options.samples, 3000, 100_000)
  const tables = number('--tables', options.tables, 10_000, 20_000)
  const lines = await runDefinitionCost({ ...(await common(options, signal)), samples, tables })
  return publish(options, 'definitions', resultsText({}, lines))
}

/** `meridian bench region-loss`. @returns the exit code */
export async function benchRegionLoss(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const ranges = number('--ranges', options.ranges, 4000, 20_000)
  const withLeader = options.withLeader ?? false
  const result = await runRegionLoss({
    ...(await common(options, signal)),
    ranges,
    withLeader,
    writesPerS: number('--writes', options.writes, 100, 2000),
  })
  return publishSummed(options, `region-loss-${ranges}${withLeader ? '-leader' : ''}`, [result])
}

/** `meridian bench repair`. @returns the exit code */
export async function benchRepair(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const copyBudget =
    options.copyBudget === undefined ? undefined : wholeNumber('--copy-budget', options.copyBudget, 1, 10_000)
  const result = await runRepair({
    shards: wholeNumber('--shards', options.shards ?? '1000', 20, 2000),
    megabytes: number('--megabytes', options.megabytes, 1000, 100_000),
    writesPerS: number('--writes', options.writes, 100, 2000),
    copyBudget,
    balance: options.balance ?? true,
    ...(await common(options, signal)),
  })
  const goals = repairGoals(result)
  const name = `repair-${result.shards}-${result.megabytes}${copyBudget === undefined ? '' : `-${copyBudget}`}`
  const code = await publishSummed(options, name, [{ ...result, copyBudget, goals }], result)
  if (options.json !== true) process.stdout.write(`${goals.join('\n')}\n`)
  return code
}

/** `meridian bench idle`. @returns the exit code */
export async function benchIdle(options: OutageBenchOptions, signal: AbortSignal): Promise<number> {
  const idleMs = 1000 * number('--seconds', options.seconds, 30, 3600)
  return publish(options, 'idle', resultsText({}, await runIdle({ ...(await common(options, signal)), idleMs })))
}

/** @param lines the last one sums them up */
const publishSummed = (
  options: OutageBenchOptions,
  name: string,
  lines: readonly object[],
  summary = lines.at(-1) ?? {},
) =>
  publish(options, name, resultsText({}, lines), (_, file) => {
    const fields = Object.entries(summary).map(([key, value]) => `${key.padEnd(14)} ${shown(value)}`)
    return [...fields, `Written: ${relative(process.cwd(), file)}`].join('\n')
  })

function shown(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  return Object.entries(value)
    .map(([key, each]) => `${key} ${String(each)}`)
    .join(', ')
}
