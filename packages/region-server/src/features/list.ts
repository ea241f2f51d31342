import { access } from './access.ts'
import { advice } from './advice.ts'
import { certificates } from './certificates.ts'
import { drills } from './drills.ts'
import { events } from './events.ts'
import type { Feature } from './feature.ts'
import { maintenance } from './maintenance.ts'
import { nodes } from './nodes.ts'
import { outages } from './outages.ts'
import { payloads } from './payloads.ts'
import { plannedStops } from './planned-stops.ts'
import { previews } from './previews.ts'
import { ranges } from './ranges.ts'
import { regions } from './regions.ts'
import { residency } from './residency.ts'
import { rollouts } from './rollouts.ts'
import { status } from './status.ts'
import { takeoverPause } from './takeover-pause.ts'
import { tax } from './tax.ts'
import { tenants } from './tenants.ts'
import { topology } from './topology.ts'

export const FEATURES: readonly Feature[] = [
  ranges,
  regions,
  topology,
  nodes,
  plannedStops,
  previews,
  takeoverPause,
  outages,
  access,
  certificates,
  residency,
  tenants,
  payloads,
  events,
  rollouts,
  maintenance,
  drills,
  tax,
  advice,
  status,
]
