import type { Command } from 'commander'
import { contextOf } from '@meridian/cli'
import { PARTS } from '../price/price-lines.ts'
import type { PriceOptions } from '../price/run-price.ts'

export function addPriceBench(bench: Command): void {
  bench
    .command('price')
    .summary('Measure what Meridian costs, beside plain PostgreSQL.')
    .description(
      'Measures this checkout and the previous release in the same way, beside PostgreSQL behind PgBouncer with a native subscriber. ' +
        'Prints one table with the aims, and the breakdowns of each missed aim. A part that fails shows as not measured, and the exit code is then 1. ' +
        'Takes about 18 minutes. Needs Linux, pgbench, PgBouncer, Valgrind and an otherwise idle machine.',
    )
    .option('--only <part,...>', `run only some of ${PARTS.join(', ')}; the others keep their results`)
    .option('--release <name>', 'measure only one: checkout or previous')
    .option('--quick', 'short run, to try it; its results are not kept with the others')
    .option('--out <dir>', 'folder for results (default bench/results)')
    .option('--base-port <port>', 'first port; the other ports follow from it', '28000')
    .addHelpText('after', '\nExample:\n  meridian bench price --only distant,idle --quick')
    .action(async (_: unknown, command: Command) => {
      const { benchPrice } = await import('../price/run-price.ts')
      const context = contextOf(command)
      context.exitWith(await benchPrice(command.optsWithGlobals<PriceOptions>(), context.signal))
    })
}
