import { canRun, checkRelease, isOlderVersion, RELEASE, formatMs, MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { OperationContext } from '../context.ts'
import { UpgradeRun } from './upgrade-run.ts'
import type { RegionPlan, UpgradeTools } from './upgrade-run.ts'

export interface UpgradeOrder {
  readonly version: string
  /** In this order. Empty: all. */
  readonly regions: readonly string[]
  /** Go on if ranges cannot leave a region that takes no writes while it restarts. */
  readonly acceptSilence: boolean
}

export interface UpgradePlan {
  readonly version: string
  readonly regions: readonly RegionPlan[]
  /** Why the upgrade cannot begin now, in words. */
  readonly forbids: readonly string[]
  /** Voters of regions that run nothing else. */
  readonly witnesses: readonly string[]
}

export interface UpgradeResult {
  readonly version: string
  readonly upgraded: readonly { readonly region: string; readonly address: string; readonly tookMs: number }[]
  /** How many ranges did not come back to their region. */
  readonly left: number
}

/** What `upgradeCluster` would do. It changes nothing. @throws MeridianError VERSION_MISMATCH, REGION_UNKNOWN */
export async function planUpgrade(order: UpgradeOrder, context: OperationContext): Promise<UpgradePlan> {
  const { version } = order
  const upgrade = new UpgradeRun(context, version)
  const regions = await checkedRegions(order, upgrade)
  const [forbids, witnesses] = await Promise.all([upgrade.forbids(), upgrade.witnesses()])
  return { version, regions: await Promise.all(regions.map((each) => upgrade.plan(each))), forbids, witnesses }
}

/**
 * Upgrades one machine after the other. Run again, it goes on where it was. The client needs the global map.
 *
 * @throws MeridianError as `planUpgrade`; UNAVAILABLE when the cluster is not healthy, or a machine does not come back
 */
export async function upgradeCluster(
  order: UpgradeOrder,
  context: OperationContext & UpgradeTools,
): Promise<UpgradeResult> {
  const { version, acceptSilence } = order
  const { report } = context
  const upgrade = new UpgradeRun(context, version)
  const regions = await checkedRegions(order, upgrade)
  const upgraded: { region: string; address: string; tookMs: number }[] = []
  let left = 0
  try {
    for (const region of regions) {
      const plan = await upgrade.plan(region)
      if (plan.due.length > 0) await upgrade.prepare(plan, acceptSilence, context)
      for (const machine of plan.due) {
        const { address } = machine
        const tookMs = await upgrade.upgrade(machine, region, context)
        upgraded.push({ region, address, tookMs })
        report.note(`${address} of ${region} runs ${version}, after ${formatMs(tookMs)}`)
      }
      left += await upgrade.finish(region, context)
    }
  } catch (error) {
    report.note('to go on, run the same command again; to go back, also pass --to with the version before')
    throw error
  }
  return { version, upgraded, left }
}

async function checkedRegions(
  { version, regions: named }: UpgradeOrder,
  upgrade: UpgradeRun,
): Promise<readonly RegionId[]> {
  const { clusterVersion, processes } = await upgrade.releases()
  if (!canRun(version, clusterVersion)) {
    const text = `${version} cannot run here: the cluster version is ${clusterVersion}, and "upgrade finalize" is for good`
    throw new MeridianError('VERSION_MISMATCH', text)
  }
  if (!isOlderVersion(version, RELEASE.version)) checkRelease({ ...RELEASE, version, format: Infinity }, clusterVersion)
  const known = new Set(processes.map(({ region }) => region))
  const unknown = named.find((region) => !known.has(region))
  if (unknown !== undefined) throw new MeridianError('REGION_UNKNOWN', `There is no region ${unknown}.`)
  return [...(named.length > 0 ? named : known)].map(regionId)
}
