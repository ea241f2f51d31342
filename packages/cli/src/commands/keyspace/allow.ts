import type { Command } from 'commander'
import { EXIT_CODES, ResidencyServiceDefinition } from '@meridian/protocol'
import type { Exposure } from '@meridian/protocol'
import { keyspaceName, MeridianError, shellWord } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { callOptions } from '../../change/range-results.ts'
import { connect } from '../../connection/connection.ts'
import { printable } from '../../print/printable.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'

interface AllowOptions {
  readonly withdraw?: boolean
  readonly dryRun?: boolean
}

export function addAllow(group: Command): void {
  const command = group
    .command('allow')
    .summary('Allow tables to be in all regions, although tenants are restricted.')
    .description(
      'Every region stores global rows, and the claims of unique indexes. No tenant gets a rule until a person has allowed each ' +
        `such table and index. Without names, it prints the lines that allow them, and exits with ${EXIT_CODES.findings} if there are any.`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .argument('[name...]', 'tables and unique indexes, also those that a migration will create')
    .option('--withdraw', 'take the allowance back; this deletes no rows')
    .option('--dry-run', 'change nothing, and show what is allowed now')
    .action(
      async (
        keyspace: KeyspaceName,
        names: string[],
        { withdraw = false, dryRun = false }: AllowOptions,
        self: Command,
      ) => {
        const context = contextOf(self)
        if (withdraw && names.length === 0) throw new MeridianError('INVALID_ARGUMENT', 'name what to withdraw')
        await using connection = await connect(context, { need: 'nothing' })
        const calls = connection.client.calls.of(ResidencyServiceDefinition, callOptions(context))
        if (names.length > 0 && !dryRun) await calls.allowExposures({ keyspace, names, withdraw })
        const { exposures } = await calls.listExposures({ keyspace })
        context.terminal.show(
          () => ({ dryRun, exposures: exposures.map(exposureJson) }),
          () =>
            exposures.length === 0 ? [`${keyspace} has neither global rows nor claims`] : exposureLines(exposures),
        )
        if (dryRun) context.terminal.note(DRY_RUN_NOTE)
        if (names.length === 0 && exposures.some(({ allowedWallMs }) => allowedWallMs === undefined))
          context.exitWith(EXIT_CODES.findings)
      },
    )
  withExamples(command, 'meridian residency allow shop', 'meridian residency allow shop users sessions')
}

export const exposureJson = (each: Exposure) => ({ ...each, allowedWallMs: each.allowedWallMs ?? null })

/** What is allowed, by whom, and then one command for all unconfirmed names that have the same reason. */
export function exposureLines(exposures: readonly Exposure[]): string[] {
  const groups = Map.groupBy(exposures, ({ keyspace, reason, allowedBy, allowedWallMs }) => {
    if (allowedWallMs === undefined) return `unconfirmed in ${keyspace}: ${reason}`
    const day = new Date(allowedWallMs).toISOString().slice(0, 10)
    const what = reason === '' ? `names that ${keyspace} does not have` : `${reason}, in ${keyspace}`
    return `allowed${allowedBy && ` by ${allowedBy}`} on ${day}: ${what}`
  })
  return [...groups]
    .toSorted(([a], [b]) => Number(a.startsWith('unconfirmed')) - Number(b.startsWith('unconfirmed')))
    .flatMap(([title, some]) => {
      const names = some.map(({ name }) => name)
      const command = `meridian residency allow ${some[0]?.keyspace} ${names.map(shellWord).join(' ')}`
      return [title, `  ${some[0]?.allowedWallMs === undefined ? command : names.join(', ')}`]
    })
    .map(printable)
}
