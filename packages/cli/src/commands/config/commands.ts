import { join } from 'node:path'
import { EXIT_CODES } from '@meridian/protocol'
import type { SettingName } from '@meridian/deploy'
import { formatDuration } from '@meridian/topology'
import type { Command } from 'commander'
import { connect } from '../../connection/connection.ts'
import { contextOf } from '../../program/program.ts'
import { tableLines } from '../../print/table.ts'
import { withExamples } from '../../program/command-help.ts'
import type { CommandContext } from '../../program/program.ts'
import { REGIONS } from '../../paths.ts'
import { DRILLS, drillsAllowed, onOrOff, setDrills } from './drills.ts'
import { noteNextSteps } from './next-steps.ts'

const call = ({ options, signal }: CommandContext) => ({ timeoutMs: options.timeoutMs, signal })

/** Settings that all processes of the world share: one record in the global tier. */
export function addConfigCommand(program: Command): void {
  const config = program
    .command('config')
    .summary('Show and change the settings that all regions share.')
    .description(
      'Shows and changes settings that must be equal in every process. They are one record of the global tier.',
    )
  withExamples(config, 'meridian config show', 'meridian config set regionLease 12s')
  addShow(config)
  addSet(config)
  addDiff(config)
}

function addShow(config: Command): void {
  const command = config
    .command('show')
    .summary('Show the settings and the leases that may still run.')
    .description(
      'Shows the current settings, their previous values, and the longest lease of each region that may still run.',
    )
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      const { SETTING_NAMES, settingText } = await import('@meridian/deploy')
      await using connection = await connect(context, { need: 'nothing' })
      const { settings, revision, earlier, leases } = await connection.client.operations.settings(call(context))
      const drills = await drillsAllowed(context, connection)
      context.terminal.show(
        () => ({ revision, settings, earlier, leases, drills }),
        () => [
          ...tableLines(
            [{ title: 'setting' }, { title: 'value' }, { title: 'previous' }],
            [
              ...SETTING_NAMES.map((name) => {
                const value = settingText(settings, name)
                const before = earlier.map((each) => settingText(each, name)).find((text) => text !== value)
                return [name, value, before ?? '-']
              }),
              [DRILLS, onOrOff(drills), '-'],
            ],
            context.terminal.layout,
          ),
          '',
          ...tableLines(
            [{ title: 'region' }, { title: 'longest lease that may still run' }],
            leases.map(({ region, leaseMs }) => [region, formatDuration(leaseMs)]),
            context.terminal.layout,
          ),
        ],
      )
    })
  withExamples(command, 'meridian config show', 'meridian config show --json')
}

function addSet(config: Command): void {
  const command = config
    .command('set')
    .summary('Change a setting in all regions.')
    .description(
      'Changes a setting for the whole cluster in one commit. Servers apply new leases while they run, and a new ' +
        'maxClockOffset or moratorium at their next start. Leases can be made longer or shorter at any time: a takeover ' +
        'always waits for the longest lease that may still run. drills allows failover drills; it is in no file.',
    )
    .argument('<name>', 'regionLease, nodeLease, maxClockOffset, moratorium or drills')
    .argument('<value>', 'written as in the files: 9s, 500ms, true; for drills: on, off')
    .option('--dry-run', 'only show what would change')
    .action(async (name: string, value: string, options: { dryRun?: boolean }, self: Command) => {
      const context = contextOf(self)
      if (name === DRILLS) return setDrills(context, value, options.dryRun ?? false)
      const { parseSetting, settingText } = await import('@meridian/deploy')
      const change = parseSetting(name, value)
      const known = name as SettingName
      await using connection = await connect(context, { need: 'nothing' })
      const { operations } = connection.client
      const { settings, revision } = await operations.settings(call(context))
      const next = { ...settings, ...change }
      const [from, to] = [settingText(settings, known), settingText(next, known)]
      const dryRun = options.dryRun ?? false
      const decided = from === to ? revision : await operations.changeSettings(change, revision, dryRun, call(context))
      context.terminal.show(
        () => ({ before: settings, after: next, revision: decided, dryRun }),
        () => [
          from === to
            ? `${name} is already ${to}`
            : `${name}: ${from} -> ${to}${dryRun ? ' (dry run, not changed)' : ''}`,
        ],
      )
      if (from !== to && !dryRun) noteNextSteps(context, change)
    })
  withExamples(
    command,
    'meridian config set regionLease 12s',
    'meridian config set nodeLease 4s --dry-run',
    'meridian config set drills on',
  )
}

function addDiff(config: Command): void {
  const command = config
    .command('diff')
    .summary('Compare a file with the running cluster.')
    .description(
      'Compares a topology file with the settings of the running cluster. Exits with 6 when they differ. A different lease ' +
        'does no harm: the file has only the first value.',
    )
    .argument('[file]', 'a topology file', join(REGIONS, 'topology.yaml'))
    .action(async (file: string, _: unknown, self: Command) => {
      const context = contextOf(self)
      const { loadTopology, settingDifferences, SETTINGS, settingsIn } = await import('@meridian/deploy')
      const own = settingsIn(await loadTopology(file))
      await using connection = await connect(context, { need: 'nothing' })
      const { settings, earlier } = await connection.client.operations.settings(call(context))
      const differences = settingDifferences(own, { ...settings, earlier })
      context.terminal.show(
        () => ({
          file,
          differences: differences.map(({ name, outdated }) => {
            const { field } = SETTINGS[name]
            return { setting: field, file: own[field], world: settings[field], outdated }
          }),
        }),
        () => [
          ...differences.map(({ name, file: said, world }) => `${name}: ${said} in ${file}, ${world} in the cluster`),
          ...(differences.length === 0
            ? [`the shared settings in ${file} match the running cluster; nothing else was compared`]
            : []),
        ],
      )
      if (differences.length > 0) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian config diff', 'meridian config diff regions/topology.yaml')
}
