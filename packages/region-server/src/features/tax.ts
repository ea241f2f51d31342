import { ProbeServiceDefinition, TaxServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { probeHandlers, taxHandlers } from '../tax/handlers.ts'
import { feature } from './feature.ts'

export const tax = feature({
  services: (parts, { global }, { config: { region }, ports: { wallUs } }) => [
    // It answers during the start: servers that start together compare their clocks before they commit.
    implement(
      ProbeServiceDefinition,
      probeHandlers(() => ({ region, wallUs })),
    ),
    implement(TaxServiceDefinition, { ...global.tax, ...taxHandlers(parts) }),
  ],
})
