import { Option } from 'commander'
import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES, fromWireRange, ResidencyServiceDefinition } from '@meridian/protocol'
import type { Exposure, RangeResidency, UnaskedPlace } from '@meridian/protocol'
import {
  allowedRegions,
  counted,
  keyBytes,
  keyspaceName,
  MeridianError,
  rangeContains,
  rangeIsOpen,
  regionId,
  residencyRule,
} from '@meridian/topology'
import type { Generation, Key, KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { addAllow } from './allow.ts'
import { globalRowsNote } from './global-rows.ts'
import { expectOption, mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { countIn, reportJson, reportLines, ruleJson, ruleLines } from './print-residency.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'
import { parsePlace } from '../replication/commands.ts'

/** A keyspace, or the range of a key. */
interface Scope {
  readonly keyspace: KeyspaceName
  readonly key?: Key
}

interface ChangeOptions extends MutationOptions {
  /** Absent: the rule is cleared. */
  readonly regions?: readonly RegionId[]
  readonly dryRun?: boolean
  readonly expectGeneration?: Generation
}

export const allowedList = (text: string): readonly RegionId[] =>
  residencyRule(text.split(',').map((part) => regionId(part.trim())))

export function addResidency(program: Command): void {
  const group = program.command('residency').description('Keep data in certain regions, and see where it is.')
  withExamples(group, 'meridian residency report')

  const changing = (command: Command): Command =>
    command
      .argument('<keyspace[/key]>', 'a keyspace, or the range of a key', parsePlace)
      .option('--dry-run', 'only check, and show what would change')
      .addOption(expectOption('the range'))
      .addOption(operationOption())
      .action((scope: Scope, options: ChangeOptions, self: Command) => change(contextOf(self), scope, options))
  withExamples(
    changing(
      group
        .command('set')
        .summary('Name the only regions that may hold a keyspace or range.')
        .description(
          'Names the only regions that may hold the data of a keyspace, or of the range of a key. A range obeys its own rule and ' +
            'that of its keyspace. Nothing is moved: while an owner or standby is elsewhere, the command says what to move first.',
        )
        .addOption(
          new Option('--regions <region,...>', 'the allowed regions').argParser(allowedList).makeOptionMandatory(),
        ),
    ),
    'meridian residency set cities --regions eu-west,us-east',
    'meridian residency set cities/FR --regions eu-west --dry-run',
  )
  withExamples(
    changing(group.command('clear').description('Remove the rule of a keyspace, or the own rule of a range.')),
    'meridian residency clear cities/FR',
  )

  addAllow(group)

  withExamples(
    group
      .command('show')
      .description('Show the rules. Without an argument: all ranges that have one.')
      .argument('[keyspace[/key]]', 'a keyspace, or the range of a key', parsePlace)
      .action((scope: Scope | undefined, _: object, self: Command) => show(contextOf(self), scope)),
    'meridian residency show cities',
  )

  withExamples(
    group
      .command('report')
      .summary('Ask all nodes where the data is.')
      .description(
        'Asks the nodes of all regions what they have of each range, and compares that with the rules. ' +
          `Exits with ${EXIT_CODES.findings} if a forbidden region has data, including global rows that refer to the range, has tables that nobody has allowed, or could not be asked.`,
      )
      .argument('[keyspace]', 'only this keyspace', keyspaceName)
      .option('--restricted', 'only ranges that have a rule')
      .action((keyspace: KeyspaceName | undefined, options: { restricted?: boolean }, self: Command) =>
        report(contextOf(self), keyspace ?? '', options.restricted ?? false),
      ),
    'meridian residency report',
    'meridian residency report cities --restricted --json',
  )
}

async function change(context: CommandContext, { keyspace, key }: Scope, options: ChangeOptions): Promise<void> {
  const { terminal } = context
  const { regions, dryRun = false, expectGeneration } = options
  await using connection = await connect(context, { need: 'nothing' })
  const calls = connection.client.calls.of(ResidencyServiceDefinition, callOptions(context))
  const send = (operation: string) => {
    const request = {
      operation,
      keyspace,
      key: key === undefined ? undefined : Buffer.from(keyBytes(key)),
      validateOnly: dryRun,
      expectedGeneration: expectGeneration,
    }
    return regions ? calls.setResidency({ ...request, regions: [...regions] }) : calls.clearResidency(request)
  }
  const { operation, result } = dryRun
    ? { operation: null, result: await send('') }
    : await mutate(context, options, send)
  const { changed, revision } = result
  const ranges = result.ranges.map(fromWireRange)
  terminal.show(
    () => ({ operation, revision, dryRun, changed, ranges: ranges.map(ruleJson) }),
    () => [
      ...(changed === 0
        ? [`nothing to do: ${regions ? 'it has this rule already' : 'it has no such rule'}`]
        : ruleLines(ranges, terminal.layout)),
      ...(changed > ranges.length ? [`and ${changed - ranges.length} more`] : []),
    ],
  )
  const open = regions === undefined ? [] : ranges.filter(rangeIsOpen)
  const alone = open.filter(({ standbys }) => standbys.length === 0).length
  if (alone > 0) terminal.note(`${counted(alone, 'range')} without a standby: unavailable while the owner is lost`)
  await noteGlobalRows(context, connection.client, open)
  if (dryRun) terminal.note(DRY_RUN_NOTE)
  else if (open.length > 0)
    terminal.note(`earlier copies may still be elsewhere: meridian residency report ${keyspace}`)
}

async function show(context: CommandContext, scope: Scope | undefined): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const listed = await connection.client.control.list(scope?.keyspace, false, callOptions(context))
  if (scope !== undefined && listed.ranges.length === 0)
    throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${scope.keyspace}`)
  const ranges = listed.ranges.filter((range) =>
    scope === undefined ? allowedRegions(range) : scope.key === undefined || rangeContains(range, scope.key),
  )
  terminal.show(
    () => ({ revision: listed.revision, ranges: ranges.map(ruleJson) }),
    () => (ranges.length === 0 ? ['no range has a rule'] : ruleLines(ranges, terminal.layout)),
  )
  await noteGlobalRows(context, connection.client, ranges)
}

async function noteGlobalRows(
  context: CommandContext,
  client: MeridianClient,
  ranges: readonly RangeDescriptor[],
): Promise<void> {
  const ofEach = new Map(ranges.map((range) => [range.keyspace, range])).values()
  for (const note of await Promise.all(ofEach.map((range) => globalRowsNote(client, range, callOptions(context)))))
    if (note !== undefined) context.terminal.note(note)
}

async function report(context: CommandContext, keyspace: string, restrictedOnly: boolean): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const ranges: RangeResidency[] = []
  const unasked = new Map<string, UnaskedPlace>()
  const exposures = new Map<string, Exposure>()
  for (let pageToken = ''; ;) {
    const calls = connection.client.calls.of(ResidencyServiceDefinition, callOptions(context))
    const page = await calls.reportResidency({ keyspace, restrictedOnly, pageSize: 0, pageToken })
    ranges.push(...page.ranges)
    for (const place of page.unasked) unasked.set(`${place.region} ${place.name}`, place)
    for (const each of page.exposures) exposures.set(`${each.keyspace} ${each.name}`, each)
    pageToken = page.nextPageToken
    if (pageToken !== '') {
      terminal.progress(`${counted(ranges.length, 'range')} checked`)
      continue
    }
    const whole = {
      ranges,
      unasked: [...unasked.values()],
      notRestricted: page.notRestricted,
      exposures: [...exposures.values()],
    }
    terminal.show(
      () => reportJson(whole),
      () => reportLines(whole, terminal.layout),
    )
    if (['violated', 'unconfirmed', 'unknown'].some((state) => countIn(whole, state) > 0))
      context.exitWith(EXIT_CODES.findings)
    return
  }
}
