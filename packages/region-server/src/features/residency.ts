import { HoldingServiceDefinition, ResidencyServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { allowHandlers } from '../residency/allow-handlers.ts'
import { holdingHandlers, reportHandlers } from '../residency/handlers.ts'
import { feature } from './feature.ts'

export const residency = feature({
  services: (parts, { global }) => [
    implement(ResidencyServiceDefinition, { ...global.residency, ...reportHandlers(parts), ...allowHandlers(parts) }),
    implement(HoldingServiceDefinition, holdingHandlers(parts)),
  ],
})
