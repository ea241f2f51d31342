import type { Command } from 'commander'
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
import { EXIT_CODES, TenantTaxServiceDefinition } from '@meridian/protocol'
import { durationMs, keyspaceName, MeridianError, messageOf } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { printable } from '../../print/printable.ts'
import { callOptions } from '../../change/range-results.ts'

const LIMIT = { default: 20, max: 1000 }
const HOUR_MS = 3_600_000

interface Options {
  readonly since?: number
  readonly limit: number
  readonly html?: string
}

export function addTaxTenants(group: Command): void {
  const command = group
    .command('tenants')
    .summary('Rank tenants by the time that they lose to distance.')
    .description(
      'Shows what the proxies of PostgreSQL have counted: the time that each tenant lost to distance, a synchronous standby, ' +
        'global writes and holds. Predicts what it would pay with its owner in each allowed region. ' +
        `Exits with ${EXIT_CODES.findings} if counts of a proxy or a region are missing.`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .option('--since <duration>', 'how far back, from 2s to 24h (default: 1h)', sinceMs)
    .option(
      '--limit <n>',
      `list at most so many; up to ${LIMIT.max}`,
      (text) => wholeNumber('--limit', text, 1, LIMIT.max),
      LIMIT.default,
    )
    .option('--html <file>', 'also write a report')
    .action((keyspace: KeyspaceName, options: Options, self: Command) => show(contextOf(self), keyspace, options))
  withExamples(command, 'meridian tax tenants shop', 'meridian tax tenants shop --since 10m --html tax.html')
}

export function sinceMs(text: string): number {
  const ms = durationMs(text)
  if (ms >= 2000) return ms
  throw new MeridianError('INVALID_ARGUMENT', '--since: write a duration from 2s to 24h, such as 10m')
}

async function show(
  context: CommandContext,
  keyspace: KeyspaceName,
  { since = 0, limit, html }: Options,
): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const request = { keyspace, sinceMs: since, limit, tenants: [] }
  const service = () => connection.client.calls.of(TenantTaxServiceDefinition, callOptions(context))
  const [answer, crossings] = await Promise.all([
    persistently(context, () => service().listTenantTax(request)),
    // The statements only add a hint, so their failure does not end the command.
    service()
      .listCrossings({ keyspace, sinceMs: since || HOUR_MS })
      .catch(() => undefined),
  ])
  const costliest = crossings?.statements.find(({ totalMs }) => totalMs > 0)
  const { tenantTaxJson, tenantTaxLines } = await import('./print-tenants.ts')
  if (html !== undefined) {
    const { tenantTaxPage } = await import('./tenants-page.ts')
    await replaceFile(html, tenantTaxPage(keyspace, answer), PRIVATE_FILE).catch((cause: unknown) => {
      throw new MeridianError('INVALID_ARGUMENT', `--html: cannot write ${html}: ${messageOf(cause)}`, { cause })
    })
  }
  terminal.show(
    () => ({ ...tenantTaxJson(keyspace, answer), costliestStatement: costliest ?? null }),
    () => tenantTaxLines(answer, terminal.layout),
  )
  if (costliest !== undefined)
    terminal.note(
      `the costliest statement across the WAN is: ${printable(costliest.text)}. See: meridian tax statements ${keyspace}`,
    )
  if (html !== undefined) terminal.note(`page written: ${html}`)
  if (answer.unknown.length > 0) context.exitWith(EXIT_CODES.findings)
}
