import { Option } from 'commander'
import type { Command } from 'commander'
import { AdviceServiceDefinition, EXIT_CODES, TenantServiceDefinition } from '@meridian/protocol'
import type { Tenant, UnaskedOwner } from '@meridian/protocol'
import { counted, formatTenant, keyspaceName, MeridianError, messageOf, regionId } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { connectAnywhere } from '../../connection/connection.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { tenantJson, tenantLines, tenantPage, unaskedLine } from './print.ts'
import { parseTenant, parseTenantPath, tenantIn } from './tenant-path.ts'
import type { TenantPath } from './tenant-path.ts'

const LIMIT = { default: 100, max: 100_000, bySize: 1000 }
const UNASKED = `Exits with ${EXIT_CODES.findings} if the database of an owner does not answer.`

interface ListOptions {
  readonly owner?: RegionId
  readonly followedBy?: RegionId
  readonly restricted?: boolean
  readonly sort: string
  readonly limit: number
  readonly after?: string
}

export function addTenantList(group: Command): void {
  const command = group
    .command('list')
    .summary('List the tenants that have rows.')
    .description(
      `Lists the tenants that have rows, with owner, standbys, size, lag and residency rule. ~ marks an estimate. ${UNASKED}`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .option('--owner <region>', 'only tenants that this region owns', regionId)
    .option('--followed-by <region>', 'only tenants with this standby', regionId)
    .option('--restricted', 'only tenants with a residency rule')
    .addOption(new Option('--sort <by>', 'size: the largest first').choices(['tenant', 'size']).default('tenant'))
    .option(
      '--limit <n>',
      `the maximum number of tenants; up to ${LIMIT.max}, by size ${LIMIT.bySize}`,
      (text) => wholeNumber('--limit', text, 1, LIMIT.max),
      LIMIT.default,
    )
    .option('--after <tenant>', 'only tenants after this one in key order', parseTenant)
    .action((keyspace: KeyspaceName, options: ListOptions, self: Command) => list(contextOf(self), keyspace, options))
  withExamples(command, 'meridian tenant list shop --owner eu-west', 'meridian tenant list shop --sort size --limit 10')
}

export function addTenantShow(group: Command): void {
  const command = group
    .command('show')
    .summary('Show where a tenant is, and its size.')
    .description(
      `Shows owner, size and residency rule of a tenant, the lag of each standby, and what its last move has saved. ~ marks an estimate. ${UNASKED}`,
    )
    .argument('<keyspace/tenant>', 'the tenant', parseTenantPath)
    .action((path: TenantPath, _: object, self: Command) => show(contextOf(self), path.keyspace, tenantIn(path)))
  withExamples(command, 'meridian tenant show shop/42')
}

async function list(context: CommandContext, keyspace: KeyspaceName, options: ListOptions): Promise<void> {
  const { terminal } = context
  const { owner = '', followedBy: standby = '', restricted: restrictedOnly = false, sort, limit, after } = options
  if (sort === 'size' && limit > LIMIT.bySize)
    throw new MeridianError('INVALID_ARGUMENT', `--sort size finds the ${LIMIT.bySize} largest at most: lower --limit`)
  await using connection = await connectAnywhere(context, { need: 'nothing' })
  const tenants: Tenant[] = []
  const silent = new Map<string, UnaskedOwner>()
  let pageToken = ''
  do {
    if (tenants.length > 0) terminal.progress(counted(tenants.length, 'tenant'))
    const request = {
      keyspace,
      owner,
      standby,
      restrictedOnly,
      sort,
      after,
      pageSize: limit - tenants.length,
      pageToken,
    }
    const page = await persistently(context, () =>
      connection.client.calls.of(TenantServiceDefinition, callOptions(context)).listTenants(request),
    )
    tenants.push(...page.tenants)
    for (const each of page.unasked) silent.set(each.region, each)
    pageToken = page.nextPageToken
  } while (pageToken !== '' && tenants.length < limit)
  const [unasked, more] = [[...silent.values()], pageToken !== '']
  const none = unasked.length === 0 ? ['no such tenant has rows'] : []
  terminal.show(
    () => ({ keyspace, tenants: tenants.map(tenantJson), more, unasked }),
    () => [
      ...(tenants.length === 0 ? none : tenantLines(tenants, terminal.layout)),
      ...unasked.map((each) => unaskedLine('tenants may be missing', each)),
    ],
  )
  const next = sort === 'size' ? '' : `, or continue with --after ${formatTenant(tenants.at(-1)?.tenant ?? '')}`
  if (more) terminal.note(`there are more: raise --limit${next}`)
  if (unasked.length > 0) context.exitWith(EXIT_CODES.findings)
}

async function show(context: CommandContext, keyspace: KeyspaceName, name: string): Promise<void> {
  await using connection = await connectAnywhere(context, { need: 'nothing' })
  const { calls } = connection.client
  const request = { keyspace, tenant: name }
  const [{ tenant, unasked }, saving] = await persistently(context, () =>
    Promise.all([
      calls.of(TenantServiceDefinition, callOptions(context)).getTenant(request),
      calls.of(AdviceServiceDefinition, callOptions(context)).getMoveSaving(request).catch(messageOf),
    ]),
  )
  if (tenant === undefined) throw new MeridianError('INTERNAL', 'the answer has no tenant')
  const { savingJson, savingLines } = await import('./print-advice.ts')
  context.terminal.show(
    () => ({ keyspace, ...tenantJson(tenant), unasked, ...savingJson(saving) }),
    () => [
      ...tenantPage(keyspace, tenant),
      ...savingLines(saving),
      ...unasked.map((each) => unaskedLine('the size is unknown', each)),
    ],
  )
  if (unasked.length > 0) context.exitWith(EXIT_CODES.findings)
}
