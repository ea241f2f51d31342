import { isDeepStrictEqual } from 'node:util'
import { serversOfRegion } from '@meridian/deploy'
import type { AgentPlace } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { parseAddress, PostgresAgent } from '@meridian/postgres'
import type { AgentStatus } from '@meridian/postgres'
import { withLimits } from '@meridian/rpc'
import { nodeId } from '@meridian/topology'
import { AskedRoles } from './asked-roles.ts'
import type { ProcessStart } from './commands/run-process.ts'
import { crash } from './crash.ts'
import { openAgentMetrics } from './monitoring/agent-metrics.ts'
import { PROTO_DIR } from './paths.ts'

/** Starts the agent of a PostgreSQL database from the configuration of its region. */
export async function startPostgresAgent(start: ProcessStart<AgentPlace>): Promise<AsyncDisposable> {
  const { config, place, reloaded, log, tls, services, onFailure } = start
  const { slotBytesMax } = place
  const { deleteAfterMs, maxClockOffsetMs } = config.timing
  await using started = new AsyncDisposableStack()
  const membersOf = ({ peers, synchronousStandby, strict }: AgentPlace) => ({
    peers: new Map(Object.entries(peers).map(([id, url]) => [nodeId(id), parseAddress(url)])),
    synchronousStandby,
    isStrict: strict,
    regionServers: serversOfRegion(config),
  })
  let members = membersOf(place)
  const regionServers = (): readonly string[] => serversOfRegion(config)
  const dial = { hosts: config.hosts, tls }
  const access = tls && started.use(new AskedRoles({ regionServers, dial: { ...dial, tls }, clock: systemClock, log }))
  const agent = await PostgresAgent.start({
    nodeId: place.id,
    zone: place.zone,
    pool: place.pool,
    listen: place.listen,
    advertise: place.advertise,
    clientAddress: place.clientAddress,
    database: parseAddress(place.url),
    ...members,
    limits: {
      ...(slotBytesMax !== undefined && { slotBytesMax }),
      ...(deleteAfterMs !== undefined && { deleteAfterMs }),
    },
    clock: systemClock,
    log,
    maxClockOffsetMs,
    dial,
    protoDir: PROTO_DIR,
    services,
    ...(access && {
      authorize: withLimits(access.authorize, () => systemClock.nowMs(), undefined, config.callsPerSecond),
    }),
    crash,
    isStopPlanned: start.isStopPlanned,
    onBroken: (error) => onFailure('agent', error),
  })
  started.use(agent)
  reloaded.follow(() => {
    const next = membersOf(reloaded.place)
    if (!isDeepStrictEqual(next, members)) agent.reconfigure(next)
    members = next
  })
  // A waiting agent does its job. Otherwise a start of its machine, or a rolling update, would wait for it.
  const status = (): AgentStatus => ({ ...agent.status(), ...(agent.isWaiting && { isReady: true }) })
  started.use(await openAgentMetrics(config.region, place, { status }, tls))
  return started.move()
}
