import { DataNode } from '@meridian/data-node'
import { serversOfRegion } from '@meridian/deploy'
import type { NodePlace, ProcessConfig } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import type { Logger, TlsIdentity } from '@meridian/loop'
import { withLimits } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { openNodeMetrics } from './monitoring/node-metrics.ts'
import { AskedRoles } from './asked-roles.ts'
import { crash } from './crash.ts'
import { PROTO_DIR } from './paths.ts'

export interface DataNodeOptions {
  readonly config: ProcessConfig
  readonly place: NodePlace
  readonly dataDir: string
  readonly log: Logger
  /** Who this process is, if the world uses TLS. */
  readonly tls?: TlsIdentity | undefined
  readonly services?: readonly Service[]
  readonly onFailure: (loop: string, error: unknown) => void
}

/** Starts a reference data node from the configuration of its region. */
export async function startDataNode(options: DataNodeOptions): Promise<AsyncDisposable> {
  const { config, place, dataDir, log, tls, services = [], onFailure } = options
  await using started = new AsyncDisposableStack()
  const regionServers = serversOfRegion(config)
  const access =
    tls && started.use(new AskedRoles({ regionServers, dial: { hosts: config.hosts, tls }, clock: systemClock, log }))
  const node = await DataNode.start({
    isTarget: true,
    nodeId: place.id,
    region: config.region,
    zone: place.zone,
    labels: place.labels,
    listen: place.listen,
    advertise: place.advertise,
    capacity: place.capacity,
    copyBudget: place.copyBudget,
    dataDir,
    regionServers,
    clock: systemClock,
    cpuMs: () => {
      const { user, system } = process.cpuUsage()
      return (user + system) / 1000
    },
    maxClockOffsetMs: config.timing.maxClockOffsetMs,
    log,
    dial: { hosts: config.hosts, tls },
    protoDir: PROTO_DIR,
    services,
    ...(access === undefined
      ? {}
      : { authorize: withLimits(access.authorize, () => systemClock.nowMs(), undefined, config.callsPerSecond) }),
    ...(config.timing.deleteAfterMs === undefined ? {} : { deleteAfterMs: config.timing.deleteAfterMs }),
    crash,
    onBroken: (error) => onFailure('storage', error),
  })
  started.use(node)
  started.use(await openNodeMetrics(config.region, place, dataDir, node, tls))
  return started.move()
}
