import { parseYaml, proxyName, readConfig } from '@meridian/deploy'
import { pollUntil } from '@meridian/loop'
import { formatAddress, tablesFile, value, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { adoptDatabases, planAdoption, reviewsIn } from '@meridian/postgres/adopt'
import type { Adoption, Obstacle } from '@meridian/postgres/adopt'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, isMeridianError, MeridianError } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { nodesIn } from '../node/view.ts'
import { findPlaces } from '../../connection/place.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { explained, findDatabases } from './databases.ts'
import { awaitsKeyspace, openKeyspace } from './open-keyspace.ts'
import { findingLines } from './finding-lines.ts'
import { screenLines } from './finding-screen.ts'
import { planLines } from './plan-lines.ts'
import type { Proposal } from './plan-lines.ts'
import type { SetupOptions } from './setup.ts'

export interface AdoptOptions extends SetupOptions {
  readonly admin?: string
  readonly adminPasswordFile?: string
  readonly agentTimeout: number
}

/** How far it has come. Every state but `done` and `planned` needs a person, and then the same command again. */
interface Outcome {
  readonly state: 'planned' | 'refused' | 'needs-restart' | 'needs-agents' | 'done'
  readonly lines: readonly string[]
  readonly obstacles?: readonly Obstacle[]
  readonly restarts?: readonly object[]
  readonly owner?: string
  readonly standbys?: readonly string[]
}

const AGAIN = 'Then run this command again: it goes on from here.'
const STEPS_NOTED = 6
const REFUSAL_ROWS = 25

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
    triesStreams: options.streams !== false,
    connecting: { connectTimeoutMs: context.options.timeoutMs, statementTimeoutMs: options.statementTimeout },
    lockTimeoutMs: options.lockTimeout,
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

/** For the steps that work on databases. */
function withAdvice({ admin }: Adoption, error: unknown): never {
  const told = explained(error)
  if (admin !== undefined || !isMeridianError(told, 'FORBIDDEN')) throw told
  const advice = 'To create roles, databases and rights, name an administrator with --admin'
  throw new MeridianError('FORBIDDEN', `${told.message}\n${advice}`, { cause: told })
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
  await ask(context, plan, options.yes === true)
  const report = reporter(context, isWhole || terminal.json)
  const { obstacles, restarts } = await adoptDatabases(adoption, plan, report).catch((error: unknown) =>
    withAdvice(adoption, error),
  )
  if (obstacles.length > 0) return refusal(context, obstacles, 'The steps so far stay.', isWhole)
  if (restarts.length === 0) return createKeyspace(context, adoption, options.agentTimeout)
  const lines = restarts.map(
    ({ database, settings }) => `Restart the server of ${database}, for ${settings.join(', ')}.`,
  )
  return { state: 'needs-restart', restarts, lines: [...lines.map(printable), AGAIN] }
}

/** @throws MeridianError unless the user agrees */
async function ask(context: CommandContext, { reviews, file }: Proposal, isGiven: boolean): Promise<void> {
  const marks = `${file} has ${counted(reviews.length, 'mark')} REVIEW. A wrong kind loses rows, or spreads them to every region.`
  await confirm(context, isGiven || reviews.length === 0, marks, 'reviewed')
  await confirm(context, isGiven, 'This changes the databases. Their writes go on.', 'adopt')
}

/** After the first few steps, one line of progress stands for the others. */
function reporter({ terminal }: CommandContext, isWhole: boolean): (database: string, done: string) => void {
  let steps = 0
  return (database, done) => {
    if (++steps <= STEPS_NOTED || isWhole) return terminal.note(`${database}: ${done}`)
    if (steps === STEPS_NOTED + 1) terminal.note('more steps follow; --all lists them')
    terminal.progress(`${database}: step ${steps}, ${done}`)
  }
}

function refusal(
  { terminal }: CommandContext,
  obstacles: readonly Obstacle[],
  changes: string,
  isWhole: boolean,
): Outcome {
  const reports = [...Map.groupBy(obstacles, ({ database }) => database)].map(([database, found]) => ({
    database,
    findings: found.map(({ database: _database, ...finding }) => finding),
  }))
  const lines = isWhole
    ? reports.flatMap(({ database, findings }) => [
        printable(database),
        ...findings.flatMap((finding) => findingLines(terminal.layout, finding)),
      ])
    : screenLines(terminal.layout, reports, REFUSAL_ROWS)
  const needs = obstacles.flatMap(({ fixNeeds }) => fixNeeds)
  const advice = [
    ...(needs.includes('superuser') ? ['With --admin ROLE, it runs the fixes that need a superuser.'] : []),
    ...(needs.includes('review') ? ['Some fixes need your decision: read them, and run them yourself.'] : []),
  ]
  return {
    state: 'refused',
    obstacles,
    lines: [...lines, '', `${obstacles.length} refused. ${changes}`, ...advice, `Mend these. ${AGAIN}`],
  }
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
    () => Promise.all(addresses.map((address) => agentOf(connection, address))),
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
  const lines = [
    `${keyspace} is open. ${owner} owns it${standbys.length === 0 ? '' : `, and its rows are being copied to ${standbys.join(', ')}`}.`,
    `Point the application at the proxy. Then: meridian tenant move ${keyspace}/TENANT --to ${standbys[0] ?? 'REGION'}`,
  ]
  return { state: 'done', owner, standbys, lines }
}

/** An agent leaves its name in its database. */
async function agentOf({ client: { router } }: Connection, address: DatabaseAddress): Promise<NodeRecord | undefined> {
  const name = await withDatabase(address, (db) => value<string>(db, 'select node from meridian.agent'))
  const nodes = [...router.map.global.regions.keys()].flatMap((region) => nodesIn(router, region) ?? [])
  return nodes.find(({ nodeId, status }) => nodeId === name && status === 'up')
}
