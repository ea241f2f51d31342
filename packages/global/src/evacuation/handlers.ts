import type { RegionServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { invalidField, operationId, regionLeaseKey } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { remembered } from '../journal/handlers.ts'
import type { JournalParts } from '../journal/handlers.ts'
import { checkedReason, knownRegion } from '../request-checks.ts'
import type { RegionVerbs } from '../takeover/region-verbs.ts'
import { CONCURRENCY_MAX, EVACUATION_VERBS } from './evacuation-record.ts'
import type { EvacuationVerb } from './evacuation-record.ts'
import type { Evacuations } from './evacuations.ts'
import { progressOf, toWireEvacuation, toWireRanges } from './wire-evacuation.ts'

export interface EvacuationParts extends JournalParts {
  readonly globalView: JournalParts['globalView'] & Pick<GlobalView, 'record'>
  readonly evacuations: Pick<Evacuations, 'begin'>
  readonly verbs: Pick<RegionVerbs, 'liftBar'>
}

export function evacuationHandlers(
  parts: () => EvacuationParts,
): Pick<HandlersOf<typeof RegionServiceDefinition>, 'beginEvacuation' | 'getEvacuation'> {
  return {
    beginEvacuation: async (request, call) => {
      const server = parts()
      const region = knownRegion(server, request.region)
      const verb = verbOf(request.verb)
      const target = request.target === '' ? undefined : knownRegion(server, request.target)
      if (target === region) throw invalidField('target', `${region} cannot be evacuated to itself`)
      if (target !== undefined && verb === 'return') {
        throw invalidField('target', `ranges that return to ${region} cannot go to ${target}`)
      }
      const { concurrency } = request
      if (concurrency < 1 || concurrency > CONCURRENCY_MAX) {
        throw invalidField('concurrency', `from 1 to ${CONCURRENCY_MAX} transfers can run at the same time`)
      }
      const order = {
        operation: operationId(request.operation),
        region,
        verb,
        concurrency,
        reason: checkedReason(request.reason),
        requester: checkedReason(request.requester),
        ...(target === undefined ? {} : { target }),
      }
      const record = await server.evacuations.begin(order, call.signal)
      // A region that was failed over by hand may renew again. A region that never had a lease has no bar to lift.
      if (verb === 'return' && server.globalView.record(regionLeaseKey(region)) !== undefined) {
        await server.verbs.liftBar(region, call.signal)
      }
      return { operation: toWireEvacuation(record, progressOf(server, record)) }
    },

    getEvacuation: async (request, call) => {
      const server = parts()
      const found = await remembered(server, operationId(request.operation), call.signal)
      if (!('verb' in found)) {
        throw invalidField('operation', `${found.operation} is a ${found.kind}, not an evacuation`)
      }
      return toWireRanges(server, found, request.movedKnown)
    },
  }
}

function verbOf(text: string): EvacuationVerb {
  const verb = EVACUATION_VERBS.find((each) => each === text)
  if (verb !== undefined) return verb
  throw invalidField('verb', `a region can ${EVACUATION_VERBS.join(' or ')}`)
}
