import { Agent as PlainAgent, get as plainGet } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { Agent, get } from 'node:https'
import { json } from 'node:stream/consumers'
import { waitUntil } from '@meridian/drill/wait-until'
import { ClusterServiceDefinition, OwnershipServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { httpAddressOf, keyOfText } from '@meridian/topology'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { KEYSPACE, OutageWorld } from './outage-world.ts'
import type { OutageOptions } from './outage-world.ts'

/** Pairs that are not counted: the server loads its routes at the first request, and code is compiled while it runs. */
const WARM_UP = 300
/** Keeps one caller below its limit of 2,000 calls about the map per second, ms. */
const PAUSE_MS = 2
const SHARDS = 100
const CALL = { timeoutMs: 10_000 }

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0

/** Asks one server the same by gRPC and by REST, in turns, each over one open connection. */
export async function runApiCost(options: OutageOptions & { readonly samples: number }): Promise<SpeedLine[]> {
  const { clock, signal, samples } = options
  await using world = await OutageWorld.open(options)
  const [home] = world.world.regions
  const [server] = home?.servers ?? []
  if (home === undefined || server === undefined) throw new Error('assertion: a whole cluster')
  await world.createRanges(home.id, undefined, 1, SHARDS)
  await waitUntil(options, 'a leader', () => world.client(home.id).router.route(KEYSPACE, keyOfText('key')).ok)
  const { tls, hosts } = home
  await using pool = new ChannelPool({ hosts, tls })
  using open = new DisposableStack()
  const agent = tls === undefined ? new PlainAgent({ keepAlive: true }) : new Agent({ ...tls.pems, keepAlive: true })
  open.defer(() => agent.destroy())
  const port = httpAddressOf(server).replace(/^.*:/, '')
  const rest = async (path: string): Promise<void> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const send = tls === undefined ? plainGet : get
      send({ host: '127.0.0.1', port, path, agent }, resolve).on('error', reject)
    })
    const body = await json(response)
    if (response.statusCode !== 200) throw new Error(`GET ${path}: ${JSON.stringify(body)}`)
  }
  const ownership = clientOf(OwnershipServiceDefinition, pool.channel(server))
  const cluster = clientOf(ClusterServiceDefinition, pool.channel(server))

  const compare = async (call: string, path: string, grpc: () => Promise<unknown>): Promise<SpeedLine> => {
    const byGrpc = { send: grpc, tookMs: [] as number[] }
    const byRest = { send: () => rest(path), tookMs: [] as number[] }
    for (let pair = -WARM_UP; pair < samples; pair += 1) {
      for (const { send, tookMs } of pair % 2 === 0 ? [byGrpc, byRest] : [byRest, byGrpc]) {
        const fromMs = clock.nowMs()
        await send()
        if (pair >= 0) tookMs.push(clock.nowMs() - fromMs)
      }
      await clock.sleep(PAUSE_MS, signal)
    }
    return speedLine(`${call} by REST, p50`, 'ms', median(byRest.tookMs), { above: 1 }, ['gRPC', median(byGrpc.tookMs)])
  }
  return [
    await compare('the range of a key', `/v1/keyspaces/${KEYSPACE}/ranges:lookup?key=key&local=true`, () =>
      ownership.lookupRange({ keyspace: KEYSPACE, key: Buffer.from('key'), local: true }, CALL),
    ),
    await compare(`${SHARDS} shards`, `/shards?page_size=${SHARDS}`, () =>
      cluster.listShards({ keyspace: '', region: '', nodeId: '', pageSize: SHARDS, pageToken: '' }, CALL),
    ),
  ]
}
