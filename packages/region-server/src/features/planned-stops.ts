import { PlannedStopServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { stopHandlers } from '../planned-stop.ts'
import { feature } from './feature.ts'

export const plannedStops = feature({
  services: (parts, { regional }) => [
    implement(PlannedStopServiceDefinition, stopHandlers(parts, regional.node.confirmRanges)),
  ],
})
