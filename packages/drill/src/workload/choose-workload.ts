import type { CommandContext } from '@meridian/cli'
import { tenantTypeOf } from '@meridian/topology'
import type { Drill } from '../file/drill-file.ts'
import type { Cluster } from '../run/cluster.ts'
import { findProxies } from './postgres/proxies.ts'

/** Replaces the kind `auto`. @param cluster undefined: for a lab that is yet to start */
export async function withWorkloadFor(context: CommandContext, drill: Drill, cluster?: Cluster): Promise<Drill> {
  const { workload } = drill
  if (workload.kind !== 'auto') return drill
  const isPostgres =
    workload.command !== undefined ||
    workload.writes === 'all' ||
    (cluster !== undefined && (await isOfPostgres(context, cluster)))
  return { ...drill, workload: { ...workload, kind: isPostgres ? 'postgres' : 'registers' } }
}

/** Without known proxies, reference nodes are the only way to measure. */
async function isOfPostgres({ options, terminal }: CommandContext, cluster: Cluster): Promise<boolean> {
  if ((await findProxies(options)).all.length > 0) return true
  const nodes = cluster.regions.flatMap((region) => [...cluster.at(region).router.map.region(region).nodes.values()])
  const ranges = cluster.at(cluster.informant).router.map.global.ranges.list()
  if (!ranges.some((range) => range.start === '' && tenantTypeOf(nodes, range) !== undefined)) return false
  if (nodes.every(({ pool }) => pool !== undefined)) return true
  terminal.note('no PostgreSQL proxy is known, so the workload writes to the reference nodes')
  return false
}
