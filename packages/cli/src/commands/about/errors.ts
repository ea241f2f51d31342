import type { Command } from 'commander'
import { InvalidArgumentError } from 'commander'
import { ERROR_CODES } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { errorJson, errorLines, errorPageLines } from './print-errors.ts'
import { contextOf } from '../../program/program.ts'

export function addErrors(program: Command): void {
  const command = program
    .command('errors')
    .summary('List the error codes and what to do about them.')
    .description('Lists every error code with its gRPC status, retry rule, exit code and meaning.')
    .argument('[code]', 'show only this code', parseCode)
    .option('--markdown', 'print the table as Markdown')
    .action((code: ErrorCode | undefined, options: { markdown?: boolean }, self: Command) => {
      const { terminal } = contextOf(self)
      const codes = code === undefined ? ERROR_CODES : [code]
      terminal.show(
        () => ({ errors: codes.map(errorJson) }),
        () => (options.markdown === true ? errorPageLines() : errorLines(codes, terminal.layout)),
      )
    })
  withExamples(command, 'meridian errors', 'meridian errors OUTCOME_UNKNOWN')
}

function parseCode(text: string): ErrorCode {
  const code = ERROR_CODES.find((known) => known === text.toUpperCase())
  if (code === undefined) throw new InvalidArgumentError('Unknown error code. List the codes with: meridian errors')
  return code
}
