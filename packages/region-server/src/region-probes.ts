import type { AskAboutSilence, RegionProbes } from '@meridian/global'
import { RegionServiceDefinition } from '@meridian/protocol'
import { clientOf, isRunning } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { anyServer } from './any-server.ts'
import type { ServerParts } from './server-parts.ts'

/** Enough to open a connection with TLS to the other side of the earth, ms. */
const PROBE_MS_MAX = 2000
const ASKED_MS_MAX = 8000
/** Most nodes that are called. */
const NODES_MAX = 64

/** Finds out whether anything of a region runs. Its nodes count too: they serve until their leases end, also without a server. */
export function regionProbes(
  { region: own, globalView, nodesOf }: Pick<ServerParts, 'region' | 'globalView' | 'nodesOf'>,
  pool: ChannelPool,
): RegionProbes {
  const serversOf = (region: RegionId) => globalView.regions.get(region)?.servers ?? []
  return {
    own,
    fromHere: async (region) => {
      const nodes = [...(nodesOf(region) ?? [])].filter(({ status }) => status === 'up')
      // Not the first ones: they may all be in one zone.
      const spread = nodes.filter((_, i) => i % Math.ceil(nodes.length / NODES_MAX) === 0)
      const addresses = [...serversOf(region), ...spread.map(({ address }) => address)]
      const running = await Promise.all(addresses.map((address) => isRunning(pool.channel(address), PROBE_MS_MAX)))
      return addresses.filter((_, i) => running[i])
    },
    from: (asked, region, signal) =>
      anyServer(asked, serversOf(asked), async (address) => {
        const client = clientOf(RegionServiceDefinition, pool.channel(address))
        return (await client.probeRegion({ region }, { timeoutMs: ASKED_MS_MAX, signal })).answering
      }),
  }
}

/** One server that confirms is enough: another one may have just started. */
export const silenceQuestions =
  ({ globalView }: Pick<ServerParts, 'globalView'>, pool: ChannelPool): AskAboutSilence =>
  (asked, silence, signal) =>
    anyServer(asked, globalView.regions.get(asked)?.servers ?? [], async (address) => {
      const client = clientOf(RegionServiceDefinition, pool.channel(address))
      const { isSilent } = await client.confirmSilence(silence, { timeoutMs: PROBE_MS_MAX, signal })
      if (!isSilent) throw new MeridianError('REGION_BUSY', `${address} does not find ${silence.region} silent`)
    })
