import { planFolder, readFolder, readPlans } from '@meridian/postgres/migrations'
import type { Folder, FolderPlan } from '@meridian/postgres/migrations'
import { EXIT_CODES } from '@meridian/protocol'
import type { Rollout } from '@meridian/protocol'
import { counted, MeridianError, schemaSubject, versionText } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { isUnderWay } from '../rollout/print.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { followRollout, policyOf, rolloutCalls } from '../rollout/options.ts'
import type { PolicyOptions } from '../rollout/options.ts'
import { planLines, problemLines } from './lines.ts'
import { noBaseline } from './read.ts'
import { readPresent, rollOut } from './rollout.ts'
import type { Present } from './rollout.ts'
import { RUN } from './run-version.ts'

export interface PlanOptions {
  readonly to?: string
  readonly placeholder?: ReadonlyMap<string, string>
}

export interface ApplyOptions extends PlanOptions, PolicyOptions, MutationOptions {
  readonly dryRun?: boolean
  readonly check?: boolean
  readonly yes?: boolean
}

/** @throws MeridianError INVALID_ARGUMENT if it has nothing that looks like a migration */
export function migrationsIn(path: string): Folder {
  const folder = readFolder(path)
  if (folder.migrations.length > 0 || folder.problems.length > 0) return folder
  throw new MeridianError('INVALID_ARGUMENT', `${path} has no migration, such as 1_name.sql or V1__name.sql`)
}

function planned(present: Present, path: string, folder: Folder, { to, placeholder }: PlanOptions) {
  const { keyspace, state } = present
  if (state.version.number === 0) throw noBaseline(keyspace)
  const plan = planFolder(folder, state, { to, placeholders: placeholder })
  const { ok, plans, problems } = plan
  const document = {
    keyspace,
    ok,
    form: folder.form ?? null,
    active: state.version,
    problems: [...problems, ...plans.flatMap((each) => each.problems)],
    versions: plans.map(({ version, statements, wayBack }) => ({
      label: version.label,
      file: version.files[0]?.name,
      description: version.description,
      wayBack,
      creates: version.steps.flatMap(({ creates }) => creates),
      statements,
    })),
  }
  const left = plans.length === 0 ? 'nothing to apply' : `${counted(plans.length, 'migration')} to apply`
  const lines = [
    ...problemLines(path, problems),
    ...plans.flatMap((each) => [...planLines(path, each), '']),
    printable(`${keyspace} has ${versionText(state.version)}: ${ok ? left : 'the folder is refused'}`),
  ]
  return { plan, document, lines }
}

export async function runPlan(
  context: CommandContext,
  keyspace: KeyspaceName,
  path: string,
  options: PlanOptions,
): Promise<void> {
  const folder = migrationsIn(path)
  await using connection = await connect(context, { need: 'nothing' })
  const present = await readPresent(context, connection.client, keyspace)
  const { plan, document, lines } = planned(present, path, folder, options)
  context.terminal.show(
    () => document,
    () => lines,
  )
  if (present.rollout !== undefined && isUnderWay(present.rollout))
    context.terminal.note(`a rollout is ${present.rollout.state}: meridian schema status ${keyspace}`)
  if (!plan.ok) context.exitWith(EXIT_CODES.findings)
}

export async function runApply(
  context: CommandContext,
  keyspace: KeyspaceName,
  path: string,
  options: ApplyOptions,
): Promise<void> {
  const { terminal } = context
  const { dryRun = false, check = false, yes = false, wait } = options
  const folder = migrationsIn(path)
  await using connection = await connect(context, { need: 'nothing' })
  const present = await readPresent(context, connection.client, keyspace)
  const { plan, document, lines } = planned(present, path, folder, options)
  if (!terminal.json) terminal.printAll(lines)

  const last = present.rollout
  // The stage stays `active` if a rollout was aborted behind its gate.
  const isBegun = last !== undefined && isUnderWay(last)
  const hasWork = plan.plans.length > 0 || isBegun || last?.stage === 'active'
  let rollout: Rollout | undefined
  if (plan.ok && hasWork && !dryRun) {
    if (isBegun) {
      await checkSame(context, present, last, plan)
      terminal.note(`following the rollout ${last.operation}, which has begun already`)
      rollout = wait ? await followRollout(context, present.client, schemaSubject(keyspace), last.operation) : last
    } else {
      const risks = risksOf(plan)
      await confirm(context, yes || check || risks === '', `This ${risks}.`, keyspace)
      rollout = await rollOut(context, present, plan.plans, { ...options, policy: policyOf(options), checkOnly: check })
    }
  }
  const unchecked =
    check && rollout !== undefined && !isUnderWay(rollout) ? await uncheckedBy(context, present) : undefined
  terminal.show(
    () => ({ ...document, dryRun, rollout: rollout ?? null, ...(unchecked && { unchecked }) }),
    () => (rollout === undefined ? [] : [...(unchecked ?? []), outcomeOf(keyspace, rollout, unchecked)].map(printable)),
  )
  if (!plan.ok) context.exitWith(EXIT_CODES.findings)
  else if (dryRun) terminal.note(DRY_RUN_NOTE)
}

function risksOf({ plans }: FolderPlan): string {
  const deletes = plans.some(({ problems }) => problems.some(({ code }) => code === 'loses-data'))
  const freezes = plans.some(({ statements }) => statements.some(({ freeze }) => freeze))
  return [...(deletes ? ['deletes data'] : []), ...(freezes ? ['pauses all writes to the keyspace'] : [])].join(
    ', and ',
  )
}

/** A command that is repeated follows its rollout. @throws MeridianError REGION_BUSY if that has other files */
async function checkSame(
  { signal }: CommandContext,
  { keyspace, versions, state }: Present,
  { wanted, state: phase, operation }: Rollout,
  { plans }: FolderPlan,
): Promise<void> {
  const running = await readPlans(versions, wanted?.digest ?? '', state.version.number, signal)
  if (JSON.stringify(running.map(({ files }) => files)) === JSON.stringify(plans.map(({ version }) => version.files)))
    return
  throw new MeridianError(
    'REGION_BUSY',
    running.some(({ description }) => description.startsWith(RUN))
      ? `\`schema run\` is changing ${keyspace}. Wait until it has ended`
      : `a rollout of other files is ${phase}. Wait until it ends, or roll it back first: meridian rollout rollback ${schemaSubject(keyspace)}`,
    { details: { operation } },
  )
}

/** What the databases could not check. */
async function uncheckedBy(context: CommandContext, { client, keyspace }: Present): Promise<string[]> {
  const request = { kind: 'schema', name: keyspace, state: '', pageSize: 1000, pageToken: '' }
  const { targets, unreachable } = await persistently(context, () =>
    rolloutCalls(context, client).listRolloutTargets(request),
  )
  const left = targets.flatMap(({ target, state, details }) => {
    const why = state === 'absent' ? 'it is down' : details['unchecked']
    return why === undefined ? [] : [`${target}: ${why}`]
  })
  return [...left, ...unreachable.map((region) => `${region}: it does not answer`)]
}

function outcomeOf(keyspace: KeyspaceName, rollout: Rollout, unchecked: readonly string[] | undefined): string {
  if (isUnderWay(rollout)) return `the rollout has begun: meridian schema status ${keyspace}`
  if (unchecked?.length)
    return 'not known whether the next migration would succeed: a part was not checked; nothing was changed'
  if (unchecked) return 'each database has checked the next migration; nothing was changed'
  return `${keyspace} has ${rollout.active === undefined ? 'no version' : versionText(rollout.active)} now`
}
