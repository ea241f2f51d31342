import type { Command } from 'commander'
import { Option } from 'commander'
import { keyspaceName, poolName, regionId } from '@meridian/topology'
import type { KeyspaceName, PoolName, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { keyspaceLines, lostNotes, summarizeKeyspaces } from '../../print/ranges.ts'
import { contextOf } from '../../program/program.ts'
import { standbyAlias, standbysOption } from '../range/standby-options.ts'
import type { StandbyOptions } from '../range/standby-options.ts'
import { addKeyspaceDelete } from './delete.ts'
import { callOptions, changeRanges } from '../../change/range-results.ts'
import type { Wish } from '../../change/range-results.ts'
import { allowedList } from './residency.ts'

interface CreateOptions extends MutationOptions, StandbyOptions {
  readonly owner: RegionId
  readonly pool?: PoolName
  readonly residency?: readonly RegionId[]
}

export function addKeyspace(program: Command): void {
  const group = program.command('keyspace').description('Create, list and delete keyspaces.')
  withExamples(group, 'meridian keyspace list')

  const create = group
    .command('create')
    .description('Create a keyspace. It begins with one vacant range that holds every key and is owned by one region.')
    .argument('<name>', 'name of the keyspace', keyspaceName)
    .addOption(new Option('--owner <region>', 'region that owns it').argParser(regionId).makeOptionMandatory())
    .addOption(standbysOption())
    .addOption(standbyAlias())
    .addOption(
      new Option(
        '--pool <name>',
        'node pool that stores it; default: the one named like the keyspace, or else the reference nodes',
      ).argParser(poolName),
    )
    .addOption(new Option('--residency <region,...>', 'the only regions that may hold its data').argParser(allowedList))
    .addOption(operationOption())
    .action((keyspace: KeyspaceName, options: CreateOptions, self: Command) => {
      const { owner, pool, residency, standbys = options.standby ?? [] } = options
      const wish: Wish = {
        keyspace,
        refusal: 'KEYSPACE_EXISTS',
        metBy: (ranges) => {
          const same = ranges.every(
            (range) =>
              range.owner === owner &&
              (range.pool === pool || range.pool === (pool ?? keyspace)) &&
              range.keyspaceResidency?.join() === residency?.join() &&
              range.standbys.join() === standbys.join(),
          )
          return same && ranges.length > 0 ? ranges : undefined
        },
        text: `keyspace ${keyspace} exists already, with this owner and these standbys`,
      }
      return changeRanges(self, options, wish, (control, operation, call) =>
        control.createKeyspace(operation, keyspace, owner, standbys, {
          ...call,
          ...(pool && { pool }),
          ...(residency && { residency }),
        }),
      )
    })
  withExamples(
    create,
    'meridian keyspace create cities --owner us-east --standbys eu-west',
    'meridian keyspace create pets --owner us-east --pool python',
  )

  const list = group
    .command('list')
    .description('List keyspaces with the number of their ranges and the regions that own them.')
    .action(async (_: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { ranges, revision, lost } = await connection.client.control.list(undefined, false, callOptions(context))
      const keyspaces = summarizeKeyspaces(ranges, lost)
      context.terminal.show(
        () => ({ keyspaces, revision }),
        () => keyspaceLines(keyspaces, context.terminal.layout),
      )
      for (const text of lostNotes(lost)) context.terminal.note(text)
    })
  withExamples(list, 'meridian keyspace list --json')
  addKeyspaceDelete(group)
}
