import { toWireRange } from '@meridian/protocol'
import type { NodeOperationServiceDefinition, RangeDemand } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { RegionController } from '../controller/controller.ts'
import type { RangeFigures } from './load-keeper.ts'

export interface LoadParts {
  readonly controller: Pick<RegionController, 'acting'>
}

const RANGES_MAX = 1000

export function loadHandlers(
  parts: () => LoadParts,
): Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'explainPlacement'> {
  return {
    explainPlacement: ({ keyspace }) =>
      parts().controller.acting(({ loads, balancer }) => {
        const held = balancer.held()
        const ranges = [...loads.ranges.values()]
          .filter(({ range, requestsPerS }) => requestsPerS > 0 && (keyspace === '' || range.keyspace === keyspace))
          .toSorted((a, b) => proposals(b) - proposals(a) || b.requestsPerS - a.requestsPerS)
        return Promise.resolve({ ranges: ranges.slice(0, RANGES_MAX).map((figures) => toWire(figures, held)) })
      }),
  }
}

const proposals = ({ placement }: RangeFigures): number => Number(placement.proposed !== undefined)

function toWire({ range, writesPerS, hot, placement, ...rest }: RangeFigures, held: string | undefined): RangeDemand {
  const { proposed = '', moves, why } = placement
  return {
    ...rest,
    range: toWireRange(range),
    writesPerS: Object.fromEntries(writesPerS),
    hot: hot.length > 0,
    proposed,
    why: moves && held !== undefined ? `${why}; ${held}` : why,
  }
}
