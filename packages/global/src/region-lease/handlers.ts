import { CONFIRM_RANGES_MAX } from '@meridian/protocol'
import type { NodeServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { generation, MeridianError, rangeId } from '@meridian/topology'
import type { RegionAgent } from './region-agent.ts'

export interface ConfirmationParts {
  readonly agent: Pick<RegionAgent, 'confirm'>
}

export function confirmationHandlers(
  parts: () => ConfirmationParts,
): Pick<HandlersOf<typeof NodeServiceDefinition>, 'confirmRanges'> {
  return {
    confirmRanges: (request) => {
      if (request.ranges.length > CONFIRM_RANGES_MAX)
        throw new MeridianError('REQUEST_TOO_LARGE', `at most ${CONFIRM_RANGES_MAX} ranges in one question`)
      const asked = request.ranges.map((pair) => ({
        rangeId: rangeId(pair.rangeId),
        generation: generation(pair.generation),
      }))
      const { remainingMs, confirmed, ...revisions } = parts().agent.confirm(asked)
      return Promise.resolve({
        ...revisions,
        remainingMs: Math.floor(remainingMs),
        confirmed: confirmed.map((pair) => ({
          ...pair,
          remainingMs: Math.floor(pair.remainingMs),
        })),
      })
    },
  }
}
