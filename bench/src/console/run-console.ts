import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { HOME, wholeNumber } from '@meridian/cli'
import { BASE_PORT_MAX, BASE_PORT_MIN, makeFolder, PORTS_PER_REGION } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { httpAddressOf, MeridianError, nodeEpoch, nodeId } from '@meridian/topology'
import type { Browser, Page } from 'playwright-core'
import { publish, RESULTS_DIR, resultsText } from '../commands/results.ts'
import { distributionOf } from '../distribution.ts'
import { KEYSPACE, pagesOf, startOf } from '../scale/layout.ts'
import { startLargeRegion } from '../scale/region.ts'
import type { LargeRegion } from '../scale/region.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { show, startChromium, timeToDraw, WAIT_MS_MAX } from './chromium.ts'

export interface ConsoleBenchOptions {
  readonly json?: boolean
  readonly ranges: string
  readonly rounds: string
  readonly seconds: string
  readonly basePort: string
  readonly out?: string
}

const FEW = 400
const NODES = 30
const LOADS = { warmUp: 2, counted: 9 }
const PERCENT = '% of a core'
/** What the ten consoles show. */
const VIEWS = [
  '',
  'ranges',
  'regions',
  'operations',
  'tax',
  'drills',
  'audit',
  ...[1, 100, 200].map((at) => `ranges/${KEYSPACE}?key=${encodeURIComponent(startOf(at))}`),
]

const say = (text: string): void => void process.stderr.write(`${text}\n`)
const median = (values: readonly number[]): number => distributionOf(values).p50

/** `meridian bench console`. @returns the exit code */
export async function benchConsole(
  { json, out = RESULTS_DIR, ...given }: ConsoleBenchOptions,
  signal: AbortSignal,
): Promise<number> {
  const ranges = wholeNumber('--ranges', given.ranges, FEW, 200_000)
  const rounds = wholeNumber('--rounds', given.rounds, 1, 100)
  const periodMs = 1000 * wholeNumber('--seconds', given.seconds, 1, 3600)
  const basePort = wholeNumber('--base-port', given.basePort, BASE_PORT_MIN, BASE_PORT_MAX - PORTS_PER_REGION)
  await makeFolder(out)
  await using open = new AsyncDisposableStack()
  const browser = open.use(await startChromium())
  const large = await regionWith(ranges, basePort, open, signal)
  await using beside = new AsyncDisposableStack()
  const small = await regionWith(FEW, basePort + PORTS_PER_REGION, beside, signal)

  say('the first screen')
  const [fewMs, manyMs]: [number[], number[]] = [[], []]
  for (let load = -LOADS.warmUp; load < LOADS.counted; load += 1) {
    signal.throwIfAborted()
    const turns = [
      [small, fewMs],
      [large, manyMs],
    ] as const
    for (const [region, tookMs] of load % 2 === 0 ? turns : turns.toReversed()) {
      const ms = await firstScreenMs(browser, region)
      if (load >= 0) tookMs.push(ms)
    }
  }
  const ofSmall = await openConsoles(browser, small, { ranges: FEW, rounds, periodMs }, signal)
  await beside.disposeAsync()

  const lines = [
    speedLine(`${figure(ranges)} ranges: first screen`, 'ms', median(manyMs), { within: 1.5 }, [
      `${FEW} ranges`,
      median(fewMs),
    ]),
    speedLine('all scripts, compressed', 'KB', scriptBytes() / 1000, { most: 300 }),
    ...ofSmall,
    ...(await openConsoles(browser, large, { ranges, rounds, periodMs }, signal)),
  ]
  return publish({ json, out }, 'console', resultsText({ nodes: NODES }, lines))
}

/** Each range has one shard, and nodes serve them all. */
async function regionWith(
  ranges: number,
  basePort: number,
  open: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<LargeRegion> {
  say(`a region with ${figure(ranges)} ranges`)
  const region = await startLargeRegion({ nodes: NODES, basePort }, open, signal)
  const { nodes } = region
  const lead = async (shards: number): Promise<void> => {
    const isServed = (): boolean =>
      nodes.every(({ isAssigned, hasLease }) => isAssigned && hasLease) &&
      nodes.reduce((sum, { led }) => sum + led.size, 0) >= shards
    for (const endMs = performance.now() + WAIT_MS_MAX; !isServed(); await systemClock.sleep(50, signal))
      if (performance.now() > endMs) throw new MeridianError('UNAVAILABLE', 'the nodes did not get their shards')
  }
  for (const node of nodes) await node.start()
  await lead(0)
  await region.stopServer()
  const registered = nodes.map(({ id, epoch }) => ({ nodeId: nodeId(id), nodeEpoch: nodeEpoch(epoch) }))
  await region.fill(pagesOf(ranges, registered, 1))
  await region.startServer()
  await lead(ranges)
  return region
}

const urlOf = ({ address }: LargeRegion, view: string): string => `http://${httpAddressOf(address)}/console/${view}`

async function firstScreenMs(browser: Browser, region: LargeRegion): Promise<number> {
  await using context = await browser.newContext()
  return (await timeToDraw(context, urlOf(region, ''), '.map-marker')).drawnMs
}

function scriptBytes(): number {
  const files = globSync(join(HOME, 'packages/console/dist/assets/*.js'))
  return files.reduce((sum, file) => sum + gzipSync(readFileSync(file)).length, 0)
}

async function openConsoles(
  browser: Browser,
  region: LargeRegion,
  { ranges, rounds, periodMs }: { readonly ranges: number; readonly rounds: number; readonly periodMs: number },
  signal: AbortSignal,
): Promise<SpeedLine[]> {
  const share = async (): Promise<number> => {
    await region.figures()
    const beganMs = performance.now()
    await systemClock.sleep(periodMs, signal)
    return (100 * (await region.figures()).cpuMs) / (performance.now() - beganMs)
  }
  const watched = async (): Promise<number> => {
    // A context for each, because one browser makes only six connections to a server.
    await using contexts = new AsyncDisposableStack()
    const pages: Page[] = []
    for (const view of VIEWS) {
      const page = await show(contexts.use(await browser.newContext({ reducedMotion: 'reduce' })), urlOf(region, view))
      await page.locator('main:has(h1):not(:has(.loading))').waitFor()
      pages.push(page)
    }
    const percent = await share()
    for (const page of pages) {
      const [failure] = await page.locator('[role=alert], .source.bad').allTextContents()
      if (failure !== undefined) throw new MeridianError('UNAVAILABLE', `${page.url()} shows a failure: ${failure}`)
    }
    return percent
  }
  const [alone, added]: [number[], number[]] = [[], []]
  for (let round = 1; round <= rounds; round += 1) {
    const [without, withThem] = [await share(), await watched()]
    say(`round ${round}: ${without.toFixed(1)} ${PERCENT} without consoles, ${withThem.toFixed(1)} with ten`)
    alone.push(without)
    added.push(withThem - without)
  }
  return [
    speedLine(`${figure(ranges)} ranges: what ten consoles add to the server`, PERCENT, median(added), { most: 2 }),
    speedLine(`${figure(ranges)} ranges: the server without them`, PERCENT, median(alone)),
    speedLine(`${figure(ranges)} ranges: spread of the differences`, PERCENT, Math.max(...added) - Math.min(...added)),
  ]
}
