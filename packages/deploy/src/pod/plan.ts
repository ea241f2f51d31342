import { join } from 'node:path'
import { placeOf } from '../certs/keeper/entitlements.ts'
import { planProcesses } from '../formats/deployment.ts'
import type { PlannedProcess } from '../formats/planned-process.ts'
import { POD_PREFIX } from '../region-pods.ts'
import { render } from '../render.ts'
import { regionOf } from '../topology-checks.ts'
import type { Topology } from '../topology.ts'
import { POD } from './paths.ts'

export interface PodPlan {
  /** Of the machine that the pod is. */
  readonly folder: string
  /** The last is the one that the pod is for. */
  readonly processes: readonly PlannedProcess[]
  /** The addresses of the other pods of its StatefulSet. */
  readonly siblings: readonly string[]
}

const setOf = (pod: string): string => pod.replace(/-\d+$/, '')

/** What the pod with this name runs. @throws MeridianError REGION_UNKNOWN */
export function planPod(topology: Topology, region: string, pod: string): PodPlan {
  const { witness, hosts } = regionOf(topology, region)
  const { folder } = placeOf(topology, witness ? region : `${region}/${pod.slice(POD_PREFIX.length)}`).machine
  const where = { folder, configDir: join(POD.rendered, folder), dataDir: POD.data }
  return {
    folder,
    processes: planProcesses(topology, render(topology), where).processes,
    siblings: hosts.flatMap(({ inside = '' }) => (inside !== pod && setOf(inside) === setOf(pod) ? inside : [])),
  }
}

/** The topology in which the certificates of a pod have these names too. Only the chart knows the namespace. */
export const withAliases = (topology: Topology, pod: string, aliases: readonly string[]): Topology => ({
  ...topology,
  regions: topology.regions.map((region) => ({
    ...region,
    hosts: region.hosts.map((host) => (host.inside === pod ? { ...host, aliases } : host)),
  })),
})
