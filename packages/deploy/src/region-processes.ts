import { join, resolve } from 'node:path'
import { dialHost, splitHostPort } from './host.ts'
import { etcdHealthy, tcpOpen } from './probes.ts'
import { CONFIG_ERROR_EXIT } from './process-spec.ts'
import type { ProcessSpec } from './process-spec.ts'
import type { EtcdPlace, RegionFolder } from './region-folder.ts'
import { globalVoterName } from './render/layout.ts'

/**
 * Paths of the programs of a region: etcd, nats-server, Node, and the program with the commands `server` and `node`.
 */
export interface RegionBinaries {
  readonly etcd: string
  readonly natsServer: string
  readonly node: string
  readonly main: string
}

export interface RegionProcessesOptions {
  readonly folder: RegionFolder
  /**
   * Existing private folder of the region. Each process gets a subfolder with its name, and the log `logs/<name>.log`.
   */
  readonly dataDir: string
  readonly binaries: RegionBinaries
  /** Extra environment for every process; the lab uses it to route traffic between regions over its links. */
  readonly extraEnv?: Readonly<Record<string, string>>
  /** Base environment, without variables that would reconfigure the servers. Default: that of this process. */
  readonly baseEnv?: NodeJS.ProcessEnv
  /** Whether servers and agents, which renew the leases, get a spare. Default: no. */
  readonly hasSpares?: boolean
}

/** etcd transfers its leadership before it ends, which takes several round trips between regions. */
const ETCD_STOP_TIMEOUT_MS = 8_000
/** A server drains its requests, a node closes its storage. */
const DRAIN_TIMEOUT_MS = 10_000
/**
 * Makes Node choose the number of V8's helper threads by the number of cores, instead of starting four. On two busy cores,
 * four take most of a process's CPU time during a garbage collection, and the event loop then stands for seconds.
 */
const THREADS_AS_CORES = '--v8-pool-size=0'

export const logFolder = (dataDir: string): string => join(dataDir, 'logs')

/**
 * All processes of a folder in start order: voter of G, members of E, NATS, servers, nodes, agents, proxies. Processes of the same kind
 * form a stage, which is ready when a majority can serve.
 *
 * A member of an etcd cluster that has members elsewhere counts as ready when its port is open. It has no leader while it
 * is alone, and machines may start minutes apart.
 */
export function regionProcesses(options: RegionProcessesOptions): ProcessSpec[] {
  const { folder, binaries } = options
  const region = regionIdOf(folder)
  const process = processIn(options)
  const specs: ProcessSpec[] = []
  if (folder.globalVoter !== undefined) {
    const listen = new URL(folder.globalVoter.clientUrl).host
    specs.push(etcdProcess(process, globalVoterName(region), binaries.etcd, folder.globalVoter, () => portOpen(listen)))
  }
  folder.members.forEach((member) => {
    const { ETCD_NAME: name = '', ETCD_INITIAL_CLUSTER: cluster = '' } = member.variables
    const isWhole = cluster.split(',').length === folder.members.length
    const spec = etcdProcess(process, name, binaries.etcd, member, () =>
      isWhole ? etcdHealthy(member.clientUrl, member.tls) : portOpen(new URL(member.clientUrl).host),
    )
    specs.push({ ...spec, stage: `${region} etcd`, stageEnough: majorityOf(folder.members.length) })
  })
  if (folder.data === undefined) return specs
  const { config, configPath, nats } = folder.data
  if (nats !== undefined) {
    specs.push(
      process(nats.name, binaries.natsServer, ['--config', nats.confPath], {
        ready: () => portOpen(nats.listens[0] ?? ''),
      }),
    )
  }
  const ours =
    (kind: 'server' | 'node' | 'postgres agent' | 'postgres proxy', stageEnough: number) =>
    (place: { readonly id: string; readonly listen: string; readonly metrics?: string | undefined }) => {
      const renewsLeases = kind === 'server' || kind === 'postgres agent'
      const args = [
        ...(renewsLeases ? [THREADS_AS_CORES] : []),
        binaries.main,
        ...kind.split(' '),
        '--config',
        configPath,
        '--id',
        place.id,
        '--data',
        join(options.dataDir, place.id),
      ]
      return process(place.id, binaries.node, args, {
        stage: `${region} ${kind}s`,
        stageEnough,
        // The processes of a proxy share their main port, so another one may have opened it.
        ready: async () =>
          (await portOpen(place.listen)) &&
          (kind !== 'postgres proxy' || (await portOpen(place.metrics ?? place.listen))),
        // A proxy itself waits that long for transactions, and a server twice as long for thousands of nodes to leave.
        stopTimeoutMs: (kind === 'server' ? 3 : kind === 'postgres proxy' ? 2 : 1) * DRAIN_TIMEOUT_MS,
        finalExits: [CONFIG_ERROR_EXIT],
        hasSpare: options.hasSpares === true && renewsLeases,
      })
    }
  return [
    ...specs,
    // One server is enough: each can do all the work.
    ...config.servers.map(ours('server', 1)),
    ...config.nodes.map(ours('node', majorityOf(config.nodes.length))),
    // Each waits for its database, which nothing here starts.
    ...(config.agents ?? []).map(ours('postgres agent', 0)),
    ...(config.proxies ?? []).map(ours('postgres proxy', 0)),
  ]
}

const majorityOf = (count: number): number => Math.floor(count / 2) + 1

type ProcessRest = Pick<ProcessSpec, 'ready'> & Partial<ProcessSpec>

function processIn({ dataDir, extraEnv = {}, baseEnv = globalThis.process.env }: RegionProcessesOptions) {
  const env = { ...inherited(baseEnv), ...extraEnv }
  return (name: string, command: string, args: readonly string[], rest: ProcessRest): ProcessSpec => ({
    name,
    command,
    args,
    cwd: dataDir,
    logFile: join(logFolder(dataDir), `${name}.log`),
    ...rest,
    env: { ...env, ...rest.env },
  })
}

function etcdProcess(
  process: ReturnType<typeof processIn>,
  name: string,
  command: string,
  place: EtcdPlace,
  ready: () => Promise<boolean>,
): ProcessSpec {
  const spec = process(name, command, [], { ready, stopTimeoutMs: ETCD_STOP_TIMEOUT_MS })
  return { ...spec, env: { ...spec.env, ...place.variables, ETCD_DATA_DIR: join(spec.cwd, name) } }
}

const regionIdOf = ({ data, globalVoter, path }: RegionFolder): string => {
  const id = data?.config.region ?? globalVoter?.variables['ETCD_NAME']
  if (id === undefined) throw new Error(`assertion: ${path} names no region`)
  return id
}

/** Each names a file or folder, perhaps relative to this process. The processes run in another folder. */
const PATH_VARIABLES = new Set([
  'MERIDIAN_BACKUP_SECRETS',
  'MERIDIAN_HOME',
  'NODE_COMPILE_CACHE',
  'NODE_EXTRA_CA_CERTS',
  'OTEL_EXPORTER_OTLP_CERTIFICATE',
  'OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE',
  'OTEL_EXPORTER_OTLP_CLIENT_KEY',
  'SSL_CERT_FILE',
  'TMPDIR',
])

/**
 * The environment of this process without variables that would change the configuration or the network path of a
 * server.
 */
function inherited(env: NodeJS.ProcessEnv): Record<string, string> {
  const kept = Object.entries(env).flatMap(([name, value]) =>
    value === undefined || /^(ETCD|ETCDCTL)_/.test(name) || /^(HTTP|HTTPS|ALL|NO|GRPC|NO_GRPC)_PROXY$/i.test(name)
      ? []
      : [[name, value !== '' && PATH_VARIABLES.has(name) ? resolve(value) : value] as const],
  )
  return Object.fromEntries(kept)
}

function portOpen(listen: string): Promise<boolean> {
  const { host, port } = splitHostPort(listen)
  return tcpOpen(dialHost(host), port)
}
