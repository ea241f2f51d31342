import type { Command } from 'commander'
import type { BackupPlace, GetStatusResponse, Member, Operation, Problem } from '@meridian/protocol'
import {
  ERROR_TABLE,
  EXIT_CODES,
  JobServiceDefinition,
  RegionServiceDefinition,
  ViewServiceDefinition,
} from '@meridian/protocol'
import { isMeridianError } from '@meridian/topology'
import { regionsToAsk } from '../../ask/asked-regions.ts'
import type { AskedRegion } from '../../ask/asked-regions.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { DATABASE_PROBLEMS, summaryLine } from './print-summary.ts'
import { membersFrom } from './print-voters.ts'
import type { Members } from './print-voters.ts'
import { statusJson, statusLines } from './print.ts'
import type { RegionStatus, WorldStatus } from './print.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'

export function addStatus(program: Command): void {
  const command = program
    .command('status')
    .summary('Show the state of every region.')
    .description(
      'Says whether all is well, and shows each region as it reports itself: what works and what is impaired, its ranges, ' +
        'lease, etcd leaders and nodes. A node is a PostgreSQL database with its agent, or a reference node; "leads" and ' +
        '"stores" count its shards. Then shows the witnesses, what has no redundancy, the tenants that are away after a takeover, ' +
        'and the running operations. Covers all regions, or the one of --region. --json ' +
        'also has terms, epochs and revisions. Exits with 6 when a region gives no answer, or a database is forced open.',
    )
    .option('--watch', WATCH_HELP)
    .action(async (options: { watch?: boolean }, self: Command) => status(contextOf(self), options.watch ?? false))
  withExamples(command, 'meridian status', 'meridian status --region eu-west --watch')
}

async function status(context: CommandContext, watch: boolean): Promise<void> {
  const { terminal } = context
  await using connections = new AsyncDisposableStack()
  const toAsk = await regionsToAsk(context, connections)
  let world: WorldStatus = { regions: [], operations: undefined }
  await showing(context, watch, async () => {
    const asked = await toAsk()
    const [regions, operations, backups, problems] = await Promise.all([
      Promise.all(asked.map((each) => answerOf(context, each))),
      runningOperations(context, asked),
      backupPlaces(asked),
      problemsOf(asked),
    ])
    const textsOf = (...kinds: string[]) => problems?.flatMap(({ kind, text }) => (kinds.includes(kind) ? text : []))
    const [halts, tables] = [textsOf('rollout-halted'), textsOf('table-unlisted', 'table-changed', 'home-copy-missing')]
    world = {
      regions,
      operations,
      backups,
      halts,
      tables,
      lockedOut: textsOf('connections-full'),
      databases: problems?.filter(({ kind }) => kind in DATABASE_PROBLEMS),
      strangers: textsOf('peer-unknown'),
      forced: textsOf('forced-open'),
      waiting: problems?.filter(({ kind }) => kind === 'failover-needed'),
      stops: problems?.filter(({ kind }) => kind === 'planned-stop'),
    }
    const [wallMs, { layout }] = [context.now().getTime(), terminal]
    const lines = [summaryLine(world, wallMs, layout), '', ...statusLines(world, wallMs, layout)]
    return { json: statusJson(world), lines }
  })
  if (world.regions.some(({ answer }) => answer.ok)) {
    const parts = {
      'running operations': world.operations,
      'overdue backups': world.backups,
      'halted rollouts': world.halts,
    }
    for (const [what, told] of Object.entries(parts)) if (told === undefined) terminal.note(`${what} are not known`)
  }
  if ((world.forced ?? []).length > 0) context.exitWith(EXIT_CODES.findings)
  conclude(context, world.regions)
}

/** From the first server that answers: all regions share one journal. */
async function runningOperations(
  context: CommandContext,
  asked: readonly AskedRegion[],
): Promise<readonly Operation[] | undefined> {
  try {
    return await Promise.any(asked.map((each) => each.ask(({ operations }, _, call) => operations.list(false, call))))
  } catch {
    // A region without an answer is shown as such below.
    context.signal.throwIfAborted()
    return undefined
  }
}

/** Undefined if no server answers. */
function backupPlaces(asked: readonly AskedRegion[]): Promise<readonly BackupPlace[] | undefined> {
  const answers = asked.map((each) =>
    each.ask(({ calls }, from, call) => calls.of(JobServiceDefinition, call, from).listBackupPlaces({})),
  )
  return Promise.any(answers).then(
    ({ places }) => places,
    () => undefined,
  )
}

/** Undefined as for `backupPlaces`. */
function problemsOf(asked: readonly AskedRegion[]): Promise<readonly Problem[] | undefined> {
  const answers = asked.map((each) =>
    each.ask(({ calls }, from, call) => calls.of(ViewServiceDefinition, call, from).getOverview({})),
  )
  return Promise.any(answers).then(
    ({ overview }) => overview?.problems,
    () => undefined,
  )
}

async function answerOf(context: CommandContext, asked: AskedRegion): Promise<RegionStatus> {
  const { region, displayName } = asked
  try {
    const [status, regions] = await asked.ask(({ control, operations }, from, call) =>
      Promise.all([
        control.status(from, call),
        // A server may answer its status but not this request; its status is still shown.
        operations.regions(from, call).catch(() => []),
      ]),
    )
    const health = regions.find((each) => each.region === status.region)
    const names = regions.map((each) => each.region)
    return { region, displayName, answer: { ok: true, status, health, ...(await membersOf(asked, status, names)) } }
  } catch (error) {
    context.signal.throwIfAborted()
    if (!isMeridianError(error)) throw error
    return { region, displayName, answer: { ok: false, code: error.code, message: error.message } }
  }
}

/** A tier that has given no status is not asked again. Empty if a server does not answer. */
function membersOf(asked: AskedRegion, status: GetStatusResponse, regions: readonly string[]): Promise<Members> {
  const list = async (regional: boolean): Promise<Member[] | undefined> => {
    if ((regional ? status.regional : status.global)?.error !== '') return undefined
    const { members } = await asked.ask(({ calls }, from, call) =>
      calls.of(RegionServiceDefinition, call, from).listMembers({ regional }),
    )
    return members
  }
  return Promise.all([list(false), list(true)]).then(
    ([global, regional]) => membersFrom({ global, regional }, regions),
    () => ({}),
  )
}

function conclude(context: CommandContext, regions: readonly RegionStatus[]): void {
  for (const { region, answer } of regions) {
    if (answer.ok && answer.health === undefined) context.terminal.note(`${region} did not say what is impaired in it`)
  }
  const silent = regions.filter(({ answer }) => !answer.ok).length
  if (silent === 0) return
  context.terminal.note(`${silent} of ${regions.length} regions gave no answer or refused`)
  context.exitWith(silent === regions.length ? ERROR_TABLE.UNAVAILABLE.exit : EXIT_CODES.findings)
}
