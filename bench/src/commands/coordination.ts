import type { Command } from 'commander'
import { contextOf } from '@meridian/cli'
import type { CoordinationOptions } from './run-coordination.ts'

export function addCoordinationBench(bench: Command): void {
  inWorld(
    bench
      .command('operations')
      .summary('Count the round trips between regions that each operation takes.')
      .description(
        'Runs assigns, splits, merges, transfers, switchovers and failovers in a cluster without distance and in one with it. ' +
          'The difference gives their round trips. Also measures the share of CPU time that goes to coordination.',
      )
      .option('--rounds <n>', 'operations of each kind in each cluster', '3')
      .option('--writes <n>', 'writes per second, sent on schedule (open loop)', '200'),
    'benchOperations',
  )
  inWorld(
    bench
      .command('contention')
      .summary('Measure global changes that are made at the same time.')
      .description(
        'Compares the rate of splits with that of assigns, each by 16 clients. Then compares the changes of the farthest region ' +
          "with raw etcd, while the leader's region makes ten changes a second.",
      )
      .option('--seconds <n>', 'length of the measurement', '60'),
    'benchContention',
  )
}

function inWorld(command: Command, run: 'benchOperations' | 'benchContention'): void {
  command
    .option('--out <dir>', 'folder for results (default bench/results)')
    .option('--base-port <port>', 'first port; the other ports follow from it')
    .option('--insecure', 'plain text instead of TLS')
    .addHelpText('after', `\nExample:\n  meridian bench ${command.name()} --out /tmp`)
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      const benchmarks = await import('./run-coordination.ts')
      context.exitWith(await benchmarks[run](self.optsWithGlobals<CoordinationOptions>(), context.signal))
    })
}
