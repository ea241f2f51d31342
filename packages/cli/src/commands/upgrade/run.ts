import type { Command } from 'commander'
import type { OperationContext, UpgradeTools } from '@meridian/operations'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, MeridianError, RELEASE } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { operationContext } from '../../change/operation-context.ts'
import { upgradePlanJson, upgradePlanLines } from './print-plan.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { commandFor, install } from './install.ts'
import { moveRanges } from '../region/evacuate.ts'

interface RunOptions {
  readonly install?: string
  readonly to: string
  readonly dryRun?: boolean
  readonly acceptSilence?: boolean
}

export function addUpgradeRun(group: Command): void {
  const command = group
    .command('run')
    .summary('upgrade one machine after the other')
    .description(
      'Visits the regions in the order in which you name them, and upgrades one machine after the other. Before ' +
        'each one, all regions must be healthy and no operation may run. Your --install command installs and restarts; ' +
        '{address}, {region} and {version} are filled in. The next machine follows when all processes run the version ' +
        'and all replicas are in sync. If a region cannot write without the machine, its ranges leave it first, and ' +
        'come back.\n\nAfter an interrupt or a failure, the same command resumes where it stopped. With --to and the old ' +
        'version it goes back, until "upgrade finalize".',
    )
    .argument('[regions...]', 'only these regions; default: all')
    .option('--install <command>', 'upgrades one machine; a shell runs it, and it must not ask for anything')
    .option('--to <version>', 'the version that it installs', RELEASE.version)
    .option('--accept-silence', 'go on if ranges cannot leave, or there are fewer than three voters: writes may stop')
    .option('--dry-run', 'only show the machines and their order; exits with 6 if something prevents the upgrade now')
    .action(async (regions: string[], options: RunOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      await run(context, operationContext(context, connection.client), regions, options)
    })
  withExamples(
    command,
    'meridian upgrade run --dry-run',
    "meridian upgrade run us-west --install 'ssh {address} sudo upgrade {version}'",
  )
}

async function run(
  context: CommandContext,
  operation: OperationContext,
  regions: readonly string[],
  { install: template, to: version, dryRun = false, acceptSilence = false }: RunOptions,
): Promise<void> {
  const { terminal } = context
  const { planUpgrade, upgradeCluster } = await import('@meridian/operations')
  const order = { version, regions, acceptSilence }
  if (dryRun) {
    const plan = await planUpgrade(order, operation)
    terminal.show(
      () => upgradePlanJson(plan),
      () => upgradePlanLines(plan, terminal.layout),
    )
    if (plan.forbids.length > 0) context.exitWith(EXIT_CODES.findings)
    return
  }
  if (template === undefined) throw new MeridianError('INVALID_ARGUMENT', 'say with --install what upgrades a machine')
  const { upgraded, left } = await upgradeCluster(order, { ...operation, ...toolsOf(context, template, version) })
  terminal.show(
    () => ({ version, upgraded, left }),
    () => [
      upgraded.length === 0
        ? `everything there runs ${version} already`
        : `${counted(upgraded.length, 'machine')} upgraded to ${version}`,
      ...(left === 0 ? [] : [`${counted(left, 'range')} did not come back: see "meridian region return"`]),
    ],
  )
  if (left > 0) context.exitWith(EXIT_CODES.findings)
}

function toolsOf(context: CommandContext, template: string, version: string): UpgradeTools {
  return {
    installer: ({ region, address }) => {
      const command = commandFor(template, { region, address, version })
      return () => {
        context.terminal.note(`${address} of ${region}: ${command}`)
        return install(context, command, address)
      }
    },
    moveRanges: (order, mark) => moveRanges(context, order, mark),
  }
}
