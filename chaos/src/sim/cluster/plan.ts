import { DEFAULT_LEADER_SETTINGS, DEFAULT_TIMING } from '@meridian/deploy'
import type { ProcessConfig, Timing } from '@meridian/deploy'
import { keyOfText, keyspaceName, nodeId, regionId, schemaSubject, zoneId } from '@meridian/topology'
import type { Key, LoadPolicy } from '@meridian/topology'
import { REGIONS } from '../net/geography.ts'
import type { AftermathStep } from '../workload/aftermath.ts'

/** Size of a simulated cluster and length of the run. Times are virtual, ms. */
export interface Profile {
  readonly name: string
  readonly regions: number
  readonly serversPerRegion: number
  readonly nodesPerRegion: number
  readonly shardsPerRange: number
  /** Number of standby regions of each range. */
  readonly standbys: number
  /** Ranges keep the default policy, so nothing is taken over by itself. Absent: any loss is accepted. */
  readonly isManual?: boolean
  /** Whether the takeover moratorium is on; undefined: the seed decides. */
  readonly moratorium?: boolean
  /** Number of workers of the client of each region; each sends one request at a time. */
  readonly workersPerRegion: number
  readonly keysPerRange: number
  /** Mean pause between two requests of a worker. */
  readonly pauseMs: number
  /** Least and most time for which a worker tries a request. Absent: less than the takeover of a region takes. */
  readonly timeoutMs?: readonly [number, number]
  /** From when until when workers send lease reads, after their start. Absent: the seed decides; with a mutant, always. */
  readonly leaseReads?: readonly [number, number]
  /** Mean pause between two changes of metadata by the operator of a region. */
  readonly operatorPauseMs: number
  /** Share of planned transfers of ranges with data among those changes. */
  readonly transferShare: number
  /** Share of cuts of shards with data among those changes. Absent: none. */
  readonly cutShare?: number
  /** Share of merges of shards among those changes. Absent: none. */
  readonly mergeShare?: number
  /** Share of the runs whose faults are aimed at changes of ranges, instead of drawn before. Absent: none. */
  readonly aimedShare?: number
  /** How many replicas ranges want, one number after the other. Absent: always three. */
  readonly replicaCounts?: readonly number[]
  /** What all ranges let their regions do about load. */
  readonly loadPolicy?: LoadPolicy
  /** Nodes come and go (`faults/upkeep.ts`), disks are recorded, and operators end with the faults. */
  readonly upkeep?: boolean
  /** The seed lowers the numbers of nodes above which a region works in the ways of a large one. */
  readonly lowLimits?: boolean
  /** Regions treat the connections of their nodes as large ones do. */
  readonly actsLarge?: boolean
  /** The first region is lost (`faults/losses.ts`), and the seed picks one of these for its range. */
  readonly aftermaths?: readonly (readonly AftermathStep[])[]
  /** An operator sets residency rules and changes standbys (`workload/rule-setter.ts`), and the values on disks are recorded. */
  readonly residency?: boolean
  /** An operator rolls out schemas (`workload/schema-changer.ts`) to nodes that fail at times, and requests name versions. */
  readonly rollouts?: boolean
  /** How long faults occur after the start of the cluster. */
  readonly faultyMs: number
  /** Instead of the defaults. */
  readonly timing?: Partial<Timing>
  /** How long the cluster runs without faults before its final state is read. */
  readonly healedMs: number
}

/** So that leaderships are evened out between faults. */
const BALANCED_SOON = { balanceAfterMs: 2000 }

const SMALL: Profile = {
  name: 'small',
  regions: 3,
  serversPerRegion: 1,
  nodesPerRegion: 3,
  shardsPerRange: 2,
  standbys: 1,
  workersPerRegion: 2,
  keysPerRange: 6,
  pauseMs: 250,
  operatorPauseMs: 1500,
  transferShare: 0.1,
  faultyMs: 45_000,
  healedMs: 25_000,
  timing: BALANCED_SOON,
}

export const PROFILES: Readonly<
  Record<
    | 'small'
    | 'large'
    | 'cuts'
    | 'merges'
    | 'load'
    | 'upkeep'
    | 'losses'
    | 'limits'
    | 'residency'
    | 'rollouts'
    | 'replicas',
    Profile
  >
> = {
  small: SMALL,
  large: {
    name: 'large',
    regions: 5,
    serversPerRegion: 2,
    nodesPerRegion: 3,
    shardsPerRange: 4,
    standbys: 2,
    workersPerRegion: 3,
    keysPerRange: 12,
    pauseMs: 200,
    operatorPauseMs: 1500,
    transferShare: 0.1,
    faultyMs: 150_000,
    healedMs: 40_000,
    timing: BALANCED_SOON,
  },
  /** Like `small`, and operators cut shards in two while clients write. */
  cuts: { ...SMALL, name: 'cuts', cutShare: 0.3 },
  /** Regions measure their load, split busy shards, and take leaders off slow nodes. Other profiles measure nothing. */
  load: {
    ...SMALL,
    name: 'load',
    shardsPerRange: 1,
    keysPerRange: 12,
    pauseMs: 60,
    transferShare: 0.02,
    loadPolicy: { splitRequests: 2 },
    timing: { ...BALANCED_SOON, measureEveryMs: 1000 },
  },
  /** Nodes die for good, join, fill up and slow down. Then the regions are left to themselves. */
  upkeep: {
    ...SMALL,
    name: 'upkeep',
    upkeep: true,
    nodesPerRegion: 6,
    shardsPerRange: 4,
    pauseMs: 1000,
    healedMs: 85_000,
    timing: { ...BALANCED_SOON, replaceAfterMs: 15_000, deleteAfterMs: 5000 },
  },
  /** Like `cuts`, and operators merge shards too. */
  merges: { ...SMALL, name: 'merges', cutShare: 0.4, mergeShare: 0.4, aimedShare: 0.6 },
  /** A region is lost with writes, and its range changes before it returns. */
  losses: {
    ...SMALL,
    name: 'losses',
    moratorium: false,
    transferShare: 0,
    operatorPauseMs: 5000,
    timeoutMs: [20_000, 28_000],
    faultyMs: 55_000,
    timing: { ...BALANCED_SOON, replaceAfterMs: 4000 },
    aftermaths: [
      ['spare'],
      ['cut'],
      ['remove', 'merge'],
      ['remove', 'merge', 'readmit'],
      ['spare', 'transfer'],
      ['remove', 'cut', 'merge', 'transfer', 'readmit'],
    ],
  },
  /** Regions store only the renewals of late nodes, and choose new replicas from shortlists, which leave out a node of each zone. */
  limits: {
    ...SMALL,
    name: 'limits',
    lowLimits: true,
    nodesPerRegion: 9,
    replicaCounts: [4, 3],
    timing: { ...BALANCED_SOON, replaceAfterMs: 4000 },
  },
  /** Like `merges`, with residency rules. */
  residency: { ...SMALL, name: 'residency', residency: true, cutShare: 0.2, mergeShare: 0.1, transferShare: 0.3 },
  /** Like `merges`, with rollouts of schemas. */
  rollouts: {
    ...SMALL,
    name: 'rollouts',
    rollouts: true,
    standbys: 2,
    cutShare: 0.15,
    mergeShare: 0.05,
    transferShare: 0.15,
  },
  /** Only the replicas of one shard. Their number and the length of a run are set in `replicas/`. */
  replicas: { ...SMALL, name: 'replicas' },
}

export const KEYSPACE = keyspaceName('sim')
export const SUBJECT = schemaSubject(KEYSPACE)

export interface RegionPlan {
  readonly region: string
  readonly config: ProcessConfig
  readonly servers: readonly string[]
  readonly nodes: readonly string[]
  readonly client: string
}

export const addressOf = (name: string): string => `${name}:7000`

export interface SimSettings {
  /** Instead of the default. */
  readonly timing?: Partial<Timing>
  /** Whether the takeover moratorium is on. */
  readonly moratorium?: boolean
}

export function regionsOf(profile: Profile, { timing = {}, moratorium = false }: SimSettings = {}): RegionPlan[] {
  const { regions, serversPerRegion, nodesPerRegion } = profile
  const names = REGIONS.slice(0, regions)
  const counted = (region: string, letter: string, count: number): string[] =>
    Array.from({ length: count }, (_, at) => `${region}-${letter}${at + 1}`)
  const all = names.map((region) => ({
    id: regionId(region),
    displayName: region,
    servers: counted(region, 's', serversPerRegion).map(addressOf),
  }))
  return names.map((region) => {
    const servers = counted(region, 's', serversPerRegion)
    const nodes = counted(region, 'n', nodesPerRegion)
    const zones = ['a', 'b', 'c'].map((zone) => zoneId(`${region}-${zone}`))
    const place = (id: string) => ({ id: nodeId(id), listen: addressOf(id), advertise: addressOf(id) })
    const config: ProcessConfig = {
      file: 'meridian.yaml',
      region: regionId(region),
      displayName: region,
      zones,
      global: { endpoints: ['g'] },
      regional: { endpoints: [region] },
      nats: { servers: ['nats'] },
      hosts: {},
      regions: all,
      servers: servers.map(place),
      nodes: nodes.map((id, at) => ({ ...place(id), zone: zones[at % zones.length] ?? zoneId('a'), capacity: 100 })),
      timing: { ...DEFAULT_TIMING, measureEveryMs: Infinity, ...profile.timing, ...timing },
      moratorium,
      leader: DEFAULT_LEADER_SETTINGS,
    }
    return { region, config, servers, nodes, client: `${region}-c1` }
  })
}

/** The start key of the range of each region, and its shards; the first range starts at the empty key. */
export function boundsOf(profile: Profile, at: number): { readonly start: Key; readonly shards: readonly Key[] } {
  const start = at === 0 ? keyOfText('') : keyOfText(`r${at}`)
  const shards = Array.from({ length: profile.shardsPerRange - 1 }, (_, shard) => keyOfText(`r${at}/${shard + 1}`))
  return { start, shards }
}

/** The keys that clients write and read, for every range and shard. */
export function keysOf(profile: Profile): Key[] {
  return Array.from({ length: profile.regions }, (_, range) =>
    Array.from({ length: profile.keysPerRange }, (__, key) =>
      keyOfText(`r${range}/${key % profile.shardsPerRange}/k${key}`),
    ),
  ).flat()
}
