import type { Command } from 'commander'
import { Option } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { EXIT_CODES } from '@meridian/protocol'
import { formatMs, generation, MeridianError, rangeId } from '@meridian/topology'
import type { Generation, RangeId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { askConsumers } from './consumers.ts'
import type { RegionConsumers } from './consumers.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { missingKeyspace } from '../../ask/map-view.ts'
import { consumerLines, consumersJson } from './print-consumers.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'

/** Pause between two questions, ms. Routers report once a second. */
const ASK_EVERY_MS = 200
/** Consumers of one region that are named when the time is over. */
const NAMED_MAX = 100

interface WaitOptions {
  readonly range?: RangeId
  readonly generation?: Generation
  readonly all?: boolean
}

export function addWait(program: Command): void {
  const command = program
    .command('wait')
    .summary('Wait until all routers and data nodes know a generation of a range.')
    .description(
      'Waits until every router and every data node has applied a generation of a range, and says so. After --timeout it ' +
        'names those that have not, and exits with 6. Asks all regions, or the one of --region. One that was silent for a ' +
        'minute does not count any more. Nothing depends on this: data nodes refuse old tokens anyway.',
    )
    .usage('[options] <keyspace/key>')
    .argument('[keyspace/key]', 'a key of the range', parseKeyPath)
    .addOption(
      new Option('--range <id>').argParser((text) => rangeId(Number(wholeNumber('range id', text)))).hideHelp(),
    )
    .option('--generation <n>', 'default: the present one', (text) => generation(wholeNumber('generation', text)))
    .option('--all', 'all regions, also if --region says where to connect')
    .action(async (path: KeyPath | undefined, options: WaitOptions, self: Command) => {
      const named = path ?? options.range
      if (named === undefined || (path !== undefined && options.range !== undefined))
        throw new MeridianError('INVALID_ARGUMENT', 'name one range by a key, for example: wait cities/FR')
      await wait(contextOf(self), named, options)
    })
  withExamples(
    command,
    'meridian wait cities/FR --generation 42 --timeout 3s',
    'meridian wait cities/FR --region eu-west',
  )
}

async function wait(context: CommandContext, named: KeyPath | RangeId, options: WaitOptions): Promise<void> {
  const { clock, signal, terminal } = context
  const beganMs = clock.nowMs()
  await using connection = await connect(context, { need: 'regions' })
  if (!(await connection.hasMap(context.options.timeoutMs - (clock.nowMs() - beganMs), signal)))
    throw new MeridianError('UNAVAILABLE', `the ranges are not known: no map arrived from ${connection.place.label}`)
  const { router } = connection.client
  const id = typeof named === 'number' ? named : holderOf(router, named)
  const wanted = options.generation ?? router.map.global.range(id)?.generation
  if (wanted === undefined) throw new MeridianError('RANGE_UNKNOWN', `no range has the id ${id}`)
  const everywhere = options.all === true || context.options.region === undefined
  const request = { rangeId: id, generation: wanted, limit: NAMED_MAX }
  const regions = await pollUntil<readonly RegionConsumers[]>(
    () => askConsumers(context, connection, everywhere, request),
    (seen) => seen.every(isReached),
    {
      clock,
      signal,
      everyMs: ASK_EVERY_MS,
      limitMs: beganMs + context.options.timeoutMs - ASK_EVERY_MS - clock.nowMs(),
    },
  )
  const tookMs = clock.nowMs() - beganMs
  const reached = regions.every(isReached)
  const what = `generation ${wanted} of range ${id}`
  const total = regions.reduce((sum, { answer }) => sum + ('total' in answer ? answer.total : 0), 0)
  terminal.show(
    () => ({ rangeId: id, generation: wanted, reached, tookMs, regions: regions.map(consumersJson) }),
    () =>
      reached
        ? [`all ${total} routers and nodes know ${what}, after ${formatMs(tookMs)}`]
        : [...consumerLines(regions, terminal.layout), `${what} is not known to all after ${formatMs(tookMs)}`],
  )
  if (!reached) context.exitWith(EXIT_CODES.findings)
}

function holderOf(router: MeridianClient['router'], { keyspace, key }: KeyPath): RangeId {
  const range = router.map.global.ranges.find(keyspace, key)
  if (range === undefined) throw missingKeyspace(router, keyspace)
  return range.rangeId
}

const isReached = ({ answer }: RegionConsumers): boolean =>
  !('error' in answer) && answer.obstacles.length === 0 && answer.applied === answer.total

function wholeNumber(what: string, text: string): bigint {
  if (/^\d{1,18}$/.test(text)) return BigInt(text)
  throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is no ${what}: write a whole number`)
}
