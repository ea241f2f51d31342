import { loadavg } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { HOME, wholeNumber } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { openPostgresKeyspace } from '@meridian/lab'
import { findPostgres } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'
import { findChromium } from '../console/chromium.ts'
import { speedFigures, speedTable } from '../documents/speed-figures.ts'
import { runCheckCost } from '../postgres/check-cost.ts'
import { runFenceCost } from '../postgres/fence-cost.ts'
import { runFirstCopy } from '../postgres/first-copy.ts'
import { runGlobalWrites } from '../postgres/global-writes.ts'
import { runLonePause } from '../postgres/lone-pause.ts'
import { runManyMoves } from '../postgres/many-moves.ts'
import { runManyTenants } from '../postgres/many-tenants.ts'
import { runMigrationPause } from '../postgres/migration-pause.ts'
import { findPgBouncer } from '../postgres/pgbouncer.ts'
import { runProxyCost } from '../postgres/proxy-cost.ts'
import { runRealSizes } from '../postgres/real-sizes.ts'
import { runSchemaChange } from '../postgres/schema-change.ts'
import { Shop } from '../postgres/shop.ts'
import type { ShopOptions } from '../postgres/shop.ts'
import { parseSizes } from '../postgres/sized-database.ts'
import { BRANCHES, runStreamLag } from '../postgres/stream-lag.ts'
import { runTaxCost } from '../postgres/tax-cost.ts'
import { runTenantList } from '../postgres/tenant-list.ts'
import { runTransferPause } from '../postgres/transfer-pause.ts'
import type { SpeedLine } from '../speed-line.ts'
import { common } from './outage.ts'
import type { OutageBenchOptions } from './outage.ts'
import { checkout, RESULTS_DIR, resultsText, writeResults } from './results.ts'

export interface PostgresBenchOptions extends OutageBenchOptions {
  readonly only?: string
  readonly quick?: boolean
  readonly tenants?: string
  readonly moves?: string
  readonly fewRows?: string
  readonly manyRows?: string
  readonly databases?: string
}

const FULL = {
  seconds: 4,
  rounds: 5,
  connections: 1000,
  statements: 64_000,
  transactions: 8000,
  transfers: 10,
  perSecond: 200,
  megabytes: 1000,
  tenants: 10_000,
  moves: 1000,
  fewRows: 1000,
  manyRows: 10_000_000,
  databases: '1000x30,1000x300,10000x300',
}
const QUICK: typeof FULL = {
  seconds: 2,
  rounds: 2,
  connections: 20,
  statements: 2000,
  transactions: 400,
  transfers: 2,
  perSecond: 50,
  megabytes: 10,
  tenants: 40,
  moves: 10,
  fewRows: 1000,
  manyRows: 50_000,
  databases: '10x5,100x5',
}

type PartOptions = ShopOptions & typeof FULL
type Part =
  | { readonly alone: (options: PartOptions) => Promise<SpeedLine[]> }
  | { readonly shared: (options: PartOptions, shop: Shop) => Promise<SpeedLine[]> }

/** Those that share a cluster come last, in an order in which none disturbs the next. */
const PARTS = new Map<string, Part>([
  ['proxy', { alone: runProxyCost }],
  ['checks', { alone: runCheckCost }],
  ['schema', { alone: runSchemaChange }],
  ['migration', { alone: runMigrationPause }],
  ['copy', { alone: runFirstCopy }],
  ['global', { alone: runGlobalWrites }],
  ['tax', { alone: runTaxCost }],
  ['tenants', { alone: runManyTenants }],
  ['list', { alone: runTenantList }],
  ['sizes', { alone: runRealSizes }],
  ['lag', { shared: runStreamLag }],
  ['fence', { shared: runFenceCost }],
  ['transfer', { shared: runTransferPause }],
  ['pause', { shared: runLonePause }],
  ['moves', { shared: runManyMoves }],
])

/** `meridian bench postgres`. @returns the exit code */
export async function benchPostgres(options: PostgresBenchOptions, context: CommandContext): Promise<number> {
  const names = options.only?.split(',') ?? [...PARTS.keys()]
  const unknown = names.find((name) => !PARTS.has(name))
  if (unknown !== undefined)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(unknown)} is no part; --only takes ${[...PARTS.keys()].join(', ')}`,
    )
  if (names.includes('proxy')) findPgBouncer()
  if (names.includes('list')) findChromium()
  const run = { commit: checkout(), load: loadavg()[0], postgres: findPostgres()[0].major }
  const usual = options.quick === true ? QUICK : FULL
  const tenants = wholeNumber('--tenants', options.tenants ?? String(usual.tenants), 20, 20_000)
  const moves = wholeNumber('--moves', options.moves ?? String(usual.moves), 2, 10_000)
  const fewRows = wholeNumber('--few-rows', options.fewRows ?? String(usual.fewRows), 1, 1_000_000)
  const manyRows = wholeNumber('--many-rows', options.manyRows ?? String(usual.manyRows), fewRows, 100_000_000)
  const databases = options.databases ?? usual.databases
  parseSizes(databases)
  const sizes = { ...usual, tenants, moves, fewRows, manyRows, databases }
  const out = options.out ?? (isDeepStrictEqual(sizes, FULL) ? RESULTS_DIR : join(HOME, '.meridian/bench/results'))
  const shared = await common({ ...options, out }, context.signal)
  const openKeyspace: ShopOptions['openKeyspace'] = (world, postgres) => openPostgresKeyspace(context, world, postgres)
  const chosen = [...PARTS].filter(([name]) => names.includes(name))
  const done = new Map<string, SpeedLine[]>()
  let text = ''
  try {
    await using open = new AsyncDisposableStack()
    let shop: Shop | undefined
    for (const [name, part] of chosen) {
      const progress = (line: string): void => shared.progress(`${name}: ${line}`)
      progress(`part ${done.size + 1} of ${chosen.length}`)
      const given = { ...shared, ...sizes, openKeyspace, progress }
      const lines = await ('alone' in part
        ? part.alone(given)
        : part.shared(given, (shop ??= open.use(await Shop.open({ ...given, progress: shared.progress }, BRANCHES)))))
      done.set(name, lines)
      text = resultsText({ ...run, sizes: { ...sizes, ranges: tenants } }, [...done.values()].flat())
      if (done.size < chosen.length) shared.progress(speedTable(lines))
    }
  } finally {
    // A part that fails does not cost those before it. Only a complete run replaces the figures of the documents.
    const file = `${['postgres', ...(done.size === PARTS.size ? [] : done.keys())].join('-')}.jsonl`
    if (done.size > 0) shared.progress(`results: ${(await writeResults(out, new Map([[file, text]]))).join()}`)
  }
  process.stdout.write(options.json === true ? text : `${speedFigures('postgres', text)}\n`)
  return 0
}
