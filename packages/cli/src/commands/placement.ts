import type { Command } from 'commander'
import { NodeOperationServiceDefinition } from '@meridian/protocol'
import { isMeridianError, keyspaceName, nodeCan } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { withExamples } from '../command-help.ts'
import { connect } from '../connection.ts'
import { missingKeyspace } from '../map-view.ts'
import { demandJson, demandLines } from '../print/placement.ts'
import { contextOf } from '../program.ts'
import { callOptions } from './range-results.ts'

export function addPlacement(program: Command): void {
  const group = program
    .command('placement')
    .description('Compare the owners of ranges with where their writes come from.')
  withExamples(group, 'meridian placement explain cities')
  const command = group
    .command('explain')
    .summary('Show the busiest ranges, and which would be better in another region.')
    .description(
      'Shows the requests of each range in the last minute, and the regions of its writers. It proposes another owner if ' +
        'writes would travel a third less. To follow a proposal: meridian range transfer. To let ranges move by themselves: ' +
        'meridian replication set --follow-demand.',
    )
    .argument('[keyspace]', 'default: all', keyspaceName)
    .action(async (keyspace: KeyspaceName | undefined, _: unknown, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      await using connection = await connect(context, { need: 'map' })
      const { router, calls } = connection.client
      const owners = new Set(router.map.global.ranges.list(keyspace).map(({ owner }) => owner))
      if (keyspace !== undefined && owners.size === 0) throw missingKeyspace(router, keyspace)
      const silent: RegionId[] = []
      const answers = [...owners].map(async (region) => {
        try {
          const server = calls.of(NodeOperationServiceDefinition, callOptions(context), region)
          return (await server.explainPlacement({ keyspace: keyspace ?? '' })).ranges
        } catch (error) {
          if (!isMeridianError(error) || silent.push(region) === owners.size) throw error
          terminal.note(`the ranges of ${region} are missing: ${error.message}`)
          return []
        }
      })
      const ranges = (await Promise.all(answers)).flat().toSorted((a, b) => b.requestsPerS - a.requestsPerS)
      terminal.show(
        () => ({ ranges: ranges.map(demandJson), silent }),
        () => demandLines(ranges, terminal.layout),
      )
      const pools = new Set(router.map.global.ranges.list(keyspace).map(({ pool }) => pool))
      const nodes = [...owners].flatMap((region) => router.knownMap(region)?.nodes.values() ?? [])
      for (const pool of pools)
        if (nodes.some((node) => node.pool === pool && !nodeCan(node, 'load')))
          terminal.note(`the load of pool ${pool} is not known: its nodes do not tell it`)
    })
  withExamples(command, 'meridian placement explain', 'meridian placement explain cities --json')
}
