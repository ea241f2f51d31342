import type { Command } from 'commander'
import { noRoute } from '@meridian/client'
import { MeridianError } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { routeJson, routeLines } from './print-route.ts'
import { contextOf } from '../../program/program.ts'
import { silentRegions, silentText } from '../../ask/silent-regions.ts'

/** Number of lookups for the mean time. */
const LOOKUPS = 1000

export function addRoute(program: Command): void {
  const command = program
    .command('route')
    .summary('Show where the router sends a request for a key.')
    .description('Shows the route of a key from the memory of the router: region, range, shard, leader and token.')
    .argument('<keyspace/key>', 'the key', parseKeyPath)
    .action(async (path: KeyPath, _: object, self: Command) => {
      const context = contextOf(self)
      const { clock, terminal } = context
      await using connection = await connect(context, { need: 'map' })
      const { router } = connection.client
      const beganMs = clock.nowMs()
      const result = router.route(path.keyspace, path.key)
      const firstMs = clock.nowMs() - beganMs
      if (!result.ok) {
        const { code, message } = noRoute(path.keyspace, path.key, result)
        throw new MeridianError(code, message)
      }
      const againMs = clock.nowMs()
      for (let lookup = 0; lookup < LOOKUPS; lookup += 1) router.route(path.keyspace, path.key)
      const time = { firstMs, meanMs: (clock.nowMs() - againMs) / LOOKUPS, lookups: LOOKUPS }
      terminal.show(
        () => routeJson(path, result.route, time),
        () => routeLines(path, result.route, time),
      )
      const { region } = result.route
      if ((await silentRegions(context, connection.client)).includes(region)) terminal.note(silentText(region))
    })
  withExamples(command, 'meridian route cities/FR/2988507', 'meridian route cities/FR/2988507 --region ap-southeast')
}
