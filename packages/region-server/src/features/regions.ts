import { runJanitor } from '@meridian/global'
import {
  MoratoriumServiceDefinition,
  RegionServiceDefinition,
  SettingsServiceDefinition,
  UpgradeServiceDefinition,
} from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { healthHandlers } from '../region-health/handlers.ts'
import { leavingRecord } from '../topology/handlers.ts'
import { regionCallsOfTwo } from '../two-persons.ts'
import { feature } from './feature.ts'

/** The members of the cluster, and what they share. */
export const regions = feature({
  open: ({ globalStore, clock }, { aside, log }) => ({
    globalDuties: [aside('janitor', (_, ended, report) => runJanitor(globalStore, clock, log, ended, report))],
  }),
  services: (parts, { global }) => [
    implement(RegionServiceDefinition, {
      ...global.region,
      ...healthHandlers(parts),
      ...regionCallsOfTwo(parts, { ...global.region, removeRegion: leavingRecord(parts, global.region.removeRegion) }),
    }),
    implement(SettingsServiceDefinition, global.settings),
    implement(UpgradeServiceDefinition, global.upgrade),
    implement(MoratoriumServiceDefinition, global.moratorium),
  ],
})
