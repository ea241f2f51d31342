import type { Command } from 'commander'
import { EXIT_CODES, TenantServiceDefinition } from '@meridian/protocol'
import { keyspaceName, regionId } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connectAnywhere } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { homeChangeLines, homeJson, homeLines } from './print-home.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { callOptions } from '../../change/range-results.ts'
import { AS_A_JOB, asJob, runPlacement } from './place.ts'
import type { PlaceOptions } from './place.ts'

type MoveOptions = PlaceOptions & { readonly to: RegionId }

export function addHome(program: Command): void {
  const group = program.command('home').description('Show and move the region that writes the global tables.')
  withExamples(group, 'meridian home show shop', 'meridian home move shop --to eu-west')

  withExamples(
    group
      .command('show')
      .summary('Show the home, its standbys and the global tables.')
      .description(
        'Shows the region that writes the global rows, the lag of each copy, the global tables, and the databases that lack a copy. ' +
          `Exits with ${EXIT_CODES.findings} if something is wrong or unknown.`,
      )
      .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
      .action((keyspace: KeyspaceName, _: object, self: Command) => show(contextOf(self), keyspace)),
    'meridian home show shop',
  )

  const command = group
    .command('move')
    .summary('Let another region write the global tables.')
    .description(
      'Moves the ownership of the global rows. Only the lowest possible tenant key, with which they are stored, moves with them. Every other database gets or keeps a copy, even if the home does not change. ' +
        `It names the tenants whose transactions would then be refused. ${AS_A_JOB}`,
    )
    .argument('<keyspace>', 'a keyspace on PostgreSQL', keyspaceName)
    .requiredOption('--to <region>', 'the new home', regionId)
  asJob(command).action((keyspace: KeyspaceName, options: MoveOptions, self: Command) =>
    move(contextOf(self), keyspace, options),
  )
  withExamples(command, 'meridian home move shop --to eu-west --dry-run')
}

async function show(context: CommandContext, keyspace: KeyspaceName): Promise<void> {
  await using connection = await connectAnywhere(context, { need: 'nothing' })
  const home = await persistently(context, () =>
    connection.client.calls.of(TenantServiceDefinition, callOptions(context)).getHome({ keyspace }),
  )
  context.terminal.show(
    () => ({ keyspace, ...homeJson(home) }),
    () => homeLines(home),
  )
  if (home.problems.length > 0) context.exitWith(EXIT_CODES.findings)
}

function move(context: CommandContext, keyspace: KeyspaceName, options: MoveOptions): Promise<void> {
  const { to, force } = options
  const order = { keyspace, to, force, reason: context.options.reason, requester: requester() }
  return runPlacement(context, options, {
    send: ({ calls }, id) =>
      persistently(context, () =>
        calls
          .of(TenantServiceDefinition, callOptions(context))
          .moveHome({ ...order, operation: id ?? '', validateOnly: id === undefined }),
      ),
    changes: homeChangeLines,
    verdict: (changed) => (changed === 0 ? `nothing to do: the home is in ${to} already` : 'the home would change'),
  })
}
