import { InvalidArgumentError, Option } from 'commander'
import type { Command } from 'commander'
import { contextOf, durationMs, withExamples } from '@meridian/cli'
import { keyspaceName, regionId } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import type { RunOptions } from '../workload/run-workload.ts'

export function addWorkloadCommand(program: Command): void {
  const group = program
    .command('workload')
    .summary('Put a cluster under load, and see what its clients see.')
    .description('Runs the workloads of drills by themselves, while you cause faults by hand.')
  withExamples(group, 'meridian workload run', 'meridian workload remove drill-1a2b3c4d')

  const run = group
    .command('run')
    .summary('Write from every region to every region, and print each second.')
    .description(
      'Makes one range in each region and writes to all of them from every region. Prints a line each second: per range its ' +
        'owner, the acknowledged, failed and waiting writes, and the median latency. After --for or Ctrl-C it prints the longest ' +
        'times without writes, checks what is stored, and removes its ranges. Exits with 6 if a claim is not valid. With --json ' +
        'it prints one document per line.',
    )
    .argument('[program...]', 'with --kind command or postgres: your program and its arguments, after --')
    .addOption(
      new Option('--kind <kind>', 'what to write').choices(['registers', 'postgres', 'command']).default('registers'),
    )
    .addOption(
      new Option('--writes <which>', 'with --kind postgres: only transfers (default), or every kind of write').choices([
        'transfers',
        'all',
      ]),
    )
    .option('--rate <n>', 'writes per second of all clients together (default: 27)', rate)
    .option('--for <duration>', 'stop after this time (default: at Ctrl-C)', durationMs)
    .option('--from <regions>', 'the regions that have a client, with commas (default: all)', regions)
    .option('--history <file>', 'write all events to this file')
    .action(async (command: string[], options: RunOptions, self: Command) => {
      const { runWorkload } = await import('../workload/run-workload.ts')
      await runWorkload(contextOf(self), options, command)
    })
  withExamples(
    run,
    'meridian workload run',
    'meridian workload run --for 30s --rate 200 --json',
    'meridian workload run --kind postgres --writes all',
    'meridian workload run --kind command -- node my-writer.js',
  )

  const remove = group
    .command('remove')
    .summary('Remove the data of a workload that was killed.')
    .description('Removes what the workload of this id has made, and nothing else. It can be repeated safely.')
    .argument('<id>', 'as workload run has printed it', keyspaceName)
    .action(async (id: KeyspaceName, _: object, self: Command) => {
      const context = contextOf(self)
      const { removeWorkload } = await import('../workload/open-workload.ts')
      const { regionPlaces } = await import('../workload/region-places.ts')
      await removeWorkload(context, await regionPlaces(context), id)
      context.terminal.show(
        () => ({ id }),
        () => [`the data of ${id} is removed`],
      )
    })
  withExamples(remove, 'meridian workload remove drill-1a2b3c4d')
}

function rate(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Write a number, such as 60.')
}

const regions = (text: string): RegionId[] => text.split(',').map((each) => regionId(each))
