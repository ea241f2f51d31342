import {
  ProbeServiceDefinition,
  TaxServiceDefinition,
  TenantTaxServiceDefinition,
  UsageServiceDefinition,
} from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { probeHandlers, taxHandlers } from '../tax/handlers.ts'
import { getTenantTax, getTraffic, listTenantTax } from '../tenant-tax/tenant-taxes.ts'
import { usageHandlers, wallMsOf } from '../tenant-tax/usage-handlers.ts'
import { feature } from './feature.ts'

export const tax = feature({
  services: (parts, { global }, { config: { region }, ports: { wallUs } }) => [
    // It answers during the start: servers that start together compare their clocks before they commit.
    implement(
      ProbeServiceDefinition,
      probeHandlers(() => ({ region, wallUs })),
    ),
    implement(TaxServiceDefinition, { ...global.tax, ...taxHandlers(parts) }),
    implement(UsageServiceDefinition, usageHandlers(parts, wallMsOf({ wallUs }))),
    implement(TenantTaxServiceDefinition, {
      listTenantTax: async (request, { signal }) => listTenantTax(parts(), request, signal),
      getTenantTax: async (request, { signal }) => getTenantTax(parts(), request, signal),
      getTraffic: async (request, { signal }) => getTraffic(parts(), request, signal),
    }),
  ],
})
