import {
  agentName,
  plannedMembers,
  serverAddresses,
  settingDifferences,
  settingsComplaint,
  settingsIn,
} from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import type { StoreMember } from '@meridian/store'
import type { NodeRecord, RegionRecord, SettingsRecord } from '@meridian/topology'

/** What a server knows of its cluster. */
export interface RunningCluster {
  /** Undefined without TLS. */
  readonly name: string | undefined
  readonly hasTls: boolean
  readonly regions: readonly Pick<RegionRecord, 'region' | 'servers'>[]
  readonly voters: readonly Pick<StoreMember, 'name' | 'peerUrls' | 'learner'>[]
  readonly nodes: readonly Pick<NodeRecord, 'nodeId' | 'pool' | 'duty'>[]
  readonly settings: SettingsRecord | undefined
}

/**
 * Where a topology does not describe the cluster that runs, one sentence each. Every machine would render it.
 *
 * @param before undefined for the first record, which must name each address as it is
 */
export function clusterComplaints(cluster: RunningCluster, before: Topology | undefined, after: Topology): string[] {
  const planned = plannedMembers(after).filter(({ tier }) => tier === 'global')
  const regions = cluster.regions.flatMap(({ region, servers }) => {
    const told = after.regions.find(({ id }) => id === region)
    if (told === undefined) return `${region} is part of the cluster: first run "meridian region remove ${region}"`
    const addresses = serverAddresses(after, told)
    const missing = before === undefined ? servers.filter((server) => !addresses.includes(server)) : []
    return missing.map((server) => `${region} has a server at ${server}, and the topology has none there`)
  })
  const voters = cluster.voters.flatMap(({ name, peerUrls, learner }) => {
    const told = planned.find((member) => member.name === name)
    if (learner) return []
    if (told === undefined) return `${name} has a voter of the global tier, and the topology gives it none`
    return before === undefined && !peerUrls.includes(told.peerUrl)
      ? `the voter of ${name} is at ${peerUrls.join(', ')}, not at ${told.peerUrl}`
      : []
  })
  const [had, has] = [before && agentsOf(before), agentsOf(after)]
  const databases = cluster.nodes
    .filter(({ nodeId, pool, duty }) => pool !== undefined && duty !== 'decommissioned' && !has.has(nodeId))
    .filter(({ nodeId }) => had?.has(nodeId) === true || (had === undefined && nodeId.endsWith('-agent')))
    .map(({ nodeId }) => `the database of ${nodeId} is missing: first run "meridian node decommission ${nodeId}"`)
  const differences = (topology: Topology | undefined) =>
    topology === undefined || cluster.settings === undefined
      ? []
      : settingDifferences(settingsIn(topology), cluster.settings).filter(({ outdated }) => !outdated)
  const settings = differences(after)
    .filter(({ name, file }) => !differences(before).some((old) => old.name === name && old.file === file))
    .map(
      ({ name, file, world }) => `${name} is ${world} in the cluster: first run "meridian config set ${name} ${file}"`,
    )
  // The file was checked only against its own lease, which need not be the cluster's.
  const hasNewRenewal = before !== undefined && before.timing.regionRenewMs !== after.timing.regionRenewMs
  const renewal = hasNewRenewal ? cluster.settings && settingsComplaint(cluster.settings, after) : undefined
  return [
    ...(cluster.name === undefined || cluster.name === after.name ? [] : [`the cluster has "name: ${cluster.name}"`]),
    ...(cluster.hasTls === (after.tls !== undefined)
      ? []
      : [cluster.hasTls ? 'the cluster uses TLS' : 'the cluster uses plain text: write "tls: insecure"']),
    ...regions,
    ...voters,
    ...databases,
    ...settings,
    ...(renewal === undefined ? [] : [renewal]),
  ]
}

const agentsOf = ({ regions }: Topology): ReadonlySet<string> =>
  new Set(regions.flatMap(({ id, postgres = [] }) => postgres.map(({ pool }) => agentName(id, pool))))
