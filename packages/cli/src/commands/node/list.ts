import { EXIT_CODES } from '@meridian/protocol'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { nodesIn } from './view.ts'
import { nodeJson, nodeLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import { silentRegions, silentText } from '../../ask/silent-regions.ts'

export function addNodeList(group: Command): void {
  const command = group
    .command('list')
    .summary('List the data nodes, and what they lead and hold.')
    .description(
      'Lists the data nodes of all regions, or of the one of --region, with the numbers of shards that they lead and hold. ' +
        'Exits with 6 when a region does not answer.',
    )
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      const { terminal, options } = context
      await using connection = await connect(context, { need: 'map' })
      const { router } = connection.client
      const regions = options.region === undefined ? [...router.map.global.regions.keys()].toSorted() : [options.region]
      const found = regions.map((region) => nodesIn(router, region))
      const old = await silentRegions(context, connection.client)
      const nodes = found
        .flatMap((each) => each ?? [])
        .map((node) => (old.includes(node.region) ? { ...node, status: 'unknown' as const } : node))
      const missing = regions.filter((_region, at) => found[at] === undefined)
      const silent = regions.filter((region) => missing.includes(region) || old.includes(region))
      terminal.show(
        () => ({ nodes: nodes.map(nodeJson), silent }),
        () => [
          ...(nodes.length === 0 && silent.length > 0 ? [] : nodeLines(nodes, terminal.layout)),
          ...silent.map((region) =>
            missing.includes(region)
              ? `the nodes of ${region} are not known: its map has not arrived`
              : silentText(region),
          ),
        ],
      )
      if (silent.length > 0) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian node list', 'meridian node list --region eu-west --json')
}
