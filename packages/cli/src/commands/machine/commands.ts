import type { Command } from 'commander'
import { wholeNumber } from '../../input/whole-number.ts'
import { repeated } from '../../input/repeated.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextsPath } from '../../program/global-options.ts'
import { localContextOf, programOf } from '../../program/program.ts'
import { duration } from '../postgres/duration-options.ts'
import type { PlanOptions } from './plan.ts'
import type { RemoveOptions } from './remove.ts'
import type { ResetOptions } from './reset.ts'
import type { RestoreOptions } from './restore.ts'

const AGAIN = 'It shows its plan, and asks for confirmation. If it is interrupted, run it again.'

/** Adds the group `machine`. @param main the program that runs the processes */
export function addMachineGroup(program: Command, main: string): void {
  const group = program
    .command('machine')
    .summary('Restore or change the first machine, or undo a join.')
    .description(
      'Restores or changes the first machine, or undoes a join. Any other lost machine is replaced by "meridian join", with a token of "meridian token --machine".',
    )
  const contexts = (self: Command): string => contextsPath(programOf(self).env)

  const restore = group
    .command('restore')
    .summary('Make this empty machine the first one, in place of a lost one.')
    .description(
      "Takes the keys from a copy of the lost machine's folder certs, and all else from another machine. The copy may be old, " +
        `but must have the present root's key. If the cluster had no other machine, name its databases instead. ${AGAIN}`,
    )
    .argument('<backup>', 'the copy of the folder certs')
    .option('--from <host>', 'the address of another machine of the cluster, but not of a witness')
    .option(
      '--database <url>',
      'a database that no other machine serves, with an administrator as in init; can be repeated',
      repeated,
    )
    .option(
      '--address <host>',
      "how other machines reach this one; default: the lost machine's, or found from its routes",
    )
    .option(
      '--base-port <port>',
      'as it was given to init',
      (text) => wholeNumber('--base-port', text, 1, 65_535),
      24_000,
    )
  planning(restore).action(async (backup: string, options: RestoreOptions, self: Command) =>
    (await import('./restore.ts')).runRestore(localContextOf(self), backup, {
      ...options,
      main,
      contexts: contexts(self),
    }),
  )
  withExamples(
    restore,
    'meridian machine restore /mnt/safe/certs --from 10.2.0.1',
    'meridian machine restore /mnt/safe/certs --database postgres://postgres@db.us/shop',
  )

  const promote = group
    .command('promote')
    .summary('Make this machine the first one, in place of one that runs.')
    .description(
      "Takes the root's key from a copy of the first machine's folder certs. That machine then passes its role to this one, " +
        `and can be removed. The root stays the same, and no process restarts. ${AGAIN}`,
    )
    .argument('<backup>', 'the copy of the folder certs')
  planning(promote).action(async (backup: string, options: PlanOptions, self: Command) =>
    (await import('./promote.ts')).runPromote(localContextOf(self), backup, options),
  )
  withExamples(promote, 'meridian machine promote /mnt/safe/certs')

  const remove = group
    .command('remove')
    .summary('Take another machine out of the cluster.')
    .description(
      'Runs on the first machine. The named one leaves the topology, and is revoked, as by "meridian certs revoke". If it is the only machine ' +
        `of its region, the region is removed too, and must own no tenants. It also undoes a join that has not finished. ${AGAIN}`,
    )
    .argument('<machine>', 'REGION, or REGION/HOST')
    .option('--keep-root', 'do not revoke it: it keeps its access until you run "meridian machine reset" there')
    .addOption(duration('--wait <duration>', 'how long to wait for the keepers', '10m'))
  planning(remove).action(async (name: string, options: RemoveOptions, self: Command) =>
    (await import('./remove.ts')).runRemove(localContextOf(self), name, options),
  )
  withExamples(remove, 'meridian machine remove eu-wset --keep-root', 'meridian machine remove us-east/h2')

  const reset = group
    .command('reset')
    .summary('Empty this machine after its removal, so that it can join again.')
    .description(
      "Stops this machine's processes, and deletes their data, certificates and passwords. It changes no database. It is " +
        `refused while the machine is enrolled, unless it was replacing another one and has not finished. ${AGAIN}`,
    )
    .option('--force', 'also reset an enrolled machine, when you give up the whole cluster')
  planning(reset).action(async (options: ResetOptions, self: Command) =>
    (await import('./reset.ts')).runReset(localContextOf(self), contexts(self), options),
  )
  withExamples(reset, 'meridian machine reset')
}

const planning = (command: Command): Command =>
  command.option('--yes', 'do not ask').option('--dry-run', 'only show the plan')
