import type { Command } from 'commander'
import { AdviceServiceDefinition, NodeOperationServiceDefinition } from '@meridian/protocol'
import { EMPTY_KEY, isMeridianError, keyspaceName, nodeCan, tenantTypeOf } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { missingKeyspace } from '../../ask/map-view.ts'
import { demandJson, demandLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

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
        'meridian replication set --follow-demand. On PostgreSQL, it shows what that policy does with each tenant.',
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
      const chosen = router.map.global.ranges.list(keyspace)
      const pools = new Set(chosen.map(({ pool }) => pool))
      const nodes = [...owners].flatMap((region) => router.knownMap(region)?.nodes.values() ?? [])
      const withTenants = chosen.filter(
        (range) => range.start === EMPTY_KEY && tenantTypeOf(nodes, range) !== undefined,
      )
      const asked = withTenants.map(async ({ keyspace: name }) => {
        const request = { keyspace: name, byPolicy: true, sinceMs: 0, limit: 0, room: [], ignoreGaps: false }
        try {
          return [
            { name, advice: await calls.of(AdviceServiceDefinition, callOptions(context)).adviseTenants(request) },
          ]
        } catch (error) {
          if (!isMeridianError(error)) throw error
          terminal.note(`the tenants of ${name} are missing: ${error.message}`)
          return []
        }
      })
      const tenants = (await Promise.all(asked)).flat()
      const { adviceJson, policyLines } = await import('../tenant/print-advice.ts')
      terminal.show(
        () => ({
          ranges: ranges.map(demandJson),
          silent,
          keyspaces: tenants.map(({ name, advice }) => adviceJson(name, advice)),
        }),
        () => [
          ...(ranges.length === 0 && tenants.length > 0 ? [] : demandLines(ranges, terminal.layout)),
          ...tenants.flatMap(({ name, advice }) => policyLines(name, advice, terminal.layout)),
        ],
      )
      for (const pool of pools) {
        if (!nodes.some((node) => node.pool === pool && !nodeCan(node, 'load'))) continue
        const hasTenants = withTenants.some((range) => range.pool === pool)
        const why = hasTenants ? 'tenants do not need it, because their proxies count' : 'its nodes do not report it'
        terminal.note(`the load of node pool ${pool} is not known: ${why}`)
      }
    })
  withExamples(command, 'meridian placement explain', 'meridian placement explain cities --json')
}
