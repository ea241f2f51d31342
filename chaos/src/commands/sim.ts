import { Option } from 'commander'
import type { Command } from 'commander'
import { contextOf } from '@meridian/cli'
import { EXIT_CODES } from '@meridian/protocol'
import type { SimOptions } from './start-sim.ts'

export function addSimCommand(program: Command): void {
  const simulation = program
    .command('sim')
    .summary('Simulate whole clusters with faults, from seeds.')
    .description(
      'Simulates clusters in virtual time. Region servers, nodes and clients run their real code; network, stores, disks ' +
        'and clocks fail as the seed decides, up to whole regions. Every checker judges each run, and the same seed repeats ' +
        'it. The end shows which events occurred: 20 runs without a takeover or a transfer prove nothing.',
    )
    .option('--seeds <n>', 'number of runs', '20')
    .option('--seed <s>', 'the first seed; default: from the clock')
    .addOption(
      new Option('--profile <name>', 'size of the clusters, or only the replicas of one shard (fast)')
        .choices([
          'small',
          'large',
          'cuts',
          'merges',
          'load',
          'upkeep',
          'losses',
          'limits',
          'residency',
          'rollouts',
          'replicas',
        ])
        .default('small'),
    )
    .option('--check-determinism', 'run each seed twice and compare the traces')
    .option('--mutants', 'instead: break the program on purpose and test that the named checkers notice')
    .option('--mutant <name...>', 'with --mutants: only these')
    .option('--replay <file>', 'instead: repeat a saved run, and write its history and trace')
    .addHelpText(
      'after',
      '\nExamples:\n  meridian sim --seeds 200 --json > runs.jsonl\n  meridian sim --seed 7 --seeds 1 --check-determinism' +
        '\n  meridian sim --profile replicas --seeds 2000\n  meridian sim --mutants\n\nA failed run is reduced to fewer faults and saved under --data (default .meridian/sim).',
    )
    .action(async (_: unknown, command: Command) => {
      const { sim } = await import('./start-sim.ts')
      contextOf(command).exitWith(await sim(command.optsWithGlobals<SimOptions>(), contextOf(command).signal))
    })
  simulation
    .command('rollout')
    .summary('Roll out a schema to a million shards, of which 500 fail.')
    .description(
      'Runs the real job, services and targets of rollouts for a million played shards on 10,000 nodes, in one process. It ' +
        'checks that the gate stays shut, that the status names the 500, that a retry touches only them, that a rollback leaves ' +
        'none changed, and that the global tier does not grow. Exits with 6 if one of these does not hold.',
    )
    .addHelpText('after', '\nExample:\n  meridian sim rollout')
    .action(async (_: unknown, command: Command) => {
      const context = contextOf(command)
      const { failingShards, MILLION } = await import('../rollout/failing-shards.ts')
      context.terminal.note('Simulating a million shards. The five checks take about a minute, and 1.5 GB of memory.')
      for await (const finding of failingShards(MILLION, 500)) {
        if (context.terminal.json) context.terminal.documentLine(finding)
        else context.terminal.print(`${finding.holds ? 'ok    ' : 'FAILED'} ${finding.text}`)
        if (!finding.holds) context.exitWith(EXIT_CODES.findings)
        context.signal.throwIfAborted()
      }
    })
}
