import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { showFindings } from './print-findings.ts'
import { contextOf } from '../../program/program.ts'

export function addFenceCheckCommand(program: Command): void {
  const command = program
    .command('fence-check')
    .summary('Check whether a data node refuses what an old leader must not do.')
    .description(
      'Plays router and controller against a data node in any language, and says which rules of docs/building/data-planes.md it keeps. With ' +
        'a command after --, it starts the node, and also kills it to see what it has stored. Writes to shards of its own ' +
        'only. Exits with 6 if a rule is broken.',
    )
    .argument('<url>', 'where the node listens: http://HOST:PORT')
    .argument('[command...]', 'starts the node')
    .action(async (url: string, start: readonly string[], _: unknown, self: Command) => {
      const context = contextOf(self)
      const { checkFence } = await import('@meridian/agent/fence-check')
      const { StartedNode } = await import('@meridian/agent/fence-check')
      await using node = start.length === 0 ? undefined : await StartedNode.start(url, start, context.signal)
      const findings = await checkFence({
        url,
        ...(node === undefined ? {} : { restart: () => node.crash() }),
        onFinding: ({ rule }) => {
          context.signal.throwIfAborted()
          context.terminal.progress(rule)
        },
      })
      showFindings(context, { url }, findings)
    })
  withExamples(
    command,
    'meridian fence-check http://127.0.0.1:8080',
    'meridian fence-check http://127.0.0.1:8080 -- python3 node.py 8080 node.db',
  )
}
