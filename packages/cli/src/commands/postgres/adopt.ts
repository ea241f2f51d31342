import { parseYaml, proxyName, readConfig } from '@meridian/deploy'
import { pollUntil } from '@meridian/loop'
import { formatAddress, tablesFile } from '@meridian/postgres'
import { planAdoption, reviewsIn } from '@meridian/postgres/adopt'
import type { Adoption } from '@meridian/postgres/adopt'
import { EXIT_CODES } from '@meridian/protocol'
import { isMeridianError, MeridianError } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { warnOfOneSite } from '../../change/site-warnings.ts'
import { findPlaces } from '../../connection/place.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { explained, findDatabases } from './databases.ts'
import { AGAIN, confirmReviews, fence, refusal, withAdvice } from './adopt-steps.ts'
import type { Outcome } from './adopt-steps.ts'
import { agentOf, awaitsKeyspace, openKeyspace } from './open-keyspace.ts'
import { planLines } from './plan-lines.ts'
import type { Proposal } from './plan-lines.ts'
import type { SetupOptions } from './setup.ts'

export interface AdoptOptions extends SetupOptions {
  readonly admin?: string
  readonly adminPasswordFile?: string
  readonly agentTimeout: number
  readonly standbysReady?: boolean
}

export async function runAdopt(
  context: CommandContext,
  named: readonly string[],
  options: AdoptOptions,
): Promise<void> {
  const { terminal, signal } = context
  const file = options.tables
  if (file === undefined) throw new Error('assertion: --tables is mandatory')
  const text = await readConfig(file)
  const [tables, reviews] = [parseYaml(tablesFile, text, file), reviewsIn(text)]
  const { keyspace } = tables
  if (options.admin === undefined && options.adminPasswordFile !== undefined)
    throw new MeridianError('INVALID_ARGUMENT', '--admin-password-file needs --admin')
  const adoption: Adoption = {
    tables,
    addresses: (await findDatabases(context, named, options)).map(({ address }) => address),
    admin: options.admin === undefined ? undefined : { user: options.admin, passwordFile: options.adminPasswordFile },
    areStandbysReady: options.standbysReady === true,
    triesStreams: options.streams !== false,
    connecting: { connectTimeoutMs: context.options.timeoutMs, statementTimeoutMs: options.statementTimeout },
    lockTimeoutMs: options.lockTimeout,
    onProgress: (line) => terminal.progress(line),
    signal,
  }
  try {
    terminal.progress('checking the databases')
    const plan = await planAdoption(adoption).catch((error: unknown) => withAdvice(adoption, error))
    const { lines, ...outcome } = await carryOut(context, adoption, { ...plan, keyspace, file, reviews }, options)
    const ok = outcome.state === 'done' || outcome.state === 'planned'
    const { obstacles: _obstacles, ...planned } = plan
    const dryRun = options.dryRun === true
    terminal.show(
      () => ({ ok, dryRun, keyspace, ...planned, reviews, obstacles: [], ...outcome }),
      () => lines,
    )
    if (!ok) context.exitWith(EXIT_CODES.findings)
  } catch (error) {
    signal.throwIfAborted()
    throw explained(error)
  }
}

async function carryOut(
  context: CommandContext,
  adoption: Adoption,
  plan: Proposal,
  options: AdoptOptions,
): Promise<Outcome> {
  const { terminal } = context
  const isWhole = options.all === true
  if (plan.obstacles.length > 0) return refusal(context, plan.obstacles, 'Nothing was changed.', isWhole)
  if (!terminal.json) terminal.printAll(planLines(terminal.layout, plan, isWhole))
  if (options.dryRun === true) return { state: 'planned', lines: [DRY_RUN_NOTE] }
  await confirmReviews(context, plan, options.yes === true)
  await confirm(context, options.yes === true, 'This changes the databases. They keep accepting writes.', 'adopt')
  return (await fence(context, adoption, plan, options)) ?? createKeyspace(context, adoption, options.agentTimeout)
}

async function createKeyspace(context: CommandContext, adoption: Adoption, timeoutMs: number): Promise<Outcome> {
  const { addresses, tables } = adoption
  const { keyspace } = tables
  const adopted = (await Promise.all(addresses.map(awaitsKeyspace))).indexOf(true)
  const database = addresses[adopted]
  if (database === undefined)
    return {
      state: 'done',
      lines: [`All databases have the fence, and ${keyspace} is open. Its standbys: meridian range list`],
    }
  const waiting = (...why: string[]): Outcome => ({
    state: 'needs-agents',
    lines: [
      `All databases have the fence. ${formatAddress(database)} takes the writes, within the limits that the plan names.`,
      ...why.map(printable),
      AGAIN,
    ],
  })
  try {
    await findPlaces(context.options)
  } catch (error) {
    if (!isMeridianError(error)) throw error
    return waiting(
      'No cluster is known. Start one with an agent for each database, and name it with --server or a context.',
    )
  }
  await using connection = await connect(context, { need: 'map', follow: true })
  const found = await pollUntil(
    () => Promise.all(addresses.map((address) => agentOf(connection.client, address))),
    (all) => all.every((agent) => agent !== undefined),
    {
      clock: context.clock,
      signal: context.signal,
      everyMs: 500,
      limitMs: timeoutMs,
      onWait: () => context.terminal.progress('waiting for the agents'),
    },
  )
  const agents = found.filter((agent) => agent !== undefined)
  const { region: owner, pool } = agents[adopted] ?? {}
  if (agents.length < addresses.length || owner === undefined || pool === undefined) {
    const lacking = addresses.filter((_, at) => found[at] === undefined).map(formatAddress)
    return waiting(`No agent of this cluster serves ${lacking.join(', ')}. Add each to topology.yaml, and deploy it.`)
  }
  const standbys = agents.map(({ region }) => region).filter((region) => region !== owner)
  const proxies = connection.place.dialling.tls === undefined ? [] : agents.map(({ region }) => proxyName(region, pool))
  context.terminal.progress(`opening ${keyspace}`)
  await openKeyspace(context, connection.client, { keyspace, pool, owner, database, standbys, proxies })
  warnOfOneSite(context, connection.client, [{ keyspace, owner, standbys }])
  const lines = [
    `${keyspace} is open. ${owner} owns it${standbys.length === 0 ? '' : `, and its rows are being copied to ${standbys.join(', ')}`}.`,
    `Point the application at the proxy. Then: meridian tenant move ${keyspace}/TENANT --to ${standbys[0] ?? 'REGION'}`,
  ]
  return { state: 'done', owner, standbys, lines }
}
