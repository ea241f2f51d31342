import type { Command } from 'commander'
import { EXIT_CODES, TenantTaxServiceDefinition } from '@meridian/protocol'
import { durationMs, keyspaceName } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { connect } from '../../connection/connection.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'

const LIMIT = { default: 20, max: 1000 }

interface Options {
  readonly since?: number
  readonly limit: number
}

export function addTaxStatements(group: Command): void {
  const command = group
    .command('statements')
    .summary('List the statements that cross the WAN or are refused, and their remedies.')
    .description(
      'Shows the statements that the proxies of PostgreSQL have forwarded to another region, probed there, made to wait for its commits, or refused. ' +
        'Each has its calls, time, reason and remedy. Advises on foreign keys and directory tables, and changes nothing. ' +
        `Exits with ${EXIT_CODES.findings} if the statements of a region are missing.`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .option('--since <duration>', 'only statements with a call in this time (default: eight days)', (text) =>
      durationMs(text),
    )
    .option(
      '--limit <n>',
      `print at most so many; --json has up to ${LIMIT.max}`,
      (text) => wholeNumber('--limit', text, 1, LIMIT.max),
      LIMIT.default,
    )
    .action((keyspace: KeyspaceName, options: Options, self: Command) => show(contextOf(self), keyspace, options))
  withExamples(command, 'meridian tax statements shop', 'meridian tax statements shop --since 10m --json')
}

async function show(context: CommandContext, keyspace: KeyspaceName, { since = 0, limit }: Options): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const answer = await persistently(context, () =>
    connection.client.calls
      .of(TenantTaxServiceDefinition, callOptions(context))
      .listCrossings({ keyspace, sinceMs: since }),
  )
  const { crossingLines } = await import('./print-statements.ts')
  terminal.show(
    () => ({ keyspace, ...answer }),
    () => crossingLines(answer, limit, terminal.layout),
  )
  if (answer.unknown.length > 0) context.exitWith(EXIT_CODES.findings)
}
