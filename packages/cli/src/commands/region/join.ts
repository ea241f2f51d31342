import { join } from 'node:path'
import { EXIT_CODES } from '@meridian/protocol'
import { formatKey, MeridianError, regionId } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { operationContext } from '../../change/operation-context.ts'
import { REGIONS } from '../../paths.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'

interface Options {
  readonly topology: string
  readonly dryRun?: boolean
}

export function addRegionJoin(group: Command): void {
  const command = group
    .command('join')
    .summary('Let a new region take part in a running cluster.')
    .description(
      'Gives a new region of the topology file its voter in the global tier, and waits until the region works. Start the ' +
        'region while the command waits. The other regions learn of it without a restart. A region that was removed can ' +
        'join again. If the command is interrupted, run it again.',
    )
    .argument('<region>', 'the new region', regionId)
    .option('--topology <file>', 'the topology file', join(REGIONS, 'topology.yaml'))
    .option('--dry-run', 'only show the steps')
    .action(async (region: RegionId, options: Options, self: Command) => {
      const context = contextOf(self)
      const { etcdMembersIn, loadDeployedTopology, regionOf } = await import('@meridian/deploy')
      const topology = await loadDeployedTopology(options.topology)
      const { witness, voter } = regionOf(topology, region)
      const voters = etcdMembersIn(topology, region).filter(({ tier }) => tier === 'global' && voter)
      const dryRun = options.dryRun ?? false
      await using connection = await connect(context, { need: 'nothing', awayFrom: region })
      const { joinRegion } = await import('@meridian/operations')
      const order = { region, witness, voters, dryRun }
      show(
        context,
        order,
        await joinRegion(order, operationContext(context, connection.client)),
        `${region} has joined`,
      )
    })
  withExamples(command, 'meridian region join us-west --dry-run', 'meridian region join us-west')
}

export function addRegionReplace(group: Command): void {
  const command = group
    .command('replace')
    .summary('Put a new machine in the place of a lost one.')
    .description(
      'Takes the etcd members of a lost machine out of their clusters and adds those of the new one. Then waits until the ' +
        'new machine has started them and they have caught up. The new machine has an empty data folder. If the command is ' +
        'interrupted, run it again. Exits with 6 when ranges are not served because their data was on the lost machine.',
    )
    .argument('<region>', 'the region of the machine', regionId)
    .option('--host <name>', 'the host that was lost, if the region has several')
    .option('--by <name>', 'the host of the topology file that takes its place')
    .option('--topology <file>', 'the topology file', join(REGIONS, 'topology.yaml'))
    .option('--dry-run', 'only show the steps')
    .action(async (region: RegionId, options: Options & { host?: string; by?: string }, self: Command) => {
      const context = contextOf(self)
      const { etcdMembersIn, loadDeployedTopology, regionOf } = await import('@meridian/deploy')
      const topology = await loadDeployedTopology(options.topology)
      const { witness } = regionOf(topology, region)
      const { host, by } = options
      if ((host === undefined) !== (by === undefined)) {
        throw new MeridianError(
          'INVALID_ARGUMENT',
          'data nodes cannot begin again without their data: in topology.yaml, give the new machine a new host name, ' +
            'and name both: --host LOST --by NEW',
        )
      }
      const folder = by === undefined ? region : `${region}/${by}`
      // Without other hosts, the whole etcd of the region is lost. Then it begins anew by itself.
      const members = etcdMembersIn(topology, folder).filter(({ tier }) => tier === 'global' || by !== undefined)
      if (members.length === 0) throw new MeridianError('INVALID_ARGUMENT', `${folder} runs no etcd member to replace`)
      await using connection = await connect(context, { need: 'regions', awayFrom: region })
      const { replaceMachine } = await import('@meridian/operations')
      const hosts = host === undefined || by === undefined ? undefined : { lost: host, by }
      const order = { region, witness, hosts, members, dryRun: options.dryRun ?? false }
      const result = await replaceMachine(order, operationContext(context, connection.client))
      show(context, order, result, `the new machine of ${region} runs`)
    })
  withExamples(command, 'meridian region replace us-west --dry-run', 'meridian region replace us-west --host a --by d')
}

function show(
  context: CommandContext,
  { region, dryRun }: { readonly region: RegionId; readonly dryRun: boolean },
  { steps, lost }: { readonly steps: readonly string[]; readonly lost?: readonly RangeDescriptor[] },
  end: string,
): void {
  const ranges = lost?.map(({ rangeId, keyspace, start }) => ({ rangeId, keyspace, start: formatKey(start) }))
  const losses = (ranges ?? []).map(({ rangeId, keyspace, start }) =>
    printable(`range ${rangeId} (${keyspace}/${start}) is not served without the data of the lost machine`),
  )
  context.terminal.show(
    () => ({ region, ...(dryRun ? { steps } : { done: steps }), ...(ranges && { lost: ranges }) }),
    () => [
      ...(dryRun ? ['nothing was changed; after the steps:', ...steps.map((step) => printable(step))] : [end]),
      ...losses,
    ],
  )
  if (losses.length === 0) return
  context.terminal.note(
    `if a standby has a copy: meridian region failover ${region} --even-alive; else restore a backup; see: meridian region list`,
  )
  if (!dryRun) context.exitWith(EXIT_CODES.findings)
}
