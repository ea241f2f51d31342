import type { Command } from 'commander'
import type { Operations } from '@meridian/client'
import type { Operation } from '@meridian/protocol'
import { MeridianError, operationId } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { NOTE_EVERY_MS, persistently } from '../../change/following.ts'
import { operationJson, operationPage, progressText } from '../../print/operations.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

const LOOK_EVERY_MS = 250

export function addOpsWait(group: Command): void {
  const command = group
    .command('wait')
    .summary('Wait for the end of an operation.')
    .description(
      'Waits until a job, a transfer, an evacuation or a takeover has ended, and shows it. Exits with 4 if its last phase is ' +
        'not "done". Ctrl-C ends only the waiting.',
    )
    .argument('<operation>', 'its id', operationId)
    .action(async (operation: OperationId, _: unknown, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      connection.client.stopFollowingMap()
      const done = await untilDone(context, connection.client.operations, operation)
      context.terminal.show(
        () => ({ operation: operationJson(done) }),
        () => operationPage(done, context.now().getTime(), context.terminal.layout),
      )
    })
  withExamples(command, 'meridian ops wait cli-0d1f')
}

/** Follows an operation, and prints a line for each phase, and now and then in a long one. @throws MeridianError TRANSFER_ENDED if it ends without being done */
export async function untilDone(
  context: CommandContext,
  operations: Pick<Operations, 'get'>,
  operation: OperationId,
): Promise<Operation> {
  const { terminal, clock, signal } = context
  try {
    for (let noted = { phase: '', line: '', atMs: 0 }; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
      const seen = await persistently(context, () => operations.get(operation, callOptions(context)))
      const line = progressText(seen)
      if (seen.ended && seen.phase === 'done') return seen
      if (seen.ended)
        throw new MeridianError('TRANSFER_ENDED', `${operation} ended as ${line}`, { details: { operation } })
      const isNews = seen.phase !== noted.phase || (line !== noted.line && clock.nowMs() - noted.atMs >= NOTE_EVERY_MS)
      terminal[isNews ? 'note' : 'progress'](line)
      if (isNews) noted = { phase: seen.phase, line, atMs: clock.nowMs() }
    }
  } catch (error) {
    if (signal.aborted) terminal.note(`it goes on; wait for it: meridian ops wait ${operation}`)
    throw error
  }
}
