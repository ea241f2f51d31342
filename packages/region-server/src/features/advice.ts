import { AdviceServiceDefinition } from '@meridian/protocol'
import { REGION_TIMING } from '@meridian/region'
import { implement } from '@meridian/rpc'
import { followDemand } from '../advice/follow-demand.ts'
import { adviseTenants, getMoveSaving } from '../advice/handlers.ts'
import type { RegionServerOptions } from '../region-server.ts'
import { feature } from './feature.ts'

const everyMsOf = ({ config }: RegionServerOptions): number =>
  config.timing.measureEveryMs ?? REGION_TIMING.measureEveryMs

/** Where tenants should be, and the policy that moves them there. */
export const advice = feature({
  open: (server, { options, aside }) => {
    const everyMs = everyMsOf(options)
    const duty = aside('tenants follow demand', (_, ended, report) => followDemand(server, everyMs, ended, report))
    return { globalDuties: everyMs === Infinity ? [] : [duty] }
  },
  services: (parts, _, options) => [
    implement(AdviceServiceDefinition, {
      adviseTenants: async (request, { signal }) => adviseTenants(parts(), request, everyMsOf(options), signal),
      getMoveSaving: async (request, { signal }) => getMoveSaving(parts(), request, signal),
    }),
  ],
})
