import { formatDuration, isLoopback, MeridianError } from '@meridian/topology'
import { leaderComplaint } from './leader-settings.ts'
import { machinesOf } from './machines.ts'
import type { Topology, TopologyRegion } from './topology.ts'
import { SLOTS_MAX } from './ports.ts'
import { poolSizeComplaints, siteWarnings } from './sites.ts'
import type { Problem } from './yaml-document.ts'

/** Every commit waits for a majority. More than seven voters cost more time than the extra fault tolerance is worth. */
const VOTERS_MAX = 7

interface RawRegion {
  readonly id?: unknown
  readonly site?: unknown
  readonly slot?: unknown
  readonly voter?: unknown
  readonly witness?: unknown
  readonly joins?: unknown
  readonly removed?: unknown
  readonly zones?: unknown
  readonly hosts?: unknown
  readonly kubernetes?: unknown
  readonly address?: unknown
  readonly listen?: unknown
  readonly latitude?: unknown
  readonly longitude?: unknown
}

/**
 * Contradictions between parts of a topology that are valid by themselves. Takes the unparsed value and skips parts
 * with another shape, which the schema reports.
 */
export function topologyProblems(raw: unknown): Problem[] {
  const listed: unknown = isRecord(raw) ? raw['regions'] : undefined
  if (!Array.isArray(listed) || listed.length === 0) return []
  const regions: RawRegion[] = listed.map((region: unknown) => (isRecord(region) ? region : {}))
  const present = regions.filter(({ removed }) => removed !== true)
  return [
    ...repeated(regions, 'id', (region) => region.id),
    ...repeated(regions, 'slot', ({ slot, kubernetes }, position) =>
      isRecord(kubernetes) ? undefined : (slot ?? position),
    ),
    ...repeated(regions, 'kubernetes', ({ kubernetes }) => (isRecord(kubernetes) ? kubernetes['domain'] : undefined)),
    ...regions.flatMap(repeatedZones),
    ...regions.flatMap(({ latitude, longitude }, i) =>
      (latitude === undefined) === (longitude === undefined)
        ? []
        : [{ path: ['regions', i], message: 'set both latitude and longitude, or neither' }],
    ),
    ...regions.flatMap((region, i) =>
      region.witness === true && region.voter === false && region.joins !== true
        ? [
            {
              path: ['regions', i, 'witness'],
              message: 'a witness only has a voter of the global tier, so "voter: false" is not possible',
            },
          ]
        : [],
    ),
    ...(present.every((region) => region.witness === true)
      ? [{ path: ['regions'], message: 'at least one region must hold data; all of them are witnesses' }]
      : []),
    ...siteProblems(regions),
    ...voterProblems(regions, present),
    ...leaderProblems(raw, present),
    ...addressProblems(raw, regions),
  ]
}

/** The loss of a site must cost the global tier at most one voter. */
function siteProblems(regions: readonly RawRegion[]): Problem[] {
  const voters = regions.filter(({ voter, removed }) => voter !== false && removed !== true)
  return voters.flatMap((region) => {
    const first = voters.find(({ id, site = id }) => site === (region.site ?? region.id))
    if (first === undefined || first.id === region.id) return []
    const message = `${String(first.id)} has the vote of this site, and a site has only one: set "voter: false"`
    return [{ path: ['regions', regions.indexOf(region)], message }]
  })
}

function voterProblems(listed: readonly RawRegion[], present: readonly RawRegion[]): Problem[] {
  const voters = present.filter(({ voter }) => voter !== false).length
  const hasLostOne = listed.filter(({ voter }) => voter !== false).length > voters
  // The number is even from the removal of a voter until the next region joins.
  const message = hasLostOne && voters > 0 && voters < VOTERS_MAX ? undefined : voterComplaint(voters)
  return message === undefined ? [] : [{ path: ['regions'], message }]
}

/** Loopback is the default only in a file with `name` and `wan`: the lab needs both, and so did earlier releases. */
function addressProblems(raw: unknown, regions: readonly RawRegion[]): Problem[] {
  if (!isRecord(raw) || (raw['name'] !== undefined && raw['wan'] !== undefined)) return []
  return regions.flatMap(({ hosts, kubernetes, address, listen }, i) => {
    if (hosts !== undefined || kubernetes !== undefined) return []
    if (address === undefined)
      return [{ path: ['regions', i], message: 'say where it runs: give it "hosts", or "address" and "listen"' }]
    return listen === undefined && typeof address === 'string' && !isLoopback(address)
      ? [{ path: ['regions', i], message: `give it "listen": the IP address that ${address} means there, or 0.0.0.0` }]
      : []
  })
}

function leaderProblems(raw: unknown, regions: readonly RawRegion[]): Problem[] {
  const leader: unknown = isRecord(raw) ? raw['leader'] : undefined
  const asked: unknown = isRecord(leader) && leader['objective'] === 'fixed' ? leader['region'] : undefined
  if (typeof asked !== 'string') return []
  const voters = regions.flatMap(({ id, voter }) => (voter !== false && typeof id === 'string' ? [id] : []))
  const message = leaderComplaint(asked, voters)
  return message === undefined ? [] : [{ path: ['leader', 'region'], message }]
}

function voterComplaint(voters: number): string | undefined {
  if (voters === 2) {
    return (
      '2 voters of the global tier cannot survive the loss of one: no range could change its owner; add a third region, ' +
      'which may be a witness ("witness: true", only a voter of the global tier)'
    )
  }
  if (voters === 0) return 'no region has a voter of the global tier: remove "voter: false" from 1, 3, 5 or 7 regions'
  if (voters % 2 === 0) {
    return `${voters} voters of the global tier survive no more losses than ${voters - 1} and make commits slower; set "voter: false" for one region or add a witness`
  }
  if (voters > VOTERS_MAX)
    return `${voters} voters of the global tier: the maximum is ${VOTERS_MAX}; set "voter: false" for the others`
  return undefined
}

function repeated(
  regions: readonly RawRegion[],
  key: 'id' | 'slot' | 'kubernetes',
  valueOf: (region: RawRegion, position: number) => unknown,
): Problem[] {
  const first = new Map<unknown, number>()
  return regions.flatMap((region, i) => {
    const value = valueOf(region, i)
    if (typeof value !== 'string' && typeof value !== 'number') return []
    const other = first.get(value)
    first.set(value, other ?? i)
    return other === undefined
      ? []
      : [{ path: ['regions', i, key], message: `${key} ${JSON.stringify(value)} is also used by regions[${other}]` }]
  })
}

function repeatedZones({ zones }: RawRegion, i: number): Problem[] {
  if (!Array.isArray(zones)) return []
  const names: unknown[] = zones
  return names.flatMap((zone, k) =>
    typeof zone === 'string' && names.indexOf(zone) < k
      ? [{ path: ['regions', i, 'zones', k], message: `zone ${JSON.stringify(zone)} is listed twice` }]
      : [],
  )
}

/**
 * The topology with only the first `count` regions. Their ports do not change.
 *
 * @throws MeridianError CONFIG_INVALID when these regions do not have a valid set of voters.
 */
export function firstRegions(topology: Topology, count: number): Topology {
  if (!Number.isInteger(count) || count < 1 || count > topology.regions.length) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `${count} regions of a topology of ${topology.regions.length} (at most ${SLOTS_MAX})`,
    )
  }
  const regions = topology.regions.slice(0, count)
  const complaint = voterComplaint(regions.filter((region) => region.voter).length)
  if (complaint !== undefined) throw new MeridianError('CONFIG_INVALID', complaint)
  const { objective } = topology.leader
  const unplaced =
    objective.kind === 'fixed'
      ? leaderComplaint(
          objective.region,
          regions.filter((region) => region.voter).map(({ id }) => id),
        )
      : undefined
  if (unplaced !== undefined) throw new MeridianError('CONFIG_INVALID', unplaced)
  return { ...topology, regions }
}

/** The region with that id. @throws MeridianError REGION_UNKNOWN with the known regions. */
export function regionOf(topology: Topology, id: string): TopologyRegion {
  const region = topology.regions.find((each) => each.id === id)
  if (region !== undefined) return region
  const known = topology.regions.map((each) => each.id).join(', ')
  throw new MeridianError('REGION_UNKNOWN', `no region ${JSON.stringify(id)}; the regions are: ${known}`)
}

/** Warnings about a valid topology, one sentence each. */
export function warnings(topology: Topology): string[] {
  const machines = topology.regions.flatMap(machinesOf)
  const exposed = machines
    .filter(({ listen }) => topology.tls === undefined && !isLoopback(listen))
    .map(
      ({ name, listen }) =>
        `${name} listens on ${listen}, which the network can reach, in plain text: anybody there can change everything`,
    )
  // Names under .test never resolve; the lab routes them, so loopback is correct there.
  const dialled = machines.filter(({ address }) => !address.endsWith('.test'))
  const remote = dialled.find(({ address }) => !isLoopback(address))
  const lost =
    remote === undefined
      ? []
      : dialled
          .filter(({ address }) => isLoopback(address))
          .map(
            ({ name, address }) =>
              `${name} has the address ${address}, which ${remote.name} at ${remote.address} cannot reach`,
          )
  const deaf = dialled
    .filter(({ address, listen }) => !isLoopback(address) && isLoopback(listen))
    .map(({ name, address, listen }) => `${name} has the address ${address} but listens only on ${listen}`)
  const voters = topology.regions.filter(({ voter }) => voter)
  const isReal = topology.regions.some(({ postgres }) => postgres !== undefined)
  return [
    ...(isReal && machines.every(({ address }) => isLoopback(address))
      ? ['all regions are on loopback, so they can run only on one machine: give each region an "address" or "hosts"']
      : []),
    ...voters.flatMap(({ id }) =>
      voters.length === 1 ? [`${id} has the only voter of the global tier: without it, nothing can be taken over`] : [],
    ),
    ...exposed,
    ...lost,
    ...deaf,
    ...siteWarnings(topology),
    ...poolSizeComplaints(topology),
    ...topology.regions.flatMap(zoneWarnings),
    ...topology.regions.flatMap(nameWarnings),
  ]
}

/** Valid ids that mean something else elsewhere. They are not refused: a region that runs cannot be renamed. */
const AWKWARD_IDS: readonly (readonly [RegExp, string])[] = [
  [/^none$/, 'commands read "none" as an empty list of regions'],
  [/^global$/, 'metrics and audit logs call the global tier so'],
  [/^(wan|monitoring|chart)$/, 'its folder has other files too, so files that it no longer needs are not removed'],
  [/-$/, 'DNS and Kubernetes refuse a name that ends with "-"'],
]

function nameWarnings({ id }: TopologyRegion): string[] {
  return AWKWARD_IDS.filter(([ids]) => ids.test(id)).map(
    ([, why]) => `choose another id than ${id} if the region is new: ${why}`,
  )
}

/** When the loss of one zone stops a region that has members of E in several. */
function zoneWarnings({ id, hosts, etcdMembers, kubernetes }: TopologyRegion): string[] {
  if (kubernetes !== undefined) return []
  const membersIn = (wanted: string) =>
    hosts.filter(({ zone, runs }) => zone === wanted && runs.includes('etcd')).length
  return [...new Set(hosts.map(({ zone }) => zone))]
    .filter((zone) => etcdMembers > 1 && membersIn(zone) > etcdMembers / 2)
    .map((zone) => `${id} stops when ${zone} is lost: ${membersIn(zone)} of its ${etcdMembers} etcd members are there`)
}

/**
 * etcd recommends ten round trips; with less, a slow packet can look like a lost leader. The round trip to a majority counts: while
 * that hears the leader, it ignores the pre-votes of the other members, and the leader does not step down.
 */
const ROUND_TRIPS_PER_ELECTION_MIN = 10

/**
 * Warnings when the election timeout of G does not fit the round trips between its voters, one sentence each.
 *
 * @param rttMs by region ids; undefined when it is not known
 */
export function electionWarnings(
  { regions, etcd, wan }: Topology,
  rttMs: (a: string, b: string) => number | undefined,
): string[] {
  const voters = regions.filter(({ voter }) => voter).map(({ id }) => id)
  const pairs = voters.flatMap((a, index) =>
    voters.slice(index + 1).map((b) => ({ ids: [a, b], ends: `${a} and ${b}`, ms: rttMs(a, b) })),
  )
  const unknown = pairs.filter(({ ms }) => ms === undefined).map(({ ends }) => ends)
  // Any voter may lead. Each needs its nearest neighbours, up to a majority.
  const needed = voters.flatMap(
    (voter) =>
      pairs.filter(({ ids }) => ids.includes(voter)).toSorted((a, b) => (a.ms ?? 0) - (b.ms ?? 0))[
        Math.floor(voters.length / 2) - 1
      ] ?? [],
  )
  const [farthest] = needed.toSorted((a, b) => (b.ms ?? 0) - (a.ms ?? 0))
  const leastMs = Math.ceil((ROUND_TRIPS_PER_ELECTION_MIN * (farthest?.ms ?? 0)) / 100) * 100
  const { electionMs } = etcd.global
  return [
    ...(electionMs < ROUND_TRIPS_PER_ELECTION_MIN * (farthest?.ms ?? 0)
      ? [
          `etcd.global.election is ${formatDuration(electionMs)}, less than ten round trips between ${farthest?.ends} (${farthest?.ms} ms): set at least ${formatDuration(leastMs)}, or the global tier loses healthy leaders`,
        ]
      : []),
    ...(unknown.length === 0
      ? []
      : [
          `${wan ?? 'wan'} has no round trip between ${unknown.join(', ')}: etcd.global.election cannot be checked against it`,
        ]),
  ]
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
