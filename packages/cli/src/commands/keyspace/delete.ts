import type { Command } from 'commander'
import { OwnershipServiceDefinition } from '@meridian/protocol'
import type { DeleteKeyspaceResponse } from '@meridian/protocol'
import { counted, formatMs, keyspaceName, operationId } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { operationJson } from '../../print/operations.ts'
import { contextOf } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { untilDone } from '../ops/wait.ts'
import { callOptions } from '../../change/range-results.ts'

interface DeleteOptions extends MutationOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly wait: boolean
}

export function addKeyspaceDelete(group: Command): void {
  const command = group
    .command('delete')
    .summary('Delete a keyspace with all its data.')
    .description(
      'Deletes a keyspace in all regions: its ranges, their data on every replica and standby, and its lost writes in ' +
        'quarantine. This cannot be undone or aborted; backups keep their data. Reads and writes end at once. The command then ' +
        'waits until no region that is cut off can serve the keyspace. After that, nodes delete the data and the name is free. ' +
        'The command can be repeated safely.',
    )
    .argument('<name>', 'name of the keyspace', keyspaceName)
    .option('--dry-run', 'only show what would be deleted')
    .option('--yes', 'do not ask to type the name of the keyspace')
    .option('--no-wait', 'return when the deletion is committed')
    .addOption(operationOption())
    .action(async (keyspace: KeyspaceName, options: DeleteOptions, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      const { dryRun = false, yes = false } = options
      await using connection = await connect(context, { need: 'nothing' })
      const { calls, operations } = connection.client
      const request = { keyspace, reason: context.options.reason, requester: requester() }
      const ask = (operation: string, only: boolean): Promise<DeleteKeyspaceResponse> =>
        calls
          .of(OwnershipServiceDefinition, callOptions(context))
          .deleteKeyspace({ ...request, operation, dryRun: only })

      const planned = await ask('dry-run', true)
      const isThere = planned.ranges > 0
      const { pool } = planned
      const kept = pool === undefined ? [] : [keptNote(pool)]
      let { job } = planned
      if (isThere && !dryRun) {
        const what = pool === undefined ? `All data of ${keyspace}` : `Keyspace ${keyspace}`
        await confirm(context, yes, [`${what} will be deleted: ${contentOf(planned)}.`, ...kept].join(' '), keyspace)
        job = (await mutate(context, options, (id) => persistently(context, () => ask(id, false)))).result.job
      }
      if (job?.ended === false && options.wait && !dryRun)
        job = await untilDone(context, operations, operationId(job.operation))

      const { ranges, openRanges, owners, standbys, fenceMs } = planned
      const state = dryRun ? 'would be deleted' : 'deleted'
      terminal.show(
        () => ({
          keyspace,
          dryRun,
          already: !isThere,
          ranges,
          openRanges,
          owners,
          standbys,
          fenceMs,
          ...(pool !== undefined && { pool }),
          job: job === undefined ? null : operationJson(job),
        }),
        () => [
          isThere
            ? `keyspace ${keyspace} ${state}: ${contentOf(planned)}`
            : `nothing to do: keyspace ${keyspace} is deleted already`,
          ...kept,
          ...(isThere && dryRun ? [`its name would be free after about ${formatMs(Number(fenceMs))}`] : []),
          ...(job?.ended === false ? [`its name is not free yet: meridian ops wait ${job.operation}`] : []),
        ],
      )
      if (dryRun) terminal.note(DRY_RUN_NOTE)
    })
  withExamples(command, 'meridian keyspace delete cities --dry-run', 'meridian keyspace delete cities --yes')
}

const keptNote = (pool: string): string =>
  `The nodes of pool ${pool} decide about the data. PostgreSQL keeps the rows at their owners, and refuses writes to them.`

function contentOf({ ranges, openRanges, owners, standbys }: DeleteKeyspaceResponse): string {
  const copies = standbys.length === 0 ? '' : `, with standbys in ${standbys.join(', ')}`
  return `${counted(ranges, 'range')} (${openRanges} open) in ${owners.join(', ')}${copies}`
}
