import { AUTHORITY_ROLE, LeaderPlacer } from '@meridian/global'
import type { SideDuty } from '@meridian/loop'
import { TaxServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { observeLeader } from '@meridian/store'
import type { Duty } from '@meridian/store'
import { MeridianError } from '@meridian/topology'
import type { OperationMetrics } from '../ports.ts'
import type { RegionServerOptions } from '../region-server.ts'
import { checkSameStore } from '../start/region-store.ts'
import type { ServerParts } from '../server-parts.ts'
import type { Tiers } from '../start/tiers.ts'
import { ControlMeter } from './control-meter.ts'
import { collectDemand } from './demand-collector.ts'
import type { KnownRegions } from './known-regions.ts'
import { RegionalFloor } from './regional-floor.ts'
import { RttProber } from './rtt-prober.ts'
import { VoterPlaces, voterRegion } from './voter-places.ts'

/** Longest wait for the answer of another server, ms. */
const ASKED_MS_MAX = 5000

export interface Distance {
  readonly voters: VoterPlaces
  readonly meter: ControlMeter
  readonly parts: Pick<
    ServerParts,
    'wallUs' | 'rtts' | 'clockOffsets' | 'tax' | 'placer' | 'askPlacer' | 'voterRegions' | 'regionalAgeMs'
  >
  /** For the leader of the global tier. */
  readonly placeLeader: Duty
  /** Each runs until its signal aborts. */
  readonly loops: Readonly<Record<string, (signal: AbortSignal) => Promise<void>>>
  readonly sideLoops: Readonly<Record<string, SideDuty>>
}

/** Measures distances and what operations cost. The placer of G's leader decides by these figures. */
export function openDistance(
  { config, place, ports, log }: RegionServerOptions,
  { globalStore, globalView, regionStore, identity }: Tiers,
  pool: ChannelPool,
  metrics: OperationMetrics,
): Distance {
  const { region, leader } = config
  const regions: KnownRegions = () => globalView.regions
  const { clock, physical, wallUs, random } = ports
  const address = place.advertise
  const voters = new VoterPlaces(globalStore, clock, log, () => regions().size)
  const prober = new RttProber({ region, regions, voters, pool, clock, wallUs, random, log })
  const { matrix } = prober
  const regionalFloor = new RegionalFloor({
    store: regionStore,
    fsync: () => ports.fsync(),
    clock,
    log,
    onRead: (records) => checkSameStore(identity, records, globalView.regionStores.get(region)),
  })
  const meter = new ControlMeter(region, matrix, voters, regionalFloor, metrics)
  const placer = new LeaderPlacer({
    store: globalStore,
    view: globalView,
    regionOf: voterRegion,
    isWitness: (voter) => !regions().has(voter),
    matrix,
    objective: leader.objective,
    placement: leader,
    collectDemand: (demand, surplus, abort) => collectDemand(demand, surplus, regions, pool, clock, log, abort),
    clock,
    wallMs: () => physical.nowMs(),
    log: log.child({ component: 'placer' }),
  })
  return {
    voters,
    meter,
    parts: {
      wallUs,
      rtts: matrix,
      clockOffsets: () => prober.clockOffsets(),
      tax: meter.tax,
      placer,
      askPlacer: async (signal) => {
        const elected = await observeLeader(globalStore, AUTHORITY_ROLE, { signal })
        if (elected === undefined || elected.value === address) {
          throw new MeridianError('UNAVAILABLE', 'no server places the leader of the global tier yet; try again')
        }
        const client = clientOf(TaxServiceDefinition, pool.channel(elected.value))
        return client.explainLeader({}, { timeoutMs: ASKED_MS_MAX, signal })
      },
      voterRegions: async (signal) => {
        await voters.refresh(signal)
        return voters.regions
      },
      regionalAgeMs: () => regionalFloor.answerAgeMs(),
    },
    placeLeader: (...leading) => placer.lead(...leading),
    // It also notices that the regional store was lost or replaced, which must end the server.
    loops: { 'regional floor': (signal) => regionalFloor.run(signal) },
    sideLoops: {
      'round trips': (signal) => prober.run(signal),
      voters: (signal) => voters.run(signal),
    },
  }
}
