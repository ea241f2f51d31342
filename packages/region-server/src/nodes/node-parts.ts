import { LinkedAbort } from '@meridian/loop'
import type { Clock, LoopScope } from '@meridian/loop'
import { RelayServiceDefinition } from '@meridian/protocol'
import { Relay } from '@meridian/region'
import type { Assignments, RegionalParts, RegionController } from '@meridian/region'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import { spreadMsFor } from './handshake-pace.ts'

/** The longest time that a server takes to send its nodes away, ms. Supervisors wait 30 s for its end. */
const DISMISSAL_MS_MAX = 20_000
const DISMISS_EVERY_MS = 50
/** For the last nodes to connect elsewhere, ms. */
const LINGER_MS = 1000

export interface NodeSources {
  readonly controller: RegionController
  readonly assignments: Pick<Assignments, 'follow'>
  readonly pool: ChannelPool
  readonly clock: Clock
  readonly scope: LoopScope
  /** Aborts when the server stops answering. */
  readonly closing: AbortSignal
}

export interface NodeParts extends Pick<RegionalParts, 'relay' | 'assignments'> {
  /**
   * Before a stop: ends the streams of many nodes one after the other, and takes no new ones. Each node goes to another server, and
   * renews here until it has got there. All at once, their handshakes would take longer than their leases.
   */
  readonly dismissNodes: () => Promise<void>
}

/** What a server does for the nodes that are connected to it, whether or not it is the controller. */
export function nodeParts(sources: NodeSources): NodeParts {
  const { assignments, pool, clock, closing } = sources
  const relay = new Relay({
    ...sources,
    send: (address, request, timeoutMs, signal) =>
      clientOf(RelayServiceDefinition, pool.channel(address)).relay(request, { timeoutMs, signal }),
  })
  const streams = new Set<LinkedAbort>()
  let leaving: MeridianError | undefined
  return {
    relay,
    assignments: async function* (node, abort, digest) {
      if (leaving !== undefined) throw leaving
      using stream = new LinkedAbort(abort, closing)
      streams.add(stream)
      try {
        yield* assignments.follow(node, stream.signal, digest)
      } finally {
        if (streams.delete(stream) && abort.aborted && !closing.aborted) relay.lost(node)
      }
    },
    dismissNodes: async () => {
      const tookMs = Math.min(DISMISSAL_MS_MAX, spreadMsFor(streams.size))
      if (tookMs === 0) return
      leaving = new MeridianError('UNAVAILABLE', 'the server is shutting down')
      const [all, beganMs] = [[...streams], clock.nowMs()]
      for (const [at, stream] of all.entries()) {
        while (clock.nowMs() - beganMs < (tookMs * at) / all.length) await clock.sleep(DISMISS_EVERY_MS)
        streams.delete(stream)
        stream.abort(leaving)
      }
      await clock.sleep(LINGER_MS)
    },
  }
}
