import { Option } from 'commander'
import type { Command } from 'commander'
import { contextOf, durationMs } from '@meridian/cli'
import { addDistanceOptions } from './distance-options.ts'
import type { PlacementOptions } from './run-placement.ts'

export function addPlacementBench(bench: Command): void {
  const placement = bench
    .command('placement')
    .summary('Measure your workload from each region, with its owner in each.')
    .description(
      'Starts a lab with PostgreSQL. Runs a pgbench script or a command from each region, with the owner in each region, ' +
        'with and without a synchronous standby. Shows each time beside its floor, and writes an HTML report. ' +
        'Takes some minutes. Exits with 6 if the workload failed somewhere.',
    )
    .argument('[command...]', 'after --: a program that connects by DATABASE_URL or PGHOST, does its work and ends')
    .option('--script <file>', 'a script of pgbench; default: a checkout in the sample shop')
    .addOption(
      new Option('--protocol <name>', 'of pgbench (default: simple)').choices(['simple', 'extended', 'prepared']),
    )
    .option('--runs <n>', 'for each placement (default: 20 of a script, 3 of a command)')
    .addOption(
      new Option('--run-timeout <duration>', 'for one start of pgbench or the command')
        .argParser((text) => durationMs(text))
        .default(600_000, '10m'),
    )
    .option('--from <url>', 'a copy of this database instead of the sample; it is only read')
    .option('--tenant <name>', 'with --from: the table of its tenants, or their column')
    .addOption(new Option('--tables <file>', 'with --from: its tables file').conflicts('tenant'))
  addDistanceOptions(placement)
    .option('--out <dir>', 'folder for results (default .meridian/bench/results)')
    .option('--base-port <port>', 'first port; the other ports follow from it')
    .option('--insecure', 'plain text instead of TLS')
    .addHelpText(
      'after',
      '\nExamples:\n  meridian bench placement --script checkout.sql --from postgres:///myapp\n' +
        '  meridian bench placement --matrix rtt.csv -- python checkout.py',
    )
    .action(async (words: string[], _: unknown, command: Command) => {
      const { benchPlacement } = await import('./run-placement.ts')
      const context = contextOf(command)
      context.exitWith(await benchPlacement(words, command.optsWithGlobals<PlacementOptions>(), context))
    })
}
