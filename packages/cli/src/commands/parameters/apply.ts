import type { Command } from 'commander'
import { EXIT_CODES, toWireParameters } from '@meridian/protocol'
import type { ApplyParametersRequest, ApplyParametersResponse } from '@meridian/protocol'
import { counted, isMeridianError, parameterSubject } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { parameterService, readTargets, versionNumber } from './calls.ts'
import { changeJson, changeLines, findingJson, findingLine, findingsOf, isReader, readerLines } from './print.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { addPolicyOptions, followRollout, policyOf } from '../rollout/options.ts'
import type { PolicyOptions } from '../rollout/options.ts'

interface ChangeOptions extends MutationOptions, PolicyOptions {
  readonly dryRun?: boolean
  readonly force?: boolean
  readonly expectVersion?: number
  readonly to?: number
}

type Common = Omit<ApplyParametersRequest, 'set' | 'force'>

const FILE = ['<file>', 'YAML with "pool" or "application", "values" and "regions"'] as const

const withChangeOptions = (command: Command): Command =>
  addPolicyOptions(command)
    .option('--expect-version <n>', 'refuse unless this version is active', versionNumber)
    .option('--dry-run', 'only show the changes and let the targets check them, as `plan` does')
    .addOption(operationOption())

export function addParameterChanges(group: Command): void {
  const planning = group
    .command('plan')
    .summary('Show what a file would change, and check it.')
    .description(
      'Compares a file with the active version, and lets every database or process check it. No value changes. Exits with 6 ' +
        'if one of them refuses.',
    )
    .argument(...FILE)
    .action((file: string, _: object, self: Command) => apply(contextOf(self), file, { wait: true, dryRun: true }))
  withExamples(planning, 'meridian parameters plan shop.yaml')
  const applying = group
    .command('apply')
    .summary('Roll out a file as the next version.')
    .description(
      'Makes the next version from a file. Every database or process checks it. Then a canary gets it, and then region after ' +
        'region. A key that the file no longer has is reset. Exits with 4 if the rollout is refused or halts.',
    )
    .argument(...FILE)
    .option('--force', 'roll out even if the active version has the same values; this undoes manual changes')
    .action((file: string, options: ChangeOptions, self: Command) => apply(contextOf(self), file, options))
  withExamples(withChangeOptions(applying), 'meridian parameters apply shop.yaml --soak 5m --reason "larger sorts"')
  const rolling = group
    .command('rollback')
    .summary('Go back to an earlier version.')
    .description(
      'Rolls back the rollout that is under way or has halted. With --to, it then rolls out the values of that version as a ' +
        'new one.',
    )
    .argument('<name>', 'name of the node pool or application')
    .option('--to <version>', 'an earlier version; 0 removes all values', versionNumber)
    .action((name: string, options: ChangeOptions, self: Command) => rollBack(contextOf(self), name, options))
  withExamples(
    withChangeOptions(rolling),
    'meridian parameters rollback shop',
    'meridian parameters rollback shop --to 3',
  )
}

async function apply(context: CommandContext, file: string, options: ChangeOptions): Promise<void> {
  const { loadParameterFile } = await import('@meridian/deploy')
  const { name, set } = await loadParameterFile(file)
  await using connection = await connect(context, { need: 'nothing' })
  const own = { set: toWireParameters(set), force: options.force ?? false }
  await change(context, connection, name, options, (common) =>
    parameterService(context, connection).applyParameters({ ...common, ...own }),
  )
}

async function rollBack(context: CommandContext, name: string, options: ChangeOptions): Promise<void> {
  const subject = parameterSubject(name)
  await using connection = await connect(context, { need: 'nothing' })
  const service = parameterService(context, connection)
  const send = (common: Common) => service.rollBackParameters({ ...common, toVersion: options.to })
  if (options.to !== undefined && options.dryRun !== true) {
    const common = commonOf(context, name, options, '')
    // This finds a wrong version before anything is stopped.
    const busy = await send({ ...common, validateOnly: true }).then(
      () => undefined,
      (error: unknown) => (isMeridianError(error, 'REGION_BUSY') ? error : Promise.reject(error)),
    )
    if (busy !== undefined && busy.details['operation'] !== options.operation) {
      const { operation } = await service.rollBackParameters({ ...common, toVersion: undefined })
      await followRollout(context, connection.client, subject, operation?.operation ?? '', 'aborted')
    }
  }
  await change(context, connection, name, options, send)
}

const commonOf = (context: CommandContext, name: string, options: ChangeOptions, operation: string): Common => ({
  name,
  operation,
  policy: policyOf(options),
  expectedVersion: options.expectVersion,
  checkOnly: options.dryRun ?? false,
  validateOnly: false,
  reason: context.options.reason,
  requester: requester(),
})

async function change(
  context: CommandContext,
  connection: Connection,
  name: string,
  options: ChangeOptions,
  send: (common: Common) => Promise<ApplyParametersResponse>,
): Promise<void> {
  const { terminal } = context
  const { dryRun = false } = options
  const { result } = await mutate(context, options, (id) =>
    persistently(context, () => send(commonOf(context, name, options, id))),
  )
  const { activeVersion, version, changes } = result
  const operation = result.operation?.operation
  const isNew = version !== activeVersion
  if (!terminal.json && (isNew || changes.length > 0)) terminal.printAll(changeLines(changes, terminal.layout))
  const waits = operation !== undefined && (options.wait || dryRun)
  let failure: Error | undefined
  try {
    if (waits)
      await followRollout(context, connection.client, parameterSubject(name), operation, isNew ? 'done' : 'aborted')
  } catch (error) {
    if (!isMeridianError(error, 'ROLLOUT_STOPPED')) throw error
    failure = error
  }
  const { targets = [], unreachable = [] } = waits && isNew ? await readTargets(context, connection, name) : {}
  const findings = findingsOf(targets)
  if (!terminal.json) terminal.printAll(findings.map((finding) => findingLine(finding, targets)))
  if (failure !== undefined && !(dryRun && findings.some(({ kind }) => kind === 'problem'))) throw failure
  const missed = [...unreachable, ...targets.filter(({ state }) => state === 'absent').map(({ target }) => target)]
  const answered = targets.filter((target) => target.state !== 'absent' && !isReader(target)).length
  const outcome = (): string => {
    if (failure !== undefined) return `version ${version} would be refused; no value was changed`
    if (operation === undefined && changes.length === 0) return `nothing to do: version ${version} has these values`
    if (dryRun && !isNew) return `would go back to version ${version}; no value was changed`
    if (dryRun) return `version ${version} passed the check of ${counted(answered, 'target')}; no value was changed`
    if (!waits) return `the rollout goes on; see: meridian parameters status ${name}`
    return isNew ? `version ${version} is active, at ${counted(answered, 'target')}` : `back at version ${version}`
  }
  terminal.show(
    () => ({
      name,
      operation: operation ?? null,
      fromVersion: activeVersion,
      version,
      changes: changes.map(changeJson),
      findings: findings.map(findingJson),
      notReached: missed,
      dryRun,
    }),
    () => [
      `${name}: ${outcome()}`,
      ...(missed.length === 0 ? [] : [printable(`not reached: ${missed.join(', ')}`)]),
      ...readerLines(targets),
    ],
  )
  if (failure !== undefined) context.exitWith(EXIT_CODES.findings)
}
