import type { AgentPlace } from '@meridian/deploy'
import type { TlsIdentity } from '@meridian/loop'
import type { AgentStatus, PostgresAgent } from '@meridian/postgres'
import { NODE_GAUGES } from './node-metrics.ts'
import { ProcessMetrics } from './process-metrics.ts'
import type { GaugeRow } from './process-metrics.ts'
import { serveMonitoring } from './serve.ts'

/** A gauge that the reference node has too, so the same alerts cover both. */
function asNode(name: string, read: GaugeRow<AgentStatus>['read']): GaugeRow<AgentStatus> {
  const row = NODE_GAUGES.find((each) => each.name === name)
  if (row === undefined) throw new Error(`assertion: a node has no gauge ${name}`)
  return { ...row, read }
}

export const AGENT_GAUGES: readonly GaugeRow<AgentStatus>[] = [
  asNode('meridian_node_ready', ({ isReady }) => Number(isReady)),
  asNode('meridian_node_lease_remaining_seconds', ({ nodeLeaseMs }) => nodeLeaseMs / 1000),
  asNode('meridian_node_shards', ({ positions }) =>
    ['follower', 'sealing', 'serving'].map((role) => [{ role }, positions.filter((each) => each.role === role).length]),
  ),
  asNode('meridian_node_quarantined_entries', ({ positions }) =>
    positions.reduce((sum, { quarantinedEntries }) => sum + Number(quarantinedEntries), 0),
  ),
  {
    name: 'meridian_postgres_down',
    help: '1 if the agent finds no server of its database that accepts connections as a primary.',
    read: ({ isDatabaseDown }) => Number(isDatabaseDown === true),
  },
  {
    name: 'meridian_postgres_promoted_timestamp_seconds',
    help: 'If the primary is a promoted physical standby and has run ever since: when the former primary last wrote. Otherwise 0.',
    read: ({ promotedWallMs = 0 }) => promotedWallMs / 1000,
  },
  {
    name: 'meridian_postgres_behind_seconds',
    help: 'How far the standby copy that is furthest behind lags its owner, of the shards that this database follows.',
    read: ({ positions }) => Math.max(0, ...positions.map(({ behindMs = 0 }) => behindMs / 1000)),
  },
  {
    name: 'meridian_postgres_apply_busy_ratio',
    help: 'Share of the last 20 s in which the apply worker for another database was busy. At 1 it falls behind.',
    labels: ['source'],
    read: ({ applyBusy = [] }) => [...applyBusy].map(([source, share]) => [{ source }, share]),
  },
  {
    name: 'meridian_postgres_copying_shards',
    help: 'Shards of which this database has no complete copy. It cannot take them over.',
    read: ({ positions }) => positions.filter(({ installing }) => installing).length,
  },
  {
    name: 'meridian_postgres_blocked_shards',
    help: 'Shards that make no progress here; /readyz says why.',
    read: ({ positions }) => positions.filter(({ obstacle }) => obstacle !== undefined).length,
  },
  {
    name: 'meridian_postgres_bad_row',
    help: 'One series for each row that this database refuses as a standby. Its label names table, key and remedy.',
    labels: ['reason'],
    read: ({ badRows }) => badRows.map((reason) => [{ reason }, 1]),
  },
  {
    name: 'meridian_postgres_streams',
    help: 'Replication slots of standbys in this database. Each decodes all its WAL.',
    read: ({ streams }) => streams,
  },
  {
    name: 'meridian_postgres_slot_bytes',
    help: 'WAL that the replication slot furthest behind holds back, and the limit at which the agent drops a slot.',
    labels: ['part'],
    read: ({ slotBytes, slotBytesMax }) => [
      [{ part: 'held' }, slotBytes],
      [{ part: 'limit' }, slotBytesMax],
    ],
  },
  {
    name: 'meridian_postgres_asynchronous_shards',
    help: 'With a synchronous standby: the shards led here whose commits do not wait for it.',
    read: ({ asynchronousShards }) => asynchronousShards,
  },
  {
    name: 'meridian_postgres_forced_open_seconds',
    help: 'For how much longer `force-open` lets this database write without a lease. 0: it is not forced open.',
    read: ({ forcedMs = 0 }) => forcedMs / 1000,
  },
]

/** Serves the metrics and the health of an agent. @throws MeridianError PORT_IN_USE */
export async function openAgentMetrics(
  region: string,
  place: AgentPlace,
  agent: Pick<PostgresAgent, 'status'>,
  tls: TlsIdentity | undefined,
): Promise<AsyncDisposable> {
  await using opened = new AsyncDisposableStack()
  const labels = { region, id: place.id }
  const facts = (): AgentStatus => agent.status()
  const metrics = opened.use(new ProcessMetrics({ labels, dataDir: undefined, tls, gauges: AGENT_GAUGES, facts }))
  opened.use(await serveMonitoring(place, { readiness: facts, metrics: () => metrics.text(), tls }))
  return opened.move()
}
