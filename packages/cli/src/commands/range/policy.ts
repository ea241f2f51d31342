import { durationMs, FAILOVER_POLICIES, formatMs, keyspaceName, MeridianError, parseMaxLag } from '@meridian/topology'
import type { FailoverPolicy, Generation, KeyspaceName, MaxLag, RegionId } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { expectOption, mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { policySentence, rangeJson, rangeLines } from '../../print/ranges.ts'
import { contextOf } from '../../program/program.ts'
import { regionList } from './standby-options.ts'
import { callOptions, changeRange } from '../../change/range-results.ts'

interface PolicyOptions extends MutationOptions {
  readonly failover?: FailoverPolicy
  readonly budget?: number
  readonly maxLag?: MaxLag
}

/** One range, or all of a keyspace. */
type Scope = Partial<KeyPath> & { readonly keyspace: KeyspaceName }

const parseScope = (text: string): Scope => (text.includes('/') ? parseKeyPath(text) : { keyspace: keyspaceName(text) })

const parseBudget = (text: string): number => (text === 'none' || text === '0s' ? 0 : durationMs(text))

export function addRangePolicy(group: Command): void {
  const command = group
    .command('policy')
    .summary('Set who may take over the ranges of a failed region.')
    .description(
      'Sets who may take over a range when its region fails. --failover manual: only a person, and the owner writes on ' +
        'for --budget after its last contact. --failover auto: also a synchronous standby that is in step, which loses ' +
        'nothing. --max-lag: also a standby that lacks at most so much of the acknowledged writes.',
    )
    .argument('<keyspace[/key]>', 'a keyspace for all its ranges, or a key for one range', parseScope)
    .addOption(new Option('--failover <policy>', 'who may take over').choices([...FAILOVER_POLICIES]))
    .addOption(
      new Option(
        '--max-lag <duration>',
        'take over automatically if that loses at most so much: 15s or more, or "any"',
      ).argParser((text) => (text === 'none' ? 0 : parseMaxLag(text))),
    )
    .addOption(
      new Option(
        '--budget <duration>',
        'with manual: how long the owner may write without contact, or "none" (default: 5m)',
      ).argParser(parseBudget),
    )
    .addOption(operationOption())
    .action(async (scope: Scope, options: PolicyOptions, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      const { failover, budget: budgetMs, maxLag: maxLagMs } = options
      if (failover === undefined && maxLagMs === undefined)
        self.error("error: required option '--failover <policy>' or '--max-lag <duration>' not specified")
      if (failover !== 'manual' && budgetMs) {
        throw new MeridianError(
          'INVALID_ARGUMENT',
          '--budget needs --failover manual: otherwise two regions could write at once',
        )
      }
      if (failover === 'manual' && maxLagMs === 'any')
        throw new MeridianError(
          'INVALID_ARGUMENT',
          '--max-lag any makes takeovers automatic: leave out --failover manual',
        )
      if (scope.key === undefined && maxLagMs === 0) {
        throw new MeridianError(
          'INVALID_ARGUMENT',
          'write --max-lag any to accept any loss, or --failover auto to accept none',
        )
      }
      await using connection = await connect(context, { need: 'nothing' })
      const { operations } = connection.client
      const { operation, result: range } = await mutate(context, options, (id) =>
        operations.setPolicy(id, scope, { failover, budgetMs, maxLagMs }, callOptions(context)),
      )
      terminal.show(
        () => ({ operation, range: rangeJson(range) }),
        () =>
          scope.key === undefined
            ? [`${scope.keyspace}: ${policySentence(range)}`]
            : [...rangeLines([range], terminal.layout), policySentence(range)],
      )
      if (range.heldMs !== undefined)
        terminal.note(
          `A node of an owner has not shortened its lease yet. Until it does, takeovers wait for the old budget of ${formatMs(range.heldMs)}.`,
        )
    })
  withExamples(
    command,
    'meridian range policy shop --max-lag 30s',
    'meridian range policy shop/42 --failover manual --budget 10m',
    'meridian range policy cities/FR --max-lag any',
  )
}

interface StandbyOptions extends MutationOptions {
  readonly set: readonly RegionId[]
  readonly expectGeneration?: Generation
}

/** A hidden alias of `replication set --standbys`. */
export function addRangeStandbys(group: Command): void {
  const command = group
    .command('standbys', { hidden: true })
    .summary('Set the standby regions of a range.')
    .description(
      'Sets the regions that copy a range and may take it over, in order of preference. The owner stays the same.',
    )
    .argument('<keyspace/key>', 'a key of the range', parseKeyPath)
    .addOption(
      new Option('--set <region,...>', 'the complete list of standby regions; "none" for an empty list')
        .argParser(regionList)
        .makeOptionMandatory(),
    )
    .addOption(operationOption())
    .addOption(expectOption('the range'))
    .action((path: KeyPath, options: StandbyOptions, self: Command) =>
      changeRange(self, options, path, 'the range has these standbys already', (control, operation, call, range) => {
        const { start, owner } = range
        // The list is meant for the owner that was read, so the change expects that owner.
        const expected = [{ start, generation: options.expectGeneration ?? range.generation }]
        return control.assign(operation, path.keyspace, [{ start, owner, standbys: options.set }], expected, call)
      }),
    )
  withExamples(command, 'meridian range standbys cities/FR --set us-east,ap-southeast')
}
