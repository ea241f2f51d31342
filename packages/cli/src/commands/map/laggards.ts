import { EXIT_CODES } from '@meridian/protocol'
import { durationMs, formatMs } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { askConsumers } from './consumers.ts'
import type { RegionConsumers } from './consumers.ts'
import { consumerLines, consumersJson } from './print-consumers.ts'
import { contextOf } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'

const OVER_MS_DEFAULT = 5000
const CONSUMERS_MAX = 1000

export function addLaggards(program: Command): void {
  const command = program
    .command('laggards')
    .summary('List routers and data nodes that are behind.')
    .description(
      'Lists routers whose map, and data nodes whose list of shards, was not known to be complete for longer than --over. ' +
        'Asks all regions, or the one of --region. Exits with 6 when a region gives no answer.',
    )
    .option('--over <duration>', 'default: 5s', durationMs)
    .option('--watch', WATCH_HELP)
    .action(async ({ over = OVER_MS_DEFAULT, watch = false }: { over?: number; watch?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { terminal, options } = context
      await using connection = await connect(context, { need: 'regions' })
      let silent = false
      await showing(context, watch, async () => {
        const request = { rangeId: 0, generation: 0n, limit: CONSUMERS_MAX }
        const asked = await askConsumers(context, connection, options.region === undefined, request)
        const regions = asked.map((region) => behind(region, over))
        silent = regions.some(({ answer }) => 'error' in answer)
        const lines = consumerLines(regions, terminal.layout)
        return {
          json: { overMs: over, regions: regions.map(consumersJson) },
          lines: lines.length > 0 ? lines : [`all are complete, as of the last ${formatMs(over)}`],
        }
      })
      if (silent) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian laggards', 'meridian laggards --over 1m --region eu-west')
}

function behind({ region, answer }: RegionConsumers, overMs: number): RegionConsumers {
  if ('error' in answer) return { region, answer }
  const consumers = answer.consumers.filter(({ ageMs }) => ageMs === undefined || ageMs > overMs)
  return { region, answer: { ...answer, consumers } }
}
