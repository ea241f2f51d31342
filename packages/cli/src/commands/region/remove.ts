import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { counted, MeridianError, operationId, regionId } from '@meridian/topology'
import type { MeridianClient } from '@meridian/client'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { keyspacesWith, quarantineIn } from '../quarantine/view.ts'
import { callOptions } from '../../change/range-results.ts'
import { STATE } from '../../paths.ts'
import { OPERATOR_TLS } from '../cluster/this-machine.ts'
import { warnOfLeftBehind } from './left-behind.ts'

export function addRegionRemove(group: Command): void {
  const command = group
    .command('remove')
    .summary('Take a region out of the cluster for good.')
    .description(
      'Takes an empty region out of the cluster: ranges go on without it as a standby, it gets no lease any more, and its ' +
        'voter leaves the global tier. For a region that is shut down, or that is lost and never comes back. Refused while ' +
        'the region owns ranges or has writes in quarantine, or has not listed them yet. It names what only its ' +
        'databases have, such as local tables. If the command is interrupted, run it again.',
    )
    .argument('<region>', 'the region to remove', regionId)
    .option('--dry-run', 'only show the steps')
    .action(async (region: RegionId, options: { dryRun?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      await using connection = await connect(context, { need: 'map', awayFrom: region })
      await checkFirstMachineStays(context, region)
      const leftBehind = await warnOfLeftBehind(context, connection.client, region)
      if (options.dryRun === true) {
        const steps = await removeRegion(context, connection.client, region, true)
        terminal.show(
          () => ({ region, steps, ...leftBehind }),
          () =>
            steps.length === 0 ? [`${region} is removed already`] : ['nothing was changed; after the steps:', ...steps],
        )
        return
      }
      const done = await removeRegion(context, connection.client, region, false)
      terminal.show(
        () => ({ region, done, ...leftBehind }),
        () => [done.length === 0 ? `${region} is removed already` : `${region} is removed`],
      )
      terminal.note(
        `stop what still runs in ${region}, and delete it from topology.yaml; on a machine that has joined: meridian machine reset`,
      )
    })
  withExamples(command, 'meridian region remove us-west --dry-run', 'meridian region remove us-west')
}

/** @returns the steps that were done, or in a dry run would be */
export async function removeRegion(
  context: CommandContext,
  client: MeridianClient,
  region: RegionId,
  dryRun: boolean,
): Promise<readonly string[]> {
  const { operations } = client
  await checkQuarantine(context, client, region)
  const next = (): Promise<readonly string[]> => {
    const operation = operationId(`remove:${region}:${randomBytes(4).toString('hex')}`)
    return persistently(context, () => operations.removeRegion(region, operation, dryRun, callOptions(context)))
  }
  if (dryRun) return next()
  const done: string[] = []
  for (let left = Infinity; left > 1;) {
    const steps = await next()
    left = steps.length
    for (const step of steps.slice(0, 1)) {
      context.terminal.note(step)
      done.push(step)
    }
  }
  return done
}

/** Only the machines of a cluster know which of them is the first, so a command from elsewhere cannot check this. */
async function checkFirstMachineStays({ options, signal }: CommandContext, region: RegionId): Promise<void> {
  if (options.tls === undefined || resolve(options.tls) !== resolve(OPERATOR_TLS)) return
  const { storedTopology } = await import('../cluster/folders.ts')
  const { checkMayLeave } = await import('@meridian/deploy/certs')
  const topology = storedTopology()
  if (topology !== undefined) await checkMayLeave(STATE, topology, region, signal)
}

/** Its disks are deleted next, and nobody else has these writes. */
async function checkQuarantine(context: CommandContext, client: MeridianClient, region: RegionId): Promise<void> {
  const { shards, silent, pending } = await quarantineIn(context, client, [region])
  if (shards.length > 0) {
    const ids = [...new Set(shards.map(({ shardId }) => shardId))]
    const [keyspace] = keyspacesWith(client, shards)
    throw new MeridianError(
      'REGION_BUSY',
      `nodes of ${region} have writes of ${counted(ids.length, 'shard')} in quarantine that no other region has: look at them with ` +
        `"meridian quarantine list${keyspace ? ` ${keyspace}` : ''}", and delete this last copy for good with ` +
        `"meridian quarantine drop ${keyspace ? `${keyspace} --region ${region}` : ids[0]}"`,
    )
  }
  const owing = pending.find(({ node }) => node !== null)
  if (owing !== undefined) {
    throw new MeridianError(
      'REGION_BUSY',
      `it is not known yet whether ${region} has writes that no other region has: ${owing.node} ${owing.why}; try again when ` +
        `"meridian quarantine list --region ${region}" is complete`,
    )
  }
  if (pending.length > 0)
    context.terminal.note(`the nodes of ${region} are not known: keep the disks if they may have writes in quarantine`)
  if (silent.length > 0)
    context.terminal.note(
      `${counted(silent.length, 'node')} of ${region} gave no answer: keep the disks if they may have writes in quarantine`,
    )
}
