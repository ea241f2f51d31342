import type { Command } from 'commander'
import { contextOf } from '@meridian/cli'
import type { ConsoleBenchOptions } from '../console/run-console.ts'

export function addConsoleBench(bench: Command): void {
  bench
    .command('console')
    .summary('Measure the first screen of the console, and what it costs a server.')
    .description(
      'Runs two regions, one with 400 ranges and one with many. Measures in Chromium how long the first screen takes with each, ' +
        'the size of the scripts, and the CPU time that ten open consoles cost each.',
    )
    .option('--ranges <n>', 'number of ranges that is compared with 400', '40000')
    .option('--rounds <n>', 'periods with open consoles, each beside one without', '5')
    .option('--seconds <n>', 'length of each period', '15')
    .option('--base-port <port>', 'first port of the regions', '28000')
    .option('--out <dir>', 'folder for console.jsonl (default: bench/results)')
    .addHelpText('after', '\nExample:\n  meridian bench console --ranges 4000 --rounds 1 --out /tmp')
    .action(async (_: unknown, command: Command) => {
      const { benchConsole } = await import('../console/run-console.ts')
      const context = contextOf(command)
      context.exitWith(await benchConsole(command.optsWithGlobals<ConsoleBenchOptions>(), context.signal))
    })
}
