import { TopologyServiceDefinition } from '@meridian/protocol'
import { implement, isRunning } from '@meridian/rpc'
import { growMembers } from '../topology/grow-members.ts'
import type { GrowthMeans } from '../topology/grow-members.ts'
import { topologyHandlers } from '../topology/handlers.ts'
import { feature } from './feature.ts'

const ASK_MS_MAX = 2000

/** The record that machines follow, and the etcd members that it names. */
export const topology = feature({
  open: ({ region, globalStore, regionStore, globalView, clock }, { aside, pool, log }) => {
    const answers = (server: string) => isRunning(pool.channel(server), ASK_MS_MAX)
    const growing = (duty: string, store: GrowthMeans['store'], isOurs: GrowthMeans['isOurs']) =>
      aside(duty, (_, ended) => growMembers({ store, isOurs, globalStore, globalView, answers, clock, log }, ended))
    return {
      globalDuties: [growing('new voters', globalStore, ({ tier }) => tier === 'global')],
      regionalDuties: [
        growing('new etcd members', regionStore, (member) => member.tier === 'regional' && member.region === region),
      ],
    }
  },
  services: (parts, _, { config }) => [
    implement(TopologyServiceDefinition, topologyHandlers(parts, config.tls !== undefined)),
  ],
})
