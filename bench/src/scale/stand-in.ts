import { silentLogger, systemClock, TlsIdentity } from '@meridian/loop'
import { RelayServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import type { Fleet } from './fleet.ts'
import type { LargeRegion } from './region.ts'

const EVERY_MS = 3000
const CALL_MS = 4000

/**
 * Runs `work`, and meanwhile renews for the nodes that have no lease, as one of the servers would for its own. It is only for the
 * set-up: if all nodes share a machine with the servers, they need longer to connect and fetch their shards than a region waits.
 */
export async function standingIn<T>(region: LargeRegion, fleet: Fleet, work: () => Promise<T>): Promise<T> {
  await using open = new AsyncDisposableStack()
  const tls = open.use(await TlsIdentity.open(region.certificateOf(region.servers[0] ?? ''), silentLogger))
  const pool = open.use(new ChannelPool({ tls }))
  const over = new AbortController()
  const renew = async (): Promise<never> => {
    for (; ; await systemClock.sleep(EVERY_MS, over.signal)) {
      const lives = (await fleet.ask('lives', true)).flat()
      const renewals = lives.map((life) => ({ ...life, appliedRevision: 0n, forgoesLease: false }))
      // Only the controller takes them. It grants no lease without assignments, but counts the nodes as alive.
      for (const address of region.addresses)
        clientOf(RelayServiceDefinition, pool.channel(address))
          .relay({ renewals, lostNodeIds: [] }, { timeoutMs: CALL_MS })
          .catch(() => {})
    }
  }
  const renewing = renew().catch(() => {})
  open.defer(() => renewing)
  open.defer(() => over.abort())
  return await work()
}
