import type { Command } from 'commander'
import type { Operation } from '@meridian/protocol'
import { isMeridianError, operationId } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { SINCE, sinceMs } from '../audit/logs.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { findPastOperation, readPastOperations } from './past-operations.ts'
import { operationJson, operationLines, operationPage } from '../../print/operations.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'
import { addOpsAbort } from './abort.ts'
import { addOpsWait } from './wait.ts'
import { callOptions } from '../../change/range-results.ts'

export function addOps(program: Command): void {
  const group = program
    .command('ops')
    .summary('Show long operations, wait for one, or abort one.')
    .description(
      'Shows transfers, evacuations of regions, takeovers and jobs, running and recent, from the journal of the global tier. ' +
        'Merges of shards are shown while they run.',
    )
  withExamples(group, 'meridian ops list')
  addList(group)
  addShow(group)
  addOpsWait(group)
  addOpsAbort(group)
}

interface ListOptions {
  readonly all?: boolean
  readonly since?: number
  readonly watch?: boolean
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('List running operations.')
    .description('Lists running operations, newest first.')
    .option('--all', 'include operations that ended in the last month')
    .option(SINCE, 'include all that began in this time, such as 90d; older ones are read from the audit log', sinceMs)
    .option('--watch', WATCH_HELP)
    .action(async ({ all = false, since, watch = false }: ListOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: since === undefined ? 'nothing' : 'regions' })
      const fromMs = since === undefined ? 0 : context.now().getTime() - since
      const past = since === undefined ? [] : await readPastOperations(context, connection, fromMs)
      await showing(context, watch, async () => {
        const listed = await connection.client.operations.list(all || since !== undefined, callOptions(context))
        const known = new Set(listed.map(({ operation }) => operation))
        const operations = [...listed, ...past.filter(({ operation }) => !known.has(operation))]
          .filter(({ startedWallMs }) => Number(startedWallMs) >= fromMs)
          .toSorted((a, b) => Number(b.startedWallMs - a.startedWallMs))
        return {
          json: { operations: operations.map(operationJson) },
          lines: operationLines(operations, context.now().getTime(), context.terminal.layout),
        }
      })
    })
  withExamples(command, 'meridian ops list', 'meridian ops list --since 90d --json')
}

async function inAuditLog(context: CommandContext, operation: OperationId): Promise<Operation | undefined> {
  await using connection = await connect(context, { need: 'regions' })
  // Without `await`, the connection would close first.
  return await findPastOperation(context, connection, operation)
}

function addShow(group: Command): void {
  const command = group
    .command('show')
    .summary('Show the progress of one operation.')
    .description(
      'Shows one operation: its subject, its phase, and what it waits for or why it ended. One that ended more than a month ' +
        'ago is read from the audit log.',
    )
    .argument('<operation>', 'its id', operationId)
    .option('--watch', WATCH_HELP)
    .action(async (operation: OperationId, options: { watch?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      await showing(context, options.watch ?? false, async () => {
        const found = await connection.client.operations.get(operation, callOptions(context)).catch(async (error) => {
          const past = isMeridianError(error, 'OPERATION_UNKNOWN') ? await inAuditLog(context, operation) : undefined
          if (past === undefined) throw error
          return past
        })
        return {
          json: { operation: operationJson(found) },
          lines: operationPage(found, context.now().getTime(), context.terminal.layout),
        }
      })
    })
  withExamples(command, 'meridian ops show cli-0d1f', 'meridian ops show takeover:us-east:4 --watch')
}
