import { join } from 'node:path'
import { TopologyServiceDefinition } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { Command } from 'commander'
import { callOptions } from '../../change/range-results.ts'
import { connect } from '../../connection/connection.ts'
import { REGIONS } from '../../paths.ts'
import { printable } from '../../print/printable.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'

/** A file begins with it, so that `apply` does not undo a change that came after `show`. */
const REVISION_LINE = /^# revision ([0-9]{1,19})\r?\n/

export function addTopology(program: Command): void {
  const group = program
    .command('topology')
    .summary('Show and change the topology that all machines follow.')
    .description('The topology is one record of the global tier. "region up" stores and renders it on each machine.')
  withExamples(group, 'meridian topology show > topology.yaml', 'meridian topology apply topology.yaml')
  addShow(group)
  addApply(group)
}

function addShow(group: Command): void {
  const command = group
    .command('show')
    .summary('Print the topology record.')
    .description(
      'Prints the record as a topology file. Its first line is a comment with the revision, for "topology apply".',
    )
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { readTopology } = await import('@meridian/operations')
      const recorded = await readTopology(connection.client, callOptions(context))
      if (recorded === undefined) {
        const advice = 'to change over, run: meridian topology apply'
        throw new MeridianError(
          'CONFIG_INVALID',
          `the cluster has no topology record, so each machine goes by its files; ${advice}`,
        )
      }
      const { text, revision } = recorded
      const lines = text.trimEnd().split(/\r?\n/)
      context.terminal.show(
        () => ({ revision, text }),
        () => [`# revision ${revision}`, ...lines.map((line) => printable(line.replaceAll('\t', ' ')))],
      )
    })
  withExamples(command, 'meridian topology show', 'meridian topology show --json')
}

function addApply(group: Command): void {
  const command = group
    .command('apply')
    .summary('Make a file the topology of all machines.')
    .description(
      'Checks a topology file against the running cluster, and commits it. Each machine that runs "region up" renders it ' +
        'within seconds, and starts its new processes. The first use changes a cluster over from copied files. It is refused ' +
        'if the record has changed since "topology show" printed the file.',
    )
    .argument('[file]', 'a topology file', join(REGIONS, 'topology.yaml'))
    .option('--dry-run', 'only check it, and show the lines that would change')
    .action(async (file: string, { dryRun = false }: { dryRun?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { loadDeployedTopology, parseTopology, readConfig, warnings } = await import('@meridian/deploy')
      const [topology, written] = [await loadDeployedTopology(file), await readConfig(file)]
      for (const warning of warnings(topology)) context.terminal.note(`warning: ${warning}`)
      // Without `tls`, the files that were rendered here have decided. The record must say it itself.
      const isUntold = topology.tls === undefined && parseTopology(written, file).tls !== undefined
      const text = `${written.replace(REVISION_LINE, '').trimEnd()}\n${isUntold ? 'tls: insecure\n' : ''}`
      await using connection = await connect(context, { need: 'nothing' })
      const { readTopology } = await import('@meridian/operations')
      const before = await readTopology(connection.client, callOptions(context))
      const [, shown] = REVISION_LINE.exec(written) ?? []
      const isSame = text === before?.text
      const expectedRevision =
        before === undefined ? 0n : shown === undefined || isSame ? before.revision : BigInt(shown)
      const { revision } = await connection.client.calls
        .of(TopologyServiceDefinition, callOptions(context))
        .changeTopology({ text, expectedRevision, dryRun })
      const [removed, added] = [linesNotIn(before?.text ?? '', text), linesNotIn(text, before?.text ?? '')]
      const outcome = dryRun
        ? 'the topology fits the cluster; nothing was changed'
        : 'the machines follow this topology now'
      context.terminal.show(
        () => ({ revision, removed, added, dryRun }),
        () =>
          [
            ...(before === undefined
              ? []
              : [...removed.map((line) => `- ${line}`), ...added.map((line) => `+ ${line}`)]),
            isSame ? 'the record has this topology already' : outcome,
          ].map((line) => printable(line)),
      )
    })
  withExamples(command, 'meridian topology apply --dry-run', 'meridian topology apply topology.yaml')
}

/** A line that is in `text` twice and in `other` once is returned once. */
function linesNotIn(text: string, other: string): string[] {
  const left = other.split('\n')
  return text.split('\n').filter((line) => {
    const at = left.indexOf(line)
    if (at >= 0) left.splice(at, 1)
    return at < 0 && line !== ''
  })
}
