import type { Command } from 'commander'
import { EXIT_CODES } from '@meridian/protocol'
import { allPages } from '../../ask/all-pages.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { parameterService, readTargets, versionNumber } from './calls.ts'
import {
  changeJson,
  changeLines,
  isReader,
  readerLines,
  setJson,
  summaryJson,
  summaryLines,
  targetJson,
  targetLines,
  versionJson,
  versionLines,
} from './print.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import { addParameterChanges } from './apply.ts'

const NAME = ['<name>', 'name of the node pool or application'] as const

export function addParameters(program: Command): void {
  const group = program
    .command('parameters')
    .summary('Roll out parameters of PostgreSQL and of applications.')
    .description(
      'A parameter set has keys and values for the databases of a node pool, or for an application. Each change is a version, ' +
        "which is checked and then rolled out in waves. Meridian's own settings are in `meridian config`.",
    )
  withExamples(group, 'meridian parameters plan shop.yaml', 'meridian parameters status shop')
  for (const add of [addParameterChanges, addStatus, addList, addShow, addHistory, addDiff]) add(group)
}

function addStatus(group: Command): void {
  const command = group
    .command('status')
    .summary('Show the values in force at each database or process.')
    .description(
      'Shows the version of each database or process, and the values that it says are in force. Exits with 6 unless all ' +
        'have answered, have the active version, and use its values.',
    )
    .argument(...NAME)
    .action(async (name: string, _: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { rollout, targets, unreachable } = await readTargets(context, connection, name)
      const summary = summaryJson(rollout)
      const { activeVersion, pendingVersion } = summary
      const inForce =
        pendingVersion === null &&
        unreachable.length === 0 &&
        targets
          .filter((target) => !isReader(target))
          .every(
            ({ state, version, values }) =>
              state === 'done' && version === activeVersion && values.every((each) => each.state === 'applied'),
          )
      const pending = `version ${pendingVersion} is ${rollout.state}: meridian rollout status ${rollout.subject}`
      context.terminal.show(
        () => ({ ...summary, inForce, targets: targets.map(targetJson), unreachable }),
        () => [
          `${name}: ${activeVersion === 0 ? 'no version' : `version ${activeVersion}`} is active`,
          ...(pendingVersion === null ? [] : [printable(pending)]),
          ...unreachable.map((region) => `${printable(region)} did not answer`),
          ...readerLines(targets),
          '',
          ...targetLines(targets, context.terminal.layout),
        ],
      )
      if (!inForce) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian parameters status shop')
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('List the parameter sets.')
    .description('Lists the parameter sets with their active versions.')
    .action(async (_: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const pages = await allPages(context, (page) => parameterService(context, connection).listParameterSets(page))
      const rollouts = pages.flatMap((page) => page.rollouts)
      context.terminal.show(
        () => ({ sets: rollouts.map(summaryJson) }),
        () => summaryLines(rollouts, context.terminal.layout),
      )
    })
  withExamples(command, 'meridian parameters list')
}

function addShow(group: Command): void {
  const command = group
    .command('show')
    .summary('Print a version as a file.')
    .description('Prints a version in the form that `apply` takes.')
    .argument(...NAME)
    .argument('[version]', 'its number; default: the active one', versionNumber)
    .action(async (name: string, number: number | undefined, _: object, self: Command) => {
      const context = contextOf(self)
      const { parameterFileText } = await import('@meridian/deploy')
      await using connection = await connect(context, { need: 'nothing' })
      const { version, set } = await persistently(context, () =>
        parameterService(context, connection).getParameters({ name, version: number }),
      )
      const file = set === undefined ? {} : setJson(name, set)
      context.terminal.show(
        () => ({ name, version: version && versionJson(version), file }),
        () => [printable(`# version ${version?.number}, ${version?.state}`), parameterFileText(file).trimEnd()],
      )
    })
  withExamples(command, 'meridian parameters show shop', 'meridian parameters show shop 3')
}

function addHistory(group: Command): void {
  const command = group
    .command('history')
    .summary('List the versions of a set.')
    .description(
      'Lists the versions that have been active, and the one under way: when, by whom and why each was made.',
    )
    .argument(...NAME)
    .action(async (name: string, _: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const service = parameterService(context, connection)
      const pages = await allPages(context, (page) => service.listParameterVersions({ name, ...page }))
      const versions = pages.flatMap((page) => page.versions)
      context.terminal.show(
        () => ({ name, versions: versions.map(versionJson) }),
        () =>
          versions.length === 0 ? [`${name} has no version yet`] : versionLines(versions, context.terminal.layout),
      )
    })
  withExamples(command, 'meridian parameters history shop')
}

function addDiff(group: Command): void {
  const command = group
    .command('diff')
    .summary('Compare two versions.')
    .description('Shows what changes from one version to another. `plan` compares a file with the active version.')
    .argument(...NAME)
    .argument('[from]', 'a version; default: the one before the newest', versionNumber)
    .argument('[to]', 'a version; default: the newest', versionNumber)
    .action(async (name: string, from: number | undefined, to: number | undefined, _: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { fromVersion, toVersion, changes } = await persistently(context, () =>
        parameterService(context, connection).diffParameters({ name, fromVersion: from, toVersion: to }),
      )
      context.terminal.show(
        () => ({ name, fromVersion, toVersion, changes: changes.map(changeJson) }),
        () => [`${name}: version ${fromVersion} to ${toVersion}`, ...changeLines(changes, context.terminal.layout)],
      )
    })
  withExamples(command, 'meridian parameters diff shop', 'meridian parameters diff shop 1 3')
}
