import type { NodeOperationServiceDefinition, Unevenness as WireUnevenness } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { invalidField } from '@meridian/topology'
import type { Unevenness } from './balancer.ts'
import type { RegionController } from '../controller/controller.ts'

export interface BalanceParts {
  readonly controller: Pick<RegionController, 'acting'>
}

export function balanceHandlers(
  parts: () => BalanceParts,
): Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'balanceRegion'> {
  return {
    balanceRegion: ({ order }, { signal }) =>
      parts().controller.acting(async ({ balancer, moves }) => {
        let aborted: number | undefined
        if (order === 'begin') balancer.begin()
        else if (order === 'pause' || order === 'resume') await balancer.pause(order === 'pause', signal)
        else if (order === 'abort') {
          await balancer.pause(true, signal)
          aborted = await moves.abortBalancing(signal)
        } else if (order !== 'look') throw invalidField('order', `there is no order ${order}`)
        const { paused, waits = '', moving, replicas, leaders } = await balancer.outlook()
        return { paused, waits, moving, aborted, replicas: toWire(replicas), leaders: toWire(leaders) }
      }),
  }
}

const toWire = ({ steps, imbalance, imbalanceAfter }: Unevenness): WireUnevenness => ({
  toMove: steps.length,
  imbalance,
  imbalanceAfter,
})
