// A program for a host of its own: tries the attacks of the first table in docs/internals/attacks.md. Prints a row for each certificate.
import { splitHostPort } from '@meridian/deploy'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import {
  AppendRequest,
  NodeServiceDefinition,
  RegionServiceDefinition,
  RenewNodeRequest,
  ReplicaServiceDefinition,
} from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import type { MessageType } from '@meridian/rpc'
import { identityIn, isMeridianError } from '@meridian/topology'
import { probe } from './listener-probe.ts'

export interface MainAttacks {
  /** Of the stolen certificates. */
  readonly folders: readonly string[]
  /** `host:port` of processes in `region`. */
  readonly at: Readonly<Record<'globalEtcd' | 'nats' | 'server' | 'node', string>>
  readonly region: string
  /** Another node than the stolen one. */
  readonly nodeId: string
  /** A shard that has a replica at `at.node`, and that the stolen node does not lead. */
  readonly shardId: string
  readonly token: { readonly generation: number; readonly epoch: number }
}

const call = { timeoutMs: 20_000 }
const HUGE = 2n ** 62n
const NOTHING = new Uint8Array()
/** Among the keys of the map, but of no range: the test still needs the world. */
const KEY = Buffer.from('/range/none')
const oneKey: MessageType<object> = {
  encode: () => ({ finish: () => Uint8Array.of(10, KEY.length, ...KEY) }),
  decode: () => ({}),
}
const EtcdDefinition = {
  fullName: 'etcdserverpb.KV',
  methods: {
    deleteRange: {
      name: 'DeleteRange',
      requestType: oneKey,
      requestStream: false,
      responseType: oneKey,
      responseStream: false,
    },
  },
} as const

const outcomeOf = (answer: Promise<object | string>): Promise<string> =>
  answer.then(
    (told) => (typeof told === 'string' ? told : 'succeeds'),
    (error: unknown) => {
      if (!isMeridianError(error)) throw error
      return error.code === 'UNAVAILABLE' || error.code === 'OUTCOME_UNKNOWN' ? 'closed' : error.code
    },
  )

async function attack({ at, region, nodeId, shardId, token }: MainAttacks, folder: string): Promise<readonly string[]> {
  using tls = await TlsIdentity.open(folder, silentLogger)
  await using pool = new ChannelPool({ tls })
  const from = identityIn(tls.names)?.name ?? ''
  const replica = clientOf(ReplicaServiceDefinition, pool.channel(at.node))
  const server = pool.channel(at.server)
  const current = { generation: BigInt(token.generation), epoch: BigInt(token.epoch) }
  const failover = { region, reason: '', poweredOff: true, evenAlive: true, evenStranded: true, dryRun: false }
  const answers = [
    clientOf(EtcdDefinition, pool.channel(at.globalEtcd)).deleteRange({}, call),
    replica
      .seal({ shardId, from, token: { generation: HUGE, epoch: 1n } }, call)
      .then(({ promised }) => (promised?.generation === HUGE ? 'succeeds' : 'not promised')),
    replica.append({ ...AppendRequest.decode(NOTHING), shardId, from, token: current }, call),
    clientOf(RegionServiceDefinition, server).failOverRegion(failover, call),
    clientOf(NodeServiceDefinition, server).renewNode(
      { ...RenewNodeRequest.decode(NOTHING), nodeId, nodeEpoch: 1n },
      call,
    ),
    probe({ what: 'feed', kind: 'nats-publish', ...splitHostPort(at.nats) }, { folder }).then(({ served }) =>
      served ? 'succeeds' : 'refused',
    ),
  ]
  return await Promise.all(answers.map(outcomeOf))
}

const order: MainAttacks = JSON.parse(process.argv[2] ?? '')
const rows: (readonly string[])[] = []
for (const folder of order.folders) rows.push(await attack(order, folder))
process.stdout.write(JSON.stringify(rows))
