import { BUDGET_MS_MAX, durationMs, FAILOVER_POLICIES, MeridianError } from '@meridian/topology'
import type { FailoverPolicy, Generation, RegionId } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { expectOption, mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { rangeJson, rangeLines } from '../../print/ranges.ts'
import { contextOf } from '../../program/program.ts'
import { regionList } from './standby-options.ts'
import { callOptions, changeRange } from '../../change/range-results.ts'

interface PolicyOptions extends MutationOptions {
  readonly failover?: FailoverPolicy
  readonly budget?: number
  readonly maxLag?: number
}

/** 0: no limit. */
function lagLimitMs(text: string): number {
  if (text === 'none') return 0
  const ms = durationMs(text)
  if (ms >= 1000 && ms <= BUDGET_MS_MAX) return ms
  throw new MeridianError('INVALID_ARGUMENT', 'a lag limit is from 1s to 24h, or "none"')
}

export function addRangePolicy(group: Command): void {
  const command = group
    .command('policy')
    .summary('Set who may take over a range of a failed region.')
    .description(
      'Sets who may take over the range when its region fails. auto: the failover controller, after about ten seconds. ' +
        'manual: only an operator; the region may then go on writing for --budget after its last contact.',
    )
    .argument('<keyspace/key>', 'a key of the range', parseKeyPath)
    .addOption(new Option('--failover <policy>', 'who may take over the range').choices([...FAILOVER_POLICIES]))
    .addOption(
      new Option(
        '--max-lag <duration>',
        'no automatic takeover by a standby that is further behind; "none" for no limit',
      ).argParser(lagLimitMs),
    )
    .addOption(
      new Option('--budget <duration>', 'with manual: how long the region may write without contact').argParser(
        durationMs,
      ),
    )
    .addOption(operationOption())
    .action(async (path: KeyPath, options: PolicyOptions, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      const { failover, budget: budgetMs = 0, maxLag: maxLagMs } = options
      if (failover === undefined && maxLagMs === undefined)
        self.error("error: required option '--failover <policy>' or '--max-lag <duration>' not specified")
      if (failover !== 'manual' && budgetMs > 0) {
        throw new MeridianError(
          'INVALID_ARGUMENT',
          '--budget needs --failover manual: otherwise two regions could write at once',
        )
      }
      await using connection = await connect(context, { need: 'nothing' })
      const { operations } = connection.client
      const { operation, result: range } = await mutate(context, options, (id) =>
        operations.setPolicy(id, path, { failover, budgetMs, maxLagMs }, callOptions(context)),
      )
      terminal.show(
        () => ({ operation, range: rangeJson(range) }),
        () => rangeLines([range], terminal.layout),
      )
    })
  withExamples(
    command,
    'meridian range policy cities/FR --failover manual --budget 10m',
    'meridian range policy cities/FR --failover auto',
    'meridian range policy shop/42 --max-lag 30s',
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
