import type { PolicyChange } from '@meridian/protocol'
import { counted, parseMaxLag, statedPolicy } from '@meridian/topology'
import type { MaxLag } from '@meridian/topology'
import type { Command } from 'commander'
import { printable } from '../../print/printable.ts'
import { policySentence } from '../../print/ranges.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { upgradeLines } from './print-releases.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'
import { addUpgradeRun } from './run.ts'

export function addUpgrade(program: Command): void {
  const group = program
    .command('upgrade')
    .summary('Upgrade one machine after the other, or end an upgrade.')
    .description(
      'Two versions run side by side while a cluster is upgraded. The cluster version is the newest format that all may write. ' +
        'Until it is raised, the version before can come back.',
    )
  withExamples(group, 'meridian upgrade status', 'meridian upgrade run --dry-run')
  addStatus(group)
  addUpgradeRun(group)
  addFinalize(group)
}

function addStatus(group: Command): void {
  const command = group
    .command('status')
    .summary('the cluster version, what it could be, and who holds it back')
    .description(
      'The cluster version, the one that every process is ready for, and who runs what where versions differ.',
    )
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const answer = await connection.client.operations.upgrade(callOptions(context))
      context.terminal.show(
        () => answer,
        () => upgradeLines(answer, context.terminal.layout),
      )
    })
  withExamples(command, 'meridian upgrade status', 'meridian upgrade status --json')
}

function policyChangeLines(
  { keyspace, ranges, failover, budgetMs, maxLagMs, anyLag }: PolicyChange,
  dryRun: boolean,
): string[] {
  const isManual = failover === 'manual'
  const policy = statedPolicy({ budgetMs, maxLag: isManual ? undefined : anyLag === true ? 'any' : maxLagMs })
  const keep = dryRun ? 'add --max-lag 30s or --max-lag any' : `meridian range policy ${keyspace} --max-lag 30s, or any`
  return [
    `${keyspace}, ${counted(ranges, 'range')}: from ${dryRun ? 'then' : 'now'} on ${policySentence(policy)}`,
    ...(isManual ? [`  For automatic takeovers, which can lose acknowledged writes: ${keep}`] : []),
  ].map((line) => printable(line))
}

function addFinalize(group: Command): void {
  const command = group
    .command('finalize')
    .summary('let all processes write the new format')
    .description(
      'Raises the cluster version as far as every registered process allows, in one commit. After that the version before ' +
        'cannot come back. Refused while an older process is registered, running or not.',
    )
    .option('--dry-run', 'say what would change, and change nothing')
    .option(
      '--max-lag <duration>',
      'from 0.8.0: keep automatic takeovers that lose at most so much: 15s or more, or "any"',
      parseMaxLag,
    )
    .action(async (options: { dryRun?: boolean; maxLag?: MaxLag }, self: Command) => {
      const context = contextOf(self)
      const dryRun = options.dryRun ?? false
      await using connection = await connect(context, { need: 'nothing' })
      const call = { ...callOptions(context), maxLagMs: options.maxLag }
      const { before, after, policies } = await connection.client.operations.finalizeUpgrade(dryRun, call)
      context.terminal.show(
        () => ({ before, after, dryRun, ...(policies.length > 0 && { policies }) }),
        () => [
          before === after
            ? `the cluster version is ${before} already`
            : `cluster version: ${before} -> ${after}${dryRun ? ' (not changed)' : ''}`,
          ...policies.flatMap((change) => policyChangeLines(change, dryRun)),
        ],
      )
    })
  withExamples(command, 'meridian upgrade finalize --dry-run', 'meridian upgrade finalize')
}
