import { parseAddress, value, withDatabase } from '@meridian/postgres'
import { EXIT_CODES } from '@meridian/protocol'
import { distributionOf } from '../distribution.ts'
import { largestGapMs } from '../latency-tax/open-loop.ts'
import { familyCpuMs } from '../process-use.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { runCommand } from './run-command.ts'
import type { Cost } from './run-command.ts'
import { SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'
import { openSizedCluster, pidsOf } from './sized-cluster.ts'
import type { SizedCluster, SizedRegion } from './sized-cluster.ts'
import { parseSizes } from './sized-database.ts'
import type { Size } from './sized-database.ts'

/** What must not depend on the rows of other tenants may grow by so much. */
const FLAT = 1.3
const WRITER = 1
const WRITE_EVERY_MS = 10
/** One for each turn. Neighbours would share a range. */
const LEAVERS = [3, 5, 7]
/** A busy session reports what it has read once a second. */
const REPORT_MS = 1500
const ROWS_READ = `select sum(pg_stat_get_tuples_returned(oid))::float8 from pg_class
  where relnamespace = 'public'::regnamespace and relkind in ('r', 'i')`

interface Figure {
  readonly what: string
  readonly unit: string
  readonly amount: number
  /** How it may grow with the data. Undefined: there is no goal. */
  readonly growth?: 'flat' | 'linear'
}

type Tell = (figure: Figure) => void

const median = (all: readonly number[]): number => distributionOf(all).p50
const sumOf = async (all: readonly Promise<number | undefined>[]): Promise<number> =>
  (await Promise.all(all)).reduce<number>((sum, each) => sum + (each ?? 0), 0)

/** The same commands on databases of several sizes. One stands beside the first that has as many tables. */
export async function runRealSizes(options: ShopOptions & { readonly databases: string }): Promise<SpeedLine[]> {
  const runs: (Size & { readonly name: string; readonly figures: Figure[] })[] = []
  for (const size of parseSizes(options.databases)) {
    const run = { ...size, name: `${figure(size.megabytes)} MB in ${size.tables} tables`, figures: [] as Figure[] }
    const progress = (text: string): void => options.progress(`${run.name}: ${text}`)
    runs.push(run)
    await measure({ ...options, progress }, size, (found) => {
      run.figures.push(found)
      progress(`${found.what}: ${figure(found.amount)} ${found.unit}`)
    })
  }
  return [...Map.groupBy(runs, ({ tables }) => tables).values()].flatMap(([first, ...others]) => {
    if (first === undefined) return []
    if (others.length === 0)
      return first.figures.map(({ what, unit, amount }) => speedLine(`${first.name}: ${what}`, unit, amount))
    return others.flatMap(({ name, megabytes, figures }) =>
      figures.map(({ what, unit, amount, growth }, at) =>
        speedLine(
          `${name}: ${what}`,
          unit,
          amount,
          growth && { within: growth === 'flat' ? FLAT : megabytes / first.megabytes },
          [`${figure(first.megabytes)} MB`, first.figures[at]?.amount ?? 0],
        ),
      ),
    )
  })
}

async function measure(options: ShopOptions, size: Size, tell: Tell): Promise<void> {
  const { clock, signal } = options
  const tellCost = (what: string, { seconds, megabytes }: Cost): void => {
    tell({ what, unit: 's', amount: seconds, growth: 'linear' })
    tell({ what: `${what}, peak memory`, unit: 'MB', amount: megabytes, growth: 'flat' })
  }
  await using cluster = await openSizedCluster(options, size, tellCost)
  const { world, regions } = cluster
  const [owner, standby, third] = regions
  const turns = LEAVERS.slice(0, options.rounds)
  const meridian = async (args: readonly string[], codes?: number[]): Promise<number> =>
    (await runCommand(options, world.dataDir, args, codes)).seconds
  const rowsRead = async (): Promise<number> => {
    await clock.sleep(REPORT_MS, signal)
    return sumOf(regions.map(({ admin }) => value<number>(admin, ROWS_READ)))
  }
  // Before the moves: it would report the copies that they leave behind.
  tellCost('verify', await runCommand(options, world.dataDir, ['postgres', 'verify', owner.url, standby.url]))
  let read = await rowsRead()
  /** Tells the median of the turns, and how many rows all databases have read for one. */
  const inTurns = async <T>(what: string, unit: string, all: readonly T[], work: (turn: T) => Promise<number>) => {
    const [before, amounts] = [read, [] as number[]]
    for (const turn of all) amounts.push(await work(turn))
    read = await rowsRead()
    tell({ what, unit, amount: median(amounts), growth: 'flat' })
    tell({ what: `${what}, read`, unit: 'rows', amount: (read - before) / all.length })
  }

  const cpuMs = (): Promise<number> =>
    sumOf([...pidsOf(world, 'agent'), ...pidsOf(world, '/postgres')].map(familyCpuMs))
  await inTurns('an idle agent with its database', '% of a core', turns, async () => {
    const [before, begunMs] = [await cpuMs(), clock.nowMs()]
    await clock.sleep(1000 * options.seconds, signal)
    return (100 * ((await cpuMs()) - before)) / (clock.nowMs() - begunMs) / regions.length
  })
  await inTurns('status', 's', turns, () => meridian(['status'], [0, EXIT_CODES.findings]))
  await inTurns('tenant list', 's', turns, () => meridian(['tenant', 'list', SHOP]))

  const pauses = new Map([standby, owner].map((region) => [region, [] as number[]]))
  const targets = turns.flatMap(() => [...pauses.keys()])
  await inTurns('a small tenant moves to its standby', 's', targets, async (target) => {
    const { seconds, pauseMs } = await moveWriter(options, cluster, target)
    pauses.get(target)?.push(pauseMs)
    return seconds
  })
  const amount = Math.max(...pauses.values().map(median))
  tell({ what: 'its pause in the worse direction', unit: 'ms', amount, growth: 'flat' })
  await inTurns('a small tenant moves to a region without its rows', 's', turns, (tenant) =>
    meridian(['tenant', 'move', `${SHOP}/${tenant}`, '--to', third.id, '--standbys', owner.id]),
  )
}

/** Moves a tenant while one session in the first region writes it. */
function moveWriter(
  options: ShopOptions,
  { world, regions: [owner] }: SizedCluster,
  target: SizedRegion,
): Promise<{ seconds: number; pauseMs: number }> {
  const { clock, signal } = options
  const database = `${SHOP}/${WRITER}`
  const hosts = [{ host: '127.0.0.1', port: owner.proxyPort }]
  return withDatabase({ ...parseAddress(owner.url), hosts, user: 'app', database, sslmode: 'disable' }, async (db) => {
    const acknowledgedMs: number[] = []
    const write = async (): Promise<void> => {
      const { rowCount } = await db.query(`update public.t1 set amount = amount + 1 where tenant = ${WRITER}`)
      if (!rowCount) throw new Error('assertion: the tenant lacks its rows')
      acknowledgedMs.push(clock.nowMs())
    }
    await write()
    const moved = runCommand(options, world.dataDir, ['tenant', 'move', database, '--to', target.id])
    for (let cost: Cost | void; ;) {
      cost = await Promise.race([moved, clock.sleep(WRITE_EVERY_MS, signal)])
      await write()
      if (cost) return { seconds: cost.seconds, pauseMs: largestGapMs(acknowledgedMs) }
    }
  })
}
