import type { OpenTopologySource } from '@meridian/deploy'
import { silentLogger } from '@meridian/loop'
import { TopologyServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { openTls } from '../../connection/open-tls.ts'

const ANSWER_MS_MAX = 5000

/** For `region up`. */
export const openTopologySource: OpenTopologySource = async ({ certificate, hosts }) => {
  await using opened = new AsyncDisposableStack()
  const tls = certificate === undefined ? undefined : opened.use(await openTls(certificate, silentLogger))
  const pool = opened.use(new ChannelPool({ hosts, tls }))
  const owned = opened.move()
  return {
    ask: (server, knownRevision, signal) =>
      clientOf(TopologyServiceDefinition, pool.channel(server)).getTopology(
        { knownRevision },
        { timeoutMs: ANSWER_MS_MAX, signal },
      ),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
