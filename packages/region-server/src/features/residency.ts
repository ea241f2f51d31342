import { HoldingServiceDefinition, ResidencyServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { holdingHandlers, reportHandlers } from '../residency/handlers.ts'
import { feature } from './feature.ts'

export const residency = feature({
  services: (parts, { global }) => [
    implement(ResidencyServiceDefinition, { ...global.residency, ...reportHandlers(parts) }),
    implement(HoldingServiceDefinition, holdingHandlers(parts)),
  ],
})
