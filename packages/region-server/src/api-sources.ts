import type { CallGate, ChannelPool } from '@meridian/rpc'
import { EMPTY_KEY } from '@meridian/topology'
import type { KeyspaceName, NodeRecord, RangeId, RegionId, ShardId } from '@meridian/topology'
import type { ServerParts } from './server-parts.ts'

/** What the HTTP API takes from its server. The functions throw MeridianError UNAVAILABLE while the server starts. */
export interface ApiSources {
  readonly gate: CallGate
  /** For the calls that it forwards. */
  readonly pool: ChannelPool
  readonly serversOf: (region: string) => readonly string[] | undefined
  readonly nodeOf: (id: string) => NodeRecord | undefined
  readonly ownerOf: (range: number) => RegionId | undefined
  readonly ownerOfShard: (id: string) => RegionId | undefined
  readonly hasIntegerKeys: (keyspace: string) => boolean
  readonly issuer: () => Exclude<ServerParts['globalView']['access'], string>['issuer']
}

export interface OpenedApi extends AsyncDisposable {
  notes(): readonly string[]
}

/** Names come from requests. One that is not valid is just not found. */
export const apiSources = (gate: CallGate, pool: ChannelPool, parts: () => ServerParts): ApiSources => ({
  gate,
  pool,
  serversOf: (region) => parts().globalView.regions.get(region as RegionId)?.servers,
  nodeOf: (id) => {
    const { region: own, globalView, nodesOf } = parts()
    for (const region of new Set([own, ...globalView.regions.keys()]))
      for (const node of nodesOf(region) ?? []) if (node.nodeId === id) return node
    return undefined
  },
  ownerOf: (range) => parts().globalView.range(range as RangeId)?.owner,
  ownerOfShard: (id) => parts().inventory.findShard(id as ShardId)?.range.owner,
  hasIntegerKeys: (keyspace) =>
    parts().globalView.ranges.find(keyspace as KeyspaceName, EMPTY_KEY)?.integerKeys === true,
  issuer: () => {
    const { access } = parts().globalView
    return access === 'unreadable' ? undefined : access.issuer
  },
})
