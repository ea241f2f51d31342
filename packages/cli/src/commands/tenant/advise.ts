import { Option } from 'commander'
import type { Command } from 'commander'
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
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
import { regionList } from '../range/standby-options.ts'
import { sinceMs } from '../tax/tenants.ts'
import { planFile } from './plan-file.ts'

interface Options {
  readonly balance?: string
  readonly among?: string[]
  readonly since?: number
  readonly limit?: number
  readonly room?: string[]
  readonly ignoreGaps?: boolean
  readonly out?: string
}

export function addTenantAdvise(group: Command): void {
  const command = group
    .command('advise')
    .summary('Plan the moves that save time, or balance databases.')
    .description(
      'Plans moves by what the proxies have counted, predicts the saving of each, and says why other tenants stay. With --balance, ' +
        'it plans the moves that bring the databases of each site within 10 % of their mean. It changes nothing. ' +
        `Exits with ${EXIT_CODES.findings} if too many measurements are missing, or the plan reaches no balance.`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .addOption(
      new Option('--balance <by>', 'even out the bytes of rows, or the transactions').choices(['size', 'load']),
    )
    .option('--among <region,...>', 'with --balance: even out these regions, whatever their sites', regionList)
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
    'meridian tenant advise shop --balance size --out plan.csv',
    'meridian tenant advise shop --since 24h --limit 100 --room eu-west=50GiB',
  )
}

async function advise(
  context: CommandContext,
  keyspace: KeyspaceName,
  { since = 0, limit = 0, room = [], ignoreGaps = false, balance = '', among = [], out }: Options,
): Promise<void> {
  const { terminal } = context
  if (balance === '' && among.length > 0) throw new MeridianError('INVALID_ARGUMENT', '--among needs --balance')
  if (balance === 'size' && (since > 0 || ignoreGaps))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      '--balance size measures the present: leave out --since and --ignore-gaps',
    )
  await using connection = await connect(context, { need: 'nothing' })
  const request = { keyspace, sinceMs: since, limit, room, ignoreGaps, byPolicy: false, balance, among: among.join() }
  const advice = await persistently(context, () =>
    connection.client.calls.of(AdviceServiceDefinition, callOptions(context)).adviseTenants(request),
  )
  // Also without moves, so that no earlier plan stays.
  if (out !== undefined)
    await replaceFile(out, planFile(advice.moves, balance === ''), PRIVATE_FILE).catch((cause: unknown) => {
      throw new MeridianError('INVALID_ARGUMENT', `--out: cannot write ${out}: ${messageOf(cause)}`, { cause })
    })
  const { adviceJson, adviceLines } = await import('./print-advice.ts')
  const { balanceLines } = await import('./print-balance.ts')
  terminal.show(
    () => adviceJson(keyspace, advice),
    () =>
      advice.balance === undefined || advice.withheld !== ''
        ? adviceLines(advice, terminal.layout)
        : balanceLines(advice, advice.balance, terminal.layout),
  )
  if (advice.balance?.groups.some(({ balanced }) => !balanced) === true) context.exitWith(EXIT_CODES.findings)
  if (advice.withheld !== '') {
    if (advice.unknown.length > 0 && !ignoreGaps)
      terminal.note('choose a window without the gap with --since, or take it as zero with --ignore-gaps')
    context.exitWith(EXIT_CODES.findings)
  } else if (advice.moves.length > 0)
    terminal.note(
      out === undefined
        ? 'to write the plan: --out FILE'
        : `to carry it out: meridian tenant move ${keyspace} --from-file ${out}`,
    )
}
