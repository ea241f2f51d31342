import type { Command } from 'commander'
import { RELEASE } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'

export function addVersion(program: Command): void {
  const command = program
    .command('version')
    .summary('Print the version of this program.')
    .description(
      'Prints the version of this program, the newest data format that it writes, and the version of Node. It needs no ' +
        'cluster. For the versions of servers and nodes: meridian upgrade status',
    )
    .action((_: unknown, self: Command) => {
      const about = { version: program.version(), format: RELEASE.format, node: process.versions.node }
      contextOf(self).terminal.show(
        () => about,
        () => [`meridian ${about.version} (format ${about.format}, Node ${about.node})`],
      )
    })
  withExamples(command, 'meridian version', 'meridian version --json')
}
