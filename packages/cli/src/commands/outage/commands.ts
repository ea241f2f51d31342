import { Option } from 'commander'
import type { Command } from 'commander'
import { EXIT_CODES, OutageServiceDefinition } from '@meridian/protocol'
import { keyspaceName, regionId } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { connectAnywhere } from '../../connection/connection.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { outageLines, outageReportLines, STALE } from './print.ts'
import { isFinal, readOutage } from './report.ts'
import type { OutageReport } from './report.ts'

const LIMIT = { default: 100, max: 100_000 }

interface ShowOptions {
  readonly keyspace?: KeyspaceName
  readonly term?: number
  readonly only?: string
  readonly limit: number
}

export function addOutage(program: Command): void {
  const group = program.command('outage').description('Show what the loss of a region means for each tenant.')
  withExamples(group, 'meridian outage list', 'meridian outage show')

  const list = group
    .command('list')
    .summary('List the outages of regions and their databases.')
    .description(
      `Lists ongoing outages, and the takeovers of the last 30 days, for keyspaces on PostgreSQL. Exits with ${EXIT_CODES.findings} while an outage is ongoing.`,
    )
    .action((_: object, self: Command) => listOutages(contextOf(self)))
  withExamples(list, 'meridian outage list')

  const show = group
    .command('show')
    .summary('Show the pause and the lost transactions of each tenant.')
    .description(
      'Shows who cannot write and why, since when, what was lost, and which residency rule is broken. ' +
        `Without a region: the ongoing outages, or else the newest. Exits with ${EXIT_CODES.findings} while it lasts, or something is unknown.`,
    )
    .argument('[region]', 'the region that was lost', regionId)
    .option('--keyspace <name>', 'only this keyspace', keyspaceName)
    .option('--term <n>', 'an earlier outage, from `outage list`', (text) =>
      wholeNumber('--term', text, 1, 2 ** 32 - 1),
    )
    .addOption(
      new Option(
        '--only <tenants>',
        'only tenants that cannot write, were not taken over, or have lost transactions',
      ).choices(['stopped', 'stayed', 'lost']),
    )
    .option(
      '--limit <n>',
      `the maximum number of tenants; up to ${LIMIT.max}`,
      (text) => wholeNumber('--limit', text, 1, LIMIT.max),
      LIMIT.default,
    )
    .action((region: RegionId | undefined, options: ShowOptions, self: Command) =>
      showOutage(contextOf(self), region, options),
    )
  withExamples(show, 'meridian outage show', 'meridian outage show eu-west --only lost')
}

async function listOutages(context: CommandContext): Promise<void> {
  await using connection = await connectAnywhere(context, { need: 'nothing' })
  const { outages, stale } = await persistently(context, () =>
    connection.client.calls.of(OutageServiceDefinition, callOptions(context)).listOutages({ ongoingOnly: false }),
  )
  context.terminal.show(
    () => ({ outages, stale }),
    () => [...outageLines(outages, context.terminal.layout), ...(stale ? [STALE] : [])],
  )
  if (stale || outages.some(({ ongoing }) => ongoing)) context.exitWith(EXIT_CODES.findings)
}

async function showOutage(context: CommandContext, region: RegionId | undefined, options: ShowOptions): Promise<void> {
  const { terminal } = context
  await using connection = await connectAnywhere(context, { need: 'nothing' })
  const service = () => connection.client.calls.of(OutageServiceDefinition, callOptions(context))
  const { outages, stale } = await persistently(context, () => service().listOutages({ ongoingOnly: false }))
  const fitting = outages.filter(
    (each) =>
      (region ?? each.region) === each.region &&
      (options.keyspace ?? each.keyspace) === each.keyspace &&
      (options.term ?? each.term) === each.term,
  )
  const [first] = fitting
  const reports: OutageReport[] = []
  for (const outage of fitting) {
    if (!outage.ongoing && (outage.region !== first?.region || outage.term !== first.term)) continue
    reports.push(await readOutage((page) => persistently(context, () => service().getOutage(page)), outage, options))
  }
  terminal.show(
    () => ({ outages: reports, stale }),
    () =>
      reports.length === 0
        ? [stale ? STALE : 'no such outage is known; a new one shows in meridian status some seconds sooner']
        : reports.flatMap((report, at) => [...(at > 0 ? [''] : []), ...outageReportLines(report, terminal.layout)]),
  )
  if (reports.some(({ more }) => more))
    terminal.note(`there are more tenants: raise --limit${options.only ? '' : ', or choose some with --only'}`)
  if (stale || reports.some((each) => each.ongoing || !isFinal(each))) context.exitWith(EXIT_CODES.findings)
}
