import type { Command } from 'commander'
import { Option } from 'commander'
import { fromWireRange, OwnershipServiceDefinition } from '@meridian/protocol'
import {
  evenBounds,
  keyBytes,
  keyspaceName,
  MeridianError,
  rangeContains,
  SHARDS_PER_PAGE_MAX,
} from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { operationContext } from '../../change/operation-context.ts'
import { connect } from '../../connection/connection.ts'
import { meantKeys } from '../../input/integer-keys.ts'
import { boundsOf, gathered, hexOption, textOption } from './key-bounds.ts'
import type { BoundOptions } from './key-bounds.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { checkedRangeJson, lostNotes, rangeLines } from '../../print/ranges.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { addRangeAssign } from './assign.ts'
import { addRangeMerge, addRangeSplit } from './bounds.ts'
import { addRangeMarkLost } from './mark-lost.ts'
import { addRangePolicy, addRangeStandbys } from './policy.ts'
import { callOptions, changeRange } from '../../change/range-results.ts'
import { addRangeTransfer } from './transfer.ts'

export function addRange(program: Command): void {
  const group = program
    .command('range')
    .summary('Show ranges and change their owners.')
    .description(
      'Shows ranges and changes their owners. A range is named by any of its keys: KEYSPACE/KEY. To set its standby regions: ' +
        'meridian replication set KEYSPACE/KEY --standbys REGION,...',
    )
    .configureHelp({ subcommandTerm: (command) => `${command.name()} ${command.usage()}` })
  withExamples(group, 'meridian range list cities')
  addList(group)
  addLookup(group)
  addRangeSplit(group)
  addRangeMerge(group)
  addRangeAssign(group)
  addOpen(group)
  addRangeTransfer(group)
  addRangePolicy(group)
  addRangeStandbys(group)
  addRangeMarkLost(group)
}

const localOption = (): Option =>
  new Option('--local', 'use the copy of the server, without a read from the global tier')

function addList(group: Command): void {
  const command = group
    .command('list')
    .description('List ranges in key order, of one keyspace or of all.')
    .argument('[keyspace]', 'name of the keyspace', keyspaceName)
    .addOption(localOption())
    .action(async (keyspace: KeyspaceName | undefined, options: { local?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { control } = connection.client
      const { ranges, revision, lost } = await control.list(keyspace, options.local ?? false, callOptions(context))
      if (keyspace !== undefined && ranges.length === 0) {
        throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
      }
      context.terminal.show(
        () => ({ ranges: ranges.map((range) => checkedRangeJson(range, lost)), revision }),
        () => rangeLines(ranges, context.terminal.layout, lost),
      )
      for (const text of lostNotes(lost)) context.terminal.note(text)
    })
  withExamples(command, 'meridian range list', 'meridian range list cities --local')
}

function addLookup(group: Command): void {
  const command = group
    .command('lookup')
    .description('Show the range that holds a key.')
    .argument('<keyspace/key>', 'the key', parseKeyPath)
    .addOption(localOption())
    .action(async (path: KeyPath, options: { local?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const request = { keyspace: path.keyspace, key: Buffer.from(keyBytes(path.key)), local: options.local ?? false }
      const answer = await connection.client.calls
        .of(OwnershipServiceDefinition, callOptions(context))
        .lookupRange(request)
      if (answer.range === undefined) throw new MeridianError('INTERNAL', 'the answer to a lookup has no range')
      const [range, lost] = [fromWireRange(answer.range), answer.lost && new Set(answer.lost.rangeIds)]
      context.terminal.show(
        () => ({ range: checkedRangeJson(range, lost) }),
        () => rangeLines([range], context.terminal.layout, lost),
      )
      for (const text of lostNotes(lost)) context.terminal.note(text)
    })
  withExamples(command, 'meridian range lookup cities/FR/2988507')
}

/** A region that has lost its etcd has lost only the shards of a PostgreSQL range. @returns false if this is another range */
async function reopenIfLost(context: CommandContext, { keyspace, key }: KeyPath): Promise<boolean> {
  await using connection = await connect(context, { need: 'regions' })
  const { ranges, lost } = await connection.client.control.list(keyspace, false, callOptions(context))
  const range = ranges.find((each) => rangeContains(each, key))
  if (range?.pool === undefined || lost?.has(range.rangeId) !== true) return false
  const { reopenRanges } = await import('@meridian/operations')
  await reopenRanges(range.owner, [range.pool], operationContext(context, connection.client))
  context.terminal.show(
    () => ({ reopened: range.owner }),
    () => [`${range.owner} serves ${keyspace} again`],
  )
  return true
}

function addOpen(group: Command): void {
  const command = group
    .command('open')
    .summary('Open a vacant range in its owner region, with one or several shards. It accepts writes from then on.')
    .description(
      'Opens a vacant range in its owner region, with one or several shards. It accepts writes from then on. If the region of a PostgreSQL range has lost its etcd, this opens its ranges again with the rows of its database.',
    )
    .argument('<keyspace/key>', 'a key of the range', parseKeyPath)
    .addOption(
      new Option(
        '--shards <n>',
        'number of shards of equal size, for keys that begin with the bytes of a hash',
      ).argParser(shardCount),
    )
    .addOption(
      new Option('--shards-at <key,...>', 'bounds between its shards; write \\x2c for a comma').argParser(
        gathered((text) => text.split(',')),
      ),
    )
    .addOption(hexOption())
    .addOption(textOption())
    .addOption(operationOption())
    .action(async (path: KeyPath, options: OpenOptions, self: Command) => {
      const given = [options.shards, options.shardsAt, options.hex, options.text].filter((each) => each !== undefined)
      if (given.length > 1)
        throw new MeridianError(
          'INVALID_ARGUMENT',
          'pass the bounds of the shards only once: --shards, --shards-at, --hex or --text',
        )
      const typed =
        options.shardsAt === undefined
          ? []
          : await meantKeys(contextOf(self), path.keyspace, boundsOf(options.shardsAt))
      if (given.length === 0 && (await reopenIfLost(contextOf(self), path))) return
      await changeRange(self, options, path, 'the range is open already', (control, operation, call, range) => {
        const even = options.shards === undefined ? [] : evenBounds(range, options.shards)
        const shardBounds = [...typed, ...(options.hex ?? []), ...(options.text ?? []), ...even]
        return control.open(operation, path.keyspace, [{ start: range.start, shardBounds }], call)
      })
    })
  withExamples(
    command,
    'meridian range open cities/FR',
    'meridian range open cities/US --shards-at US/45,US/5',
    'meridian range open sessions/ --shards 256',
  )
}

interface OpenOptions extends MutationOptions, BoundOptions {
  readonly shards?: number
  readonly shardsAt?: readonly string[]
}

function shardCount(text: string): number {
  const count = Number(text)
  if (/^\d+$/.test(text) && count >= 1 && count <= SHARDS_PER_PAGE_MAX) return count
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `--shards must be a whole number from 1 to ${SHARDS_PER_PAGE_MAX}, not ${JSON.stringify(text)}`,
  )
}
