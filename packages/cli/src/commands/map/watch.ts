import { counted } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { carriedOver, mapChanges } from './changes.ts'
import type { SeenView } from './changes.ts'
import { shardTotal, viewOf } from '../../ask/map-view.ts'
import { changeJson, changeLine } from './print-changes.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'

export function addWatch(program: Command): void {
  const command = program
    .command('watch')
    .summary('Print changes of owners and leaders as they happen.')
    .description(
      'Prints each change of owners and leaders as it happens, until interrupted. With --json it prints one document per ' +
        'line. A change that is undone at once may be missed.',
    )
    .action(async (_: object, self: Command) => watch(contextOf(self)))
  withExamples(command, 'meridian watch', 'meridian watch --region eu-west --json')
}

async function watch(context: CommandContext): Promise<void> {
  const { terminal, signal } = context
  await using connection = await connect(context, { need: 'map', follow: true })
  const { router } = connection.client
  if (connection.place.nats.length === 0) terminal.note('no NATS server is known: changes appear with a delay')
  let changed = Promise.withResolvers<void>()
  const wake = (): void => changed.resolve()
  const unsubscribe = router.subscribe(wake)
  signal.addEventListener('abort', wake, { once: true })
  try {
    let before: SeenView = viewOf(router.map)
    terminal.note(
      `following ${counted(before.ranges.size, 'range')} and ${counted(shardTotal(before), 'shard')} from ${connection.place.label}`,
    )
    for (;;) {
      await changed.promise
      signal.throwIfAborted()
      changed = Promise.withResolvers()
      const after = viewOf(router.map)
      const time = context.now().toISOString()
      for (const change of mapChanges(before, after)) {
        if (terminal.json) terminal.documentLine(changeJson(change, time))
        else terminal.print(`${time}  ${changeLine(change)}`)
      }
      before = carriedOver(before, after)
    }
  } finally {
    unsubscribe()
    signal.removeEventListener('abort', wake)
  }
}
