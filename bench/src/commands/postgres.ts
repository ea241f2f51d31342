import type { Command } from 'commander'
import { contextOf } from '@meridian/cli'
import type { PostgresBenchOptions } from './run-postgres.ts'

export function addPostgresBench(bench: Command): void {
  bench
    .command('postgres')
    .summary('Measure PostgreSQL behind Meridian, beside plain solutions.')
    .description(
      'It starts three regions with PostgreSQL. proxy: CPU and memory beside PgBouncer. checks: what the read checks cost. fence: TPC-B with and without it. ' +
        'transfer: the pause of a busy tenant, and what others notice. pause: that of a tenant with one writer. schema: what an application notices of a new column, table and index, and of a dropped column. ' +
        'migration: the pauses of schema run. copy: a first copy beside CREATE SUBSCRIPTION. global: a write of a global row. tax: what counting and advice cost. tenants: what ' +
        'a range for each tenant costs, also when a region is lost. list: how fast the console lists tenants. lag: a stream under TPC-B beside a plain subscription. ' +
        'sizes: adopt, moves and verify with up to 10 GB and 300 tables; this part adds about an hour and 30 GB of disk. ' +
        'moves: many small tenants beside a large one. Takes about 50 minutes without sizes. Needs Linux, pgbench, PgBouncer and Chromium, 8 GB of memory and 8 GB of disk.',
    )
    .option(
      '--only <part,...>',
      'run only some of proxy, checks, schema, migration, copy, global, tax, tenants, list, sizes, lag, fence, transfer, pause, moves',
    )
    .option(
      '--tenants <n>',
      'tenants with a range each, in the parts tenants and fence; tenants in the parts tax and list (default 10000)',
    )
    .option('--moves <n>', 'small tenants in the part moves (default 1000)')
    .option('--few-rows <n>', 'rows of the small table in the part migration (default 1000)')
    .option('--many-rows <n>', 'rows of the large table in the part migration (default 10000000)')
    .option('--databases <MBxTABLES,...>', 'sizes in the part sizes (default 1000x30,1000x300,10000x300)')
    .option('--quick', 'small sizes, to try it; its results are not kept with the others')
    .option('--out <dir>', 'folder for results (default bench/results)')
    .option('--base-port <port>', 'first port; the other ports follow from it')
    .option('--insecure', 'plain text instead of TLS')
    .addHelpText('after', '\nExample:\n  meridian bench postgres --only proxy,fence --quick')
    .action(async (_: unknown, command: Command) => {
      const { benchPostgres } = await import('./run-postgres.ts')
      const context = contextOf(command)
      context.exitWith(await benchPostgres(command.optsWithGlobals<PostgresBenchOptions>(), context))
    })
}
