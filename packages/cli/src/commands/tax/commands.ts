import type { Command } from 'commander'
import type { TaxRow } from '@meridian/protocol'
import { ERROR_TABLE, EXIT_CODES } from '@meridian/protocol'
import { isMeridianError } from '@meridian/topology'
import { regionsToAsk } from '../../ask/asked-regions.ts'
import type { AskedRegion } from '../../ask/asked-regions.ts'
import { withExamples } from '../../program/command-help.ts'
import { taxJson, taxLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'
import { addTaxStatements } from './statements.ts'
import { addTaxTenants } from './tenants.ts'

/** Other packages may add commands below it. */
export function addTax(program: Command): void {
  const command = program
    .command('tax')
    .summary('Show the latency that distance adds, for tenants and control operations.')
    .description(
      'Shows the control operations since the servers started. For each kind it shows the least time that the distance ' +
        'allows (from measured round trips), the time it took, and the ratio of both. Covers all regions, or the one of ' +
        '--region. Exits with 6 when a region gives no answer.',
    )
    .option('--watch', WATCH_HELP)
    .action(async (options: { watch?: boolean }, self: Command) => tax(contextOf(self), options.watch ?? false))
  withExamples(command, 'meridian tax', 'meridian tax --region us-east --watch')
  addTaxTenants(command)
  addTaxStatements(command)
}

async function tax(context: CommandContext, watch: boolean): Promise<void> {
  const { terminal } = context
  await using connections = new AsyncDisposableStack()
  const toAsk = await regionsToAsk(context, connections)
  let asked: readonly AskedRegion[] = []
  let silent = 0
  await showing(context, watch, async () => {
    asked = await toAsk()
    const answers = await Promise.all(asked.map((each) => rowsOf(context, each)))
    silent = answers.filter((rows) => rows === undefined).length
    const rows = answers.flatMap((each) => each ?? [])
    return { json: taxJson(rows), lines: taxLines(rows, terminal.layout) }
  })
  if (silent > 0) {
    context.exitWith(silent === asked.length ? ERROR_TABLE.UNAVAILABLE.exit : EXIT_CODES.findings)
  }
}

async function rowsOf(context: CommandContext, asked: AskedRegion): Promise<readonly TaxRow[] | undefined> {
  const { signal, terminal } = context
  try {
    return await asked.ask(({ control }, from, call) => control.tax(from, call))
  } catch (error) {
    signal.throwIfAborted()
    if (!isMeridianError(error)) throw error
    terminal.note(`${asked.region} gave no answer, ${error.code}: ${error.message}`)
    return undefined
  }
}
