import type { Command } from 'commander'
import { addBenchCommands } from './commands/bench.ts'
import { addDemoCommand } from './commands/demo.ts'
import { addIssuerCommand } from './commands/issuer.ts'
import { addSimCommand } from './commands/sim.ts'
import { addUpCommand } from './commands/up.ts'

/** Commands that run whole worlds on one machine. */
export function addLabCommands(program: Command): void {
  addUpCommand(program)
  addDemoCommand(program)
  addBenchCommands(program)
  addSimCommand(program)
  addIssuerCommand(program)
  program.addHelpText(
    'after',
    [
      '',
      'The launcher ./meridian has more commands:',
      '  test     run all checks that must pass before a commit',
      '  model    run the Spin models and their mutants',
      '  drill    operate three regions of three hosts each under writes, and check what clients were told',
      '  bundle   make the archive and the Debian package for servers without internet',
      '  doctor   list the required tools with version and origin; --fix installs missing ones',
      '  cache    show where tools are stored; cache clear deletes them',
    ].join('\n'),
  )
}
