import {
  ProbeServiceDefinition,
  TaxServiceDefinition,
  TenantTaxServiceDefinition,
  UsageServiceDefinition,
} from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { listCrossings } from '../statements/list-crossings.ts'
import { RefusalWatch } from '../statements/refusal-watch.ts'
import { probeHandlers, taxHandlers } from '../tax/handlers.ts'
import { getTenantTax, getTraffic, listTenantTax } from '../tenant-tax/tenant-taxes.ts'
import { usageHandlers, wallMsOf } from '../tenant-tax/usage-handlers.ts'
import { feature } from './feature.ts'

export const tax = feature<{ readonly refusalWatch: RefusalWatch }>({
  open: (server) => ({ parts: { refusalWatch: new RefusalWatch(server) } }),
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
      listCrossings: async (request, { signal }) => listCrossings(parts(), request, signal),
    }),
  ],
})
