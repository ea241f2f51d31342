import type { CommandContext } from '@meridian/cli'
import type { LabOrder } from '@meridian/drill/faults/labs'
import { worldDefaults } from '@meridian/server'
import { isMeridianError } from '@meridian/topology'
import type { WorldProgress } from '../world/progress.ts'
import { startWorld } from '../world/start-world.ts'
import type { World } from '../world/world.ts'
import { openPostgresKeyspace } from './postgres-keyspace.ts'
import { sampleShop } from './sample-shop.ts'
import { worldLines } from './world-report.ts'

/** A lab needs fewer than 4000 ports. `up` and the demo have those from 24000. */
const BASE_PORTS = [20_000, 16_000, 12_000, 8000, 4000]

/** The lab of one drill: what `meridian up` runs, on ports that are free. */
export async function startOwnLab(order: LabOrder, context: CommandContext): Promise<World> {
  const { dataDir, regions, etcdMembers, synchronous } = order
  const { signal, terminal } = context
  const postgres = order.postgres ? { ...sampleShop(), synchronous } : undefined
  let isStarting = true
  // The drill itself tells what happens later.
  const progress = (event: WorldProgress): void => {
    if (!isStarting || event.kind === 'calibrated') return
    for (const line of worldLines(event)) terminal.note(line)
  }
  const start = async ([basePort = 0, ...others]: readonly number[], fresh: boolean): Promise<World> => {
    try {
      const shape = { regions, etcdMembers, postgres, basePort }
      return await startWorld({ ...worldDefaults(dataDir), ...shape, fresh, signal, progress })
    } catch (error) {
      if (others.length === 0 || !isMeridianError(error, 'PORT_IN_USE')) throw error
      return start(others, true)
    }
  }
  await using started = new AsyncDisposableStack()
  const world = started.use(await start(order.basePort === undefined ? BASE_PORTS : [order.basePort], false))
  if (postgres !== undefined) await openPostgresKeyspace(context, world, { ...postgres, isEverywhere: synchronous })
  isStarting = false
  started.move()
  return world
}
