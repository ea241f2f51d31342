import type { Command } from 'commander'
import { contextOf, localContextOf, withExamples } from '@meridian/cli'
import type { Labs } from '../faults/labs.ts'
import { addJudgeCommands } from './drill-judge.ts'
import type { RandomOptions } from './drill-random.ts'
import type { RunOptions } from './drill-run.ts'

const DRILL = 'a name of the catalogue, or the path of a file'
const SET = [
  '--set <field=value>',
  'change a field of the file, such as region=eu-west or objectives.recoveryTime=20s (repeat)',
  (text: string, before: readonly string[] = []): readonly string[] => [...before, text],
] as const
const ACCEPT_LOSS = ['--accept-loss', 'allow steps that can lose writes of real users'] as const
const LAB = ['--lab', 'use a new lab, also if a cluster is named or running'] as const
const OUT = ['--out <dir>', 'gets a folder with the reports of each drill', 'drill-reports'] as const
const BASE_PORT = ['--base-port <port>', 'first port of a new lab'] as const

/** @param labs absent in the program that is installed on servers */
export function addDrillCommand(program: Command, labs?: Labs): Command {
  const group = program
    .command('drill')
    .summary('Rehearse a failure, measure RTO and RPO, and get a report.')
    .description(
      'A drill is a YAML file with a workload, faults and objectives. It runs against the cluster that the command line ' +
        'points to, or else in a lab of its own.',
    )
  withExamples(group, 'meridian drill list', 'meridian drill run lose-region --set region=eu-west')

  const list = group
    .command('list')
    .summary('List the drills of the catalogue.')
    .description('Lists the drills that come with the program, and where each can run.')
    .action(async (_: unknown, self: Command) => (await import('./drill-files.ts')).list(localContextOf(self)))
  withExamples(list, 'meridian drill list')

  const show = group
    .command('show')
    .summary('Print a drill, or the JSON Schema of drills.')
    .description(
      'Prints the file of a drill, to read it or to begin your own. With --json, the defaults are filled in.',
    )
    .argument('[drill]', DRILL)
    .option(...SET)
    .option('--schema', 'print the JSON Schema, for editors')
    .action(async (named: string | undefined, options: { set?: string[]; schema?: boolean }, self: Command) =>
      (await import('./drill-files.ts')).show(localContextOf(self), named, options),
    )
  withExamples(show, 'meridian drill show lose-region > my-drill.yaml', 'meridian drill show --schema')

  const check = group
    .command('check')
    .summary('Check a drill, and whether it could begin now.')
    .description(
      'Checks the file. With a cluster, it also checks that drills are allowed, that all regions are healthy, and that ' +
        'the cluster would survive. Changes nothing. Exits with 6 when something prevents the drill.',
    )
    .argument('<drill>', DRILL)
    .option(...SET)
    .option(...ACCEPT_LOSS)
    .option(...LAB)
    .action(async (named: string, options: RunOptions, self: Command) =>
      (await import('./drill-check.ts')).check(contextOf(self), named, options, labs),
    )
  withExamples(check, 'meridian drill check my-drill.yaml', 'meridian drill check lose-region --set region=eu-west')

  const run = group
    .command('run')
    .summary('Run a drill, and write its report.')
    .description(
      'Runs the steps under a workload, and judges what clients were told. Every fault ends by itself, also if this ' +
        'command is killed. Exits with 6 unless every drill has passed.',
    )
    .argument('[drill...]', DRILL)
    .option(...SET)
    .option(...ACCEPT_LOSS)
    .option(...LAB)
    .option('--all', 'run the whole catalogue, each drill in a new lab')
    .option(...OUT)
    .option('--seed <n>', "seed of the workload's random choices; default: a new one")
    .option(...BASE_PORT)
    .option('--dry-run', 'only check, as drill check does')
    .action(async (named: string[], options: RunOptions, self: Command) =>
      (await import('./drill-run.ts')).run(contextOf(self), named, options, labs),
    )
  withExamples(
    run,
    'meridian drill run lose-region --set region=eu-west',
    'meridian drill run my-drill.yaml --context production --reason "quarterly drill"',
  )

  if (labs !== undefined) addRandom(group, labs)
  addJudgeCommands(group)

  const cleanup = group
    .command('cleanup')
    .summary('End a drill, and remove what it has left.')
    .description(
      'Runs the undos of your own steps that have not succeeded. Then ends a running drill, waits until the servers have ' +
        'moved the ranges back, and removes the ranges of drills. Exits with 6 when something is left.',
    )
    .option('--dry-run', 'only show what is left')
    .action(async (options: { dryRun?: boolean }, self: Command) =>
      (await import('./drill-cleanup.ts')).cleanup(contextOf(self), options.dryRun === true),
    )
  withExamples(cleanup, 'meridian drill cleanup --dry-run', 'meridian drill cleanup')
  return group
}

function addRandom(group: Command, labs: Labs): void {
  const random = group
    .command('random')
    .summary('Run random events under every kind of write, in a new lab.')
    .description(
      'Draws faults and operations from a seed, also two at once, and runs them as a drill on PostgreSQL. With the ' +
        'default policy it acts as the person, and no write may be lost unless a step has accepted that. The drill is ' +
        'saved as drill.yaml beside its report, and drill run repeats it. Exits with 6 unless it has passed.',
    )
    .option('--seed <n>', "seed of the events, and of the workload's choices; default: a new one")
    .option('--events <n>', 'how many events, at most 15', '6')
    .option('--max-lag <duration>', 'let standbys take over by themselves if they lack at most so much, such as 1m')
    .option('--synchronous', 'let the commits of each database wait for another region, which takes over by itself')
    .option(...SET)
    .option(...OUT)
    .option(...BASE_PORT)
    .option('--dry-run', 'only print the file of the drill')
    .action(async (options: RandomOptions, self: Command) =>
      (await import('./drill-random.ts')).random(contextOf(self), options, labs),
    )
  withExamples(random, 'meridian drill random --seed 7', 'meridian drill random --events 12 --dry-run > my-drill.yaml')
}
