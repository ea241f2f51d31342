import { checkRegionLease } from '@meridian/agent/fence'
import type { DoorLeases } from '@meridian/agent/fence'
import type { Clock } from '@meridian/loop'
import type { Token } from '@meridian/topology'
import { NODE_LIMITS } from './node-config.ts'
import type { ShardHost } from './shard-host.ts'

/** Pause between two looks at the region lease, ms. It comes within one call inside the region. */
const LEASE_EVERY_MS = 5

/**
 * A client in another region may hear before this node that the range has come here. Its request then has the next generation, and
 * waits until the node has started to lead, or knows who does. The request is checked after that like every other.
 *
 * @returns undefined if there is nothing to wait for
 */
export function untilOwner(
  { clock, leases }: { readonly clock: Clock; readonly leases: DoorLeases },
  host: ShardHost | undefined,
  token: Token,
): Promise<void> | undefined {
  if (host?.newest?.role !== 'standby' || token.generation !== host.newest.token.generation + 1n) return undefined
  const lacksLease = ({ view }: ShardHost): boolean =>
    view?.role === 'serving' && !checkRegionLease(view.newest, leases.region, clock.nowMs()).admitted
  const wait = async (): Promise<void> => {
    await host.held.until(() => (host.newest?.token.generation ?? 0n) >= token.generation, NODE_LIMITS.heldMsMax)
    await host.starting
    const untilMs = clock.nowMs() + NODE_LIMITS.holdWritesMs
    while (lacksLease(host) && clock.nowMs() < untilMs) await clock.sleep(LEASE_EVERY_MS)
  }
  return wait()
}
