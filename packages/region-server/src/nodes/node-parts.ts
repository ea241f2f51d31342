import { LinkedAbort } from '@meridian/loop'
import type { Clock, LoopScope } from '@meridian/loop'
import { RelayServiceDefinition } from '@meridian/protocol'
import { Relay } from '@meridian/region'
import type { Assignments, RegionalParts, RegionController } from '@meridian/region'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'

export interface NodeSources {
  readonly controller: RegionController
  readonly assignments: Assignments
  readonly pool: ChannelPool
  readonly clock: Clock
  readonly scope: LoopScope
  /** Aborts when the server begins to stop. */
  readonly closing: AbortSignal
}

/** What a server does for the nodes that are connected to it, whether or not it is the controller. */
export function nodeParts(sources: NodeSources): Pick<RegionalParts, 'relay' | 'assignments'> {
  const { assignments, pool, closing } = sources
  const relay = new Relay({
    ...sources,
    send: (address, request, timeoutMs, signal) =>
      clientOf(RelayServiceDefinition, pool.channel(address)).relay(request, { timeoutMs, signal }),
  })
  return {
    relay,
    assignments: async function* (node, abort, digest) {
      using either = new LinkedAbort(abort, closing)
      try {
        yield* assignments.follow(node, either.signal, digest)
      } finally {
        if (abort.aborted && !closing.aborted) relay.lost(node)
      }
    },
  }
}
