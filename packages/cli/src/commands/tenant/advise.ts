import type { Command } from 'commander'
import { replaceFile } from '@meridian/deploy'
import { AdviceServiceDefinition, EXIT_CODES } from '@meridian/protocol'
import { keyspaceName, MeridianError, messageOf, TENANT_ORDERS_MAX } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { callOptions } from '../../change/range-results.ts'
import { sinceMs } from '../tax/tenants.ts'
import { planFile } from './plan-file.ts'

interface Options {
  readonly since?: number
  readonly limit?: number
  readonly room?: string[]
  readonly ignoreGaps?: boolean
  readonly out?: string
}

export function addTenantAdvise(group: Command): void {
  const command = group
    .command('advise')
    .summary('Plan the moves that save the most time.')
    .description(
      'Plans moves by what the proxies have counted, predicts the saving of each, and says why other tenants stay. It changes ' +
        `nothing. Exits with ${EXIT_CODES.findings} if too many counts are missing.`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .option('--since <duration>', 'how far back, from 2s to 24h (default: 1h)', sinceMs)
    .option('--limit <n>', `the maximum number of moves (default: ${TENANT_ORDERS_MAX})`, (text) =>
      wholeNumber('--limit', text, 1, TENANT_ORDERS_MAX),
    )
    .option(
      '--room <region=size,...>',
      'how much data a database may receive; default: half of its free disk space, if known',
      (text, before: string[] | undefined) => [...(before ?? []), ...text.split(',')],
    )
    .option('--ignore-gaps', 'take missing counts as zero, as for a region without a proxy')
    .option('--out <file>', 'write the plan for tenant move --from-file')
    .action((keyspace: KeyspaceName, options: Options, self: Command) => advise(contextOf(self), keyspace, options))
  withExamples(
    command,
    'meridian tenant advise shop --out plan.csv',
    'meridian tenant advise shop --since 24h --limit 100 --room eu-west=50GiB',
  )
}

async function advise(
  context: CommandContext,
  keyspace: KeyspaceName,
  { since = 0, limit = 0, room = [], ignoreGaps = false, out }: Options,
): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const request = { keyspace, sinceMs: since, limit, room, ignoreGaps, byPolicy: false }
  const advice = await persistently(context, () =>
    connection.client.calls.of(AdviceServiceDefinition, callOptions(context)).adviseTenants(request),
  )
  // Also without moves, so that no earlier plan stays.
  if (out !== undefined)
    await replaceFile(out, planFile(advice.moves)).catch((cause: unknown) => {
      throw new MeridianError('INVALID_ARGUMENT', `--out: cannot write ${out}: ${messageOf(cause)}`, { cause })
    })
  const { adviceJson, adviceLines } = await import('./print-advice.ts')
  terminal.show(
    () => adviceJson(keyspace, advice),
    () => adviceLines(advice, terminal.layout),
  )
  if (advice.withheld !== '') {
    terminal.note('choose a window without the gap with --since, or take it as zero with --ignore-gaps')
    context.exitWith(EXIT_CODES.findings)
  } else if (advice.moves.length > 0)
    terminal.note(
      out === undefined
        ? 'to write the plan: --out FILE'
        : `to carry it out: meridian tenant move ${keyspace} --from-file ${out}`,
    )
}
