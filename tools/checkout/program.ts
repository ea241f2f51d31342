import type { Program, ProgramOptions } from '../../packages/cli/src/index.ts'
import { addBackupTry } from '../../packages/lab/src/commands/backup-try.ts'
import { addBenchCommands } from '../../bench/src/commands/bench.ts'
import { addDemoCommand } from '../../chaos/src/commands/demo.ts'
import { addIssuerCommand } from '../../packages/lab/src/commands/issuer.ts'
import { addLabCommand } from '../../packages/lab/src/commands/lab.ts'
import { labs } from '../../packages/lab/src/commands/labs.ts'
import { addSimCommand } from '../../chaos/src/commands/sim.ts'
import { addUpCommand } from '../../packages/lab/src/commands/up.ts'
import { meridianProgram } from '../../packages/server/src/program.ts'

const DRILLS_OF_THE_LAUNCHER = `
In a checkout, as root:
  ./meridian drill operations    operate nine hosts under writes
  ./meridian drill installation  install, run and purge the Debian package`

/** The program, with the commands that run whole clusters on one machine. */
export function checkoutProgram(options: Omit<ProgramOptions, 'version'> = {}): Program {
  const program = meridianProgram(options, addLabCommands, labs)
  addBackupTry(program)
  program.commands.find((command) => command.name() === 'drill')?.addHelpText('after', DRILLS_OF_THE_LAUNCHER)
  return program
}

function addLabCommands(program: Program): void {
  addUpCommand(program)
  addLabCommand(program)
  addDemoCommand(program)
  addBenchCommands(program)
  addSimCommand(program)
  addIssuerCommand(program)
  program.addHelpText('after', () =>
    !program.listsAll
      ? ''
      : [
          '',
          'The launcher ./meridian has more commands:',
          '  test     run all checks that must pass before a commit',
          '  model    run the Spin models and their mutants',
          '  bundle   make the archive and the Debian package for servers without internet',
          '  pack     make the packages for npm: the command and the client library',
          '  doctor   list the required tools with version and origin; --fix installs missing ones',
          '  cache    show where tools are stored; cache clear deletes them',
        ].join('\n'),
  )
}
