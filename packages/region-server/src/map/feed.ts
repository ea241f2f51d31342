import { RpcSnapshotSource } from '@meridian/client'
import { formatTimestamp } from '@meridian/hlc'
import type { HybridClock } from '@meridian/hlc'
import { Router } from '@meridian/router'
import type { ChannelPool } from '@meridian/rpc'
import { streamRegion } from '@meridian/topology'
import type { StreamId } from '@meridian/topology'
import { stampOrLast } from '../clock/stamp-or-last.ts'
import { gatedBus } from '../faults/gated-ports.ts'
import type { RegionServerOptions } from '../region-server.ts'
import type { ServerParts } from '../server-parts.ts'
import type { Tiers } from '../start/tiers.ts'
import { compositeSource } from './composite-source.ts'
import { FollowerRegistry } from './follower-registry.ts'
import { FedRegions } from './other-regions.ts'
import { publish } from './publish.ts'

export interface Feed {
  readonly router: Router
  readonly others: FedRegions
  readonly parts: Pick<
    ServerParts,
    'followers' | 'globalIncarnation' | 'snapshot' | 'signatures' | 'reports' | 'hasBus'
  >
  /** Publishes both tiers to all regions, until `signal` aborts. */
  readonly publish: (signal: AbortSignal) => Promise<void>
}

/** The map: what this server publishes of its tiers, and what it receives from the other regions. */
export async function openFeed(
  { config, place, ports, log }: RegionServerOptions,
  { globalStore, regionStore, globalView, globalStream, regionStream, faultGate }: Tiers,
  pool: ChannelPool,
  hlc: HybridClock,
  running: AsyncDisposableStack,
): Promise<Feed> {
  const { clock, random, signatures } = ports
  const bus = running.use(gatedBus(await ports.openBus(() => faultGate.isCut), faultGate))
  const ownSnapshot = (stream: StreamId) =>
    [globalStream, regionStream].find((tier) => tier.stream === stream)?.snapshot()
  const elsewhere = (stream: StreamId): readonly string[] => {
    const region = streamRegion(stream)
    return (region && globalView.regions.get(region)?.servers) ?? []
  }
  const router = running.use(
    new Router({
      bus,
      source: compositeSource(ownSnapshot, {
        fetch: (stream, abort) =>
          new RpcSnapshotSource(pool, () => elsewhere(stream), clock, signatures).fetch(stream, abort),
      }),
      clock,
      hlc,
      log: log.child({ component: 'router' }),
      random,
    }),
  )
  return {
    router,
    others: running.use(new FedRegions(config.region, router)),
    parts: {
      followers: new FollowerRegistry(clock.nowMs()),
      globalIncarnation: globalStream.incarnation,
      snapshot: (stream) => ownSnapshot(stream) ?? router.follower(stream)?.view.snapshot(),
      signatures,
      hasBus: () => bus.connected,
      reports: () => router.reports(),
    },
    publish: (signal) =>
      publish(
        [
          { tier: globalStream, store: globalStore },
          { tier: regionStream, store: regionStore },
        ],
        {
          bus,
          clock,
          log: log.child({ component: 'publisher' }),
          stamp: () => formatTimestamp(stampOrLast(hlc)),
          // After a failure, the stamp itself tries again.
          prepareStamp: () => hlc.raiseCeiling().catch(() => {}),
          publisher: place.advertise,
        },
        signal,
      ),
  }
}
