import { OutageServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { listOutages } from '../outages/find-outages.ts'
import { getOutage } from '../outages/get-outage.ts'
import { feature } from './feature.ts'

export const outages = feature({
  services: (parts) => [
    implement(OutageServiceDefinition, {
      listOutages: async (request) => listOutages(parts(), request),
      getOutage: async (request, { signal }) => getOutage(parts(), request, signal),
    }),
  ],
})
