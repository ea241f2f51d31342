import { isMeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

/** Each method returns the addresses of the servers and nodes of `region` that answer. */
export interface RegionProbes {
  /** The region of this server. */
  readonly own: RegionId
  fromHere(region: RegionId): Promise<readonly string[]>
  /** @throws MeridianError if no server of `asked` tells it */
  from(asked: RegionId, region: RegionId, signal: AbortSignal): Promise<readonly string[]>
}

/**
 * Why a region does not count as silent. Undefined if nothing of it answers here or in another region, and one other region
 * has said so. If there is none that could, this region decides alone.
 *
 * @param renewing the regions that renew their leases
 */
export async function doubtAboutSilence(
  probes: RegionProbes,
  region: RegionId,
  renewing: readonly RegionId[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const ask = async (by: RegionId) => {
    try {
      return { by, heard: await (by === probes.own ? probes.fromHere(region) : probes.from(by, region, signal)) }
    } catch (error) {
      signal.throwIfAborted()
      if (!isMeridianError(error)) throw error
      return { by }
    }
  }
  const others = renewing.filter((each) => each !== region && each !== probes.own)
  const reports = await Promise.all([probes.own, ...others].map(ask))
  for (const { by, heard: [address] = [] } of reports)
    if (address !== undefined) return `${region} still runs: ${address} answers ${by}`
  if (others.length === 0 || reports.some(({ by, heard }) => by !== probes.own && heard !== undefined)) return undefined
  return `no second region confirms that ${region} is silent: no answer from ${others.join(', ')}`
}
