import { join } from 'node:path'
import { TLS_FILES } from '@meridian/loop'
import { globalAccess, regionalAccess } from '../certs/etcd-access.ts'
import type { EtcdAccess } from '../certs/etcd-access.ts'
import { formatEnvFile } from '../env-file.ts'
import { hostPort } from '../host.ts'
import { hostFor, machinesOf, memberHostFor, nearestFirst, voterMachine } from '../machines.ts'
import type { Machine } from '../machines.ts'
import { tlsFolder } from '../tls-folder.ts'
import type { EtcdTier, Topology, TopologyRegion } from '../topology.ts'
import { countedFrom1, globalVoterName, portsOf, regionMemberName } from './layout.ts'

interface Member {
  readonly name: string
  readonly listenClient: string
  readonly advertiseClient: string
  readonly listenPeer: string
  readonly advertisePeer: string
  /** `name=peerUrl` of every member, in the same order everywhere, because etcd hashes it into the cluster id. */
  readonly cluster: string
  readonly token: string
  /** It waits for a cluster that runs, and never founds one. */
  readonly joins: boolean
  readonly tier: EtcdTier
  readonly dataDir: string | undefined
}

const url = ({ tls }: Topology, host: string, port: number): string =>
  `http${tls === undefined ? '' : 's'}://${hostPort(host, port)}`

/** Both ends of every connection show a certificate. etcd reads the files again for each connection. */
function tlsVariables({ tls }: Topology, name: string, access: EtcdAccess): Readonly<Record<string, string>> {
  if (tls === undefined) return {}
  const file = (each: keyof typeof TLS_FILES): string => join(tlsFolder(tls, name), TLS_FILES[each])
  return Object.fromEntries([
    ...['ETCD_', 'ETCD_PEER_'].flatMap((prefix) => [
      [`${prefix}CERT_FILE`, file('cert')],
      [`${prefix}KEY_FILE`, file('key')],
      [`${prefix}TRUSTED_CA_FILE`, file('ca')],
      [`${prefix}CLIENT_CERT_AUTH`, 'true'],
    ]),
    ['ETCD_CLIENT_CERT_ALLOWED_HOSTNAME', access.clients],
    ['ETCD_PEER_CERT_ALLOWED_HOSTNAME', access.peers],
    // Behind NAT or a load balancer, a peer calls from an address that its certificate lacks. The name above admits it.
    ['ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION', 'true'],
    ['ETCD_TLS_MIN_VERSION', 'TLS1.3'],
  ])
}

/** A commit is durable in etcd's log. By default, each renewal also rewrites several pages of the database file. */
const batches = (keys: number): Readonly<Record<string, string>> => ({
  ETCD_BACKEND_BATCH_INTERVAL: '5s',
  ETCD_BACKEND_BATCH_LIMIT: String(keys),
})

/** Environment of a region's voter of G. */
export function globalVoterEnv(
  header: string,
  topology: Topology,
  region: TopologyRegion,
  { address, listen }: Machine,
  dataRoot?: string,
): string {
  const ports = portsOf(topology, region)
  const peerUrl = (voter: TopologyRegion) =>
    url(topology, voterMachine(voter).address, portsOf(topology, voter).globalPeer)
  return etcdEnv(
    header,
    {
      name: region.id,
      listenClient: url(topology, listen, ports.globalClient),
      advertiseClient: url(topology, address, ports.globalClient),
      listenPeer: url(topology, listen, ports.globalPeer),
      advertisePeer: url(topology, address, ports.globalPeer),
      cluster: topology.regions
        .filter(({ voter }) => voter)
        .map((voter) => `${voter.id}=${peerUrl(voter)}`)
        .join(','),
      token: `${topology.name}-global`,
      joins: region.joins === true,
      tier: topology.etcd.global,
      dataDir: dataRoot === undefined ? undefined : `${dataRoot}/${globalVoterName(region.id)}`,
    },
    {
      ...tlsVariables(topology, globalVoterName(region.id), globalAccess(topology.name)),
      // Between distant regions a proposal takes several round trips. etcd's default threshold would warn about each
      // one.
      ETCD_WARNING_APPLY_DURATION: '1s',
      ETCD_WARNING_UNARY_REQUEST_DURATION: '2s',
      // `global recover` reads only the database file. A change of a range writes four keys, so it gets there at once.
      ...batches(4),
    },
  )
}

/** Environment of one member of E. */
export function regionMemberEnv(
  header: string,
  topology: Topology,
  region: TopologyRegion,
  machine: Machine,
  member: number,
  dataRoot?: string,
): string {
  const ports = portsOf(topology, region)
  const { memberListen: listen, memberAddress: address } = machine
  const name = regionMemberName(machine.name, member)
  return etcdEnv(
    header,
    {
      name,
      listenClient: url(topology, listen, ports.memberClient(member)),
      advertiseClient: url(topology, address, ports.memberClient(member)),
      listenPeer: url(topology, listen, ports.memberPeer(member)),
      advertisePeer: url(topology, address, ports.memberPeer(member)),
      cluster: membersOn(machinesOf(region))
        .map(
          ({ of, each }) =>
            `${regionMemberName(of.name, each)}=${url(topology, of.memberAddress, ports.memberPeer(each))}`,
        )
        .join(','),
      token: `${topology.name}-${region.id}`,
      joins: region.hosts.some((host) => host.name === machine.host && host.joins === true),
      tier: topology.etcd.regional,
      dataDir: dataRoot === undefined ? undefined : `${dataRoot}/${name}`,
    },
    {
      ...tlsVariables(topology, name, regionalAccess(topology.name, region.id)),
      ...batches(256),
    },
  )
}

const membersOn = (machines: readonly Machine[]) =>
  machines.flatMap((of) => countedFrom1(of.members).map((each) => ({ of, each })))

/** Client URL of the voter of `region`, for processes on `from`. */
export const voterUrl = (topology: Topology, region: TopologyRegion, from: Machine): string =>
  url(topology, hostFor(from, voterMachine(region)), portsOf(topology, region).globalClient)

/** Client URLs of the members of E, for processes on `from`. */
export const memberUrls = (topology: Topology, region: TopologyRegion, from: Machine): string[] =>
  membersOn(nearestFirst(from, region)).map(({ of, each }) =>
    url(topology, memberHostFor(from, of), portsOf(topology, region).memberClient(each)),
  )

// Only variables that etcd 3.6 and 3.7 both support. Pre-vote is on by default in both.
function etcdEnv(header: string, member: Member, extra: Readonly<Record<string, string>> = {}): string {
  return formatEnvFile(header, {
    ETCD_NAME: member.name,
    ...(member.dataDir === undefined ? {} : { ETCD_DATA_DIR: member.dataDir }),
    ETCD_LISTEN_CLIENT_URLS: member.listenClient,
    ETCD_ADVERTISE_CLIENT_URLS: member.advertiseClient,
    // The gateway accepts a plain POST from any web page, even one that deletes everything. This program uses only
    // gRPC.
    ETCD_ENABLE_GRPC_GATEWAY: 'false',
    // By default, web pages of any origin may read health and metrics.
    ETCD_CORS: member.advertiseClient,
    ETCD_LISTEN_PEER_URLS: member.listenPeer,
    ETCD_INITIAL_ADVERTISE_PEER_URLS: member.advertisePeer,
    ETCD_INITIAL_CLUSTER: member.cluster,
    ETCD_INITIAL_CLUSTER_STATE: member.joins ? 'existing' : 'new',
    ETCD_INITIAL_CLUSTER_TOKEN: member.token,
    ETCD_HEARTBEAT_INTERVAL: String(member.tier.heartbeatMs),
    ETCD_ELECTION_TIMEOUT: String(member.tier.electionMs),
    ETCD_AUTO_COMPACTION_MODE: 'periodic',
    ETCD_AUTO_COMPACTION_RETENTION: '1h',
    ETCD_QUOTA_BACKEND_BYTES: String(member.tier.quotaBytes),
    ETCD_SNAPSHOT_COUNT: '10000',
    // At level `info`, a voter that waits for the other regions writes seven lines per election timeout.
    ETCD_LOG_LEVEL: 'warn',
    ...extra,
  })
}
