import type { NodePlace, TransferPage, TransferPorts } from '@meridian/global'
import { fromWireToken } from '@meridian/protocol'
import type { OtherRegions, RegionView } from '@meridian/region'
import type { Router } from '@meridian/router'
import type { ChannelPool } from '@meridian/rpc'
import { shardClient } from '@meridian/rpc'
import { parseShardId } from '@meridian/topology'
import type { NodeId, Page, RegionId } from '@meridian/topology'
import { askLogPositions, HELD_MS } from './node-positions.ts'
import { regionSights } from '../region-sights.ts'

export interface TransferSources {
  readonly region: RegionId
  readonly regionView: RegionView
  readonly router: Pick<Router, 'map'>
  readonly others: Pick<OtherRegions, 'subscribe'>
  readonly pool: ChannelPool
}

/** Longest wait for one node's answer, ms. The driver has a shorter limit. */
const ASKED_MS_MAX = 5000
const OBSTACLE_CHARS_MAX = 500

/** Gives the driver of transfers the pages of all regions and a way to ask their nodes. */
export function transferPorts({ region, regionView, router, others, pool }: TransferSources): TransferPorts {
  const sightOf = regionSights({ region, regionView, router })
  return {
    page: (range, where) => {
      const { page, addressOf } = sightOf(where)
      return shown(page(range), addressOf)
    },
    subscribe: (listener) => {
      const ends = [regionView.subscribe(listener), others.subscribe(listener)]
      return () => {
        for (const end of ends) end()
      }
    },
    askBarriers: async ({ address }, operation, shards, signal) => {
      if (address === '') return []
      const request = { operation, shardIds: [...shards], waitMs: HELD_MS }
      const { barriers } = await shardClient(pool.channel(address)).getBarriers(request, {
        timeoutMs: ASKED_MS_MAX,
        signal,
      })
      return barriers.map(({ shardId, token, index }) => ({
        shardId: parseShardId(shardId),
        token: fromWireToken(token),
        index,
      }))
    },
    askPositions: async ({ address }, shards, signal, awaited, compareFor) => {
      if (address === '') return []
      const positions = await askLogPositions(pool, address, shards, signal, awaited, compareFor)
      return positions.map(({ shardId, lastIndex, lastToken, commitIndex, installing, ...told }) => ({
        shardId: parseShardId(shardId),
        lastIndex,
        lastToken: fromWireToken(lastToken),
        commitIndex,
        installing,
        behindMs: told.behindMs,
        writingMs: told.writingMs,
        copiedBytes: told.copiedBytes,
        totalBytes: told.totalBytes,
        comparison: told.comparison,
        obstacle: told.obstacle ? shownText(told.obstacle) : undefined,
      }))
    },
  }
}

/** A node's words go into the journal and to terminals. */
export const shownText = (text: string, charsMax = OBSTACLE_CHARS_MAX): string =>
  text
    .slice(0, charsMax)
    .toWellFormed()
    .replaceAll(/\p{C}+/gu, ' ')

/** Nodes without a known address cannot be asked. They count as silent. */
function shown(page: Page | undefined, addressOf: (node: NodeId) => string | undefined): TransferPage | undefined {
  if (page === undefined) return undefined
  const place = (nodeId: NodeId): NodePlace => ({ nodeId, address: addressOf(nodeId) ?? '' })
  return {
    role: page.role,
    generation: page.generation,
    frozenFor: page.freeze?.operation,
    shards: page.shards.map((shard) => ({
      shardId: shard.shardId,
      leader: shard.status === 'assigned' ? place(shard.leader) : undefined,
      replicas: shard.replicas.map(place),
    })),
  }
}
