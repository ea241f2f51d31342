import { drillKind, drillsOf, lastDrillOf, planWorldOf } from '@meridian/global'
import { DrillServiceDefinition, FaultServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { faultHandlers } from '../faults/handlers.ts'
import { RegionFaults } from '../faults/region-faults.ts'
import { drillOfTwo } from '../two-persons.ts'
import { feature } from './feature.ts'

export const drills = feature({
  open: (server, { options: { config, place }, tiers, sightOf, pool, jobs }) => {
    const { globalView: view, evacuations, clock, wallMs } = server
    return {
      parts: { faults: new RegionFaults({ ...tiers, config, address: place.advertise, sightOf, pool, clock }) },
      jobKinds: [
        drillKind({ view, jobs: () => jobs, evacuations, planWorld: () => planWorldOf(server), clock, wallMs }),
      ],
    }
  },
  services: (parts, { global }) => [
    implement(DrillServiceDefinition, { ...global.drill, ...drillOfTwo(parts, global.drill) }),
    implement(FaultServiceDefinition, faultHandlers(parts)),
  ],
  metrics: ({ globalView, region }) => ({
    drillsAllowed: drillsOf(globalView).allowed,
    lastDrill: lastDrillOf(globalView, region),
  }),
})
