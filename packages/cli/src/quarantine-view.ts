import type { MeridianClient } from '@meridian/client'
import { isMeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { QuarantinedShard, SilentNode } from './print/quarantine.ts'
import type { CommandContext } from './program.ts'

/** A node that needs longer is shown as one that gave no answer, ms. */
const ANSWER_MS_MAX = 5000

export interface Quarantine {
  readonly shards: readonly QuarantinedShard[]
  readonly silent: readonly SilentNode[]
}

/** What the nodes of these regions have in quarantine. */
export async function quarantineIn(
  context: CommandContext,
  client: MeridianClient,
  regions: readonly RegionId[],
): Promise<Quarantine> {
  const { map } = client.router
  const nodes = regions.flatMap((region) =>
    map
      .region(region)
      .nodes.values()
      .map(({ nodeId: node, address, duty }) => ({ region, node, address, duty })),
  )
  const shards: QuarantinedShard[] = []
  const silent: SilentNode[] = []
  await Promise.all(
    nodes.map(async ({ region, node, address, duty }) => {
      try {
        for (const { shardId, quarantinedEntries } of await client.nodes.positions(address, nodeCall(context))) {
          if (quarantinedEntries > 0n) shards.push({ region, node, shardId, entries: quarantinedEntries })
        }
      } catch (error) {
        context.signal.throwIfAborted()
        if (!isMeridianError(error)) throw error
        // A decommissioned node is not expected to answer.
        if (duty !== 'decommissioned') silent.push({ region, node, error: `${error.code}: ${error.message}` })
      }
    }),
  )
  const order = (a: SilentNode | QuarantinedShard): string => `${a.region} ${a.node}`
  return {
    shards: shards.toSorted((a, b) => order(a).localeCompare(order(b)) || a.shardId.localeCompare(b.shardId)),
    silent: silent.toSorted((a, b) => order(a).localeCompare(order(b))),
  }
}

export function nodeCall({ options, signal }: CommandContext) {
  return { timeoutMs: Math.min(options.timeoutMs, ANSWER_MS_MAX), signal }
}
