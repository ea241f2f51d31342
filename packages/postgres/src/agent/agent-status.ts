import type { ShardPosition } from '@meridian/protocol'
import { counted, formatKeyRange } from '@meridian/topology'
import { isStreamName } from '../stored/names.ts'
import { whyNoStandbyOfHome } from '../streams/home/home-copy.ts'
import { heldAssignments } from '../streams/plan/restored.ts'
import { canSynchronize, isSynchronous } from '../streams/plan/synchronous.ts'
import { positionsOf } from '../streams/positions.ts'
import type { Reported } from '../streams/positions.ts'
import type { AgentRun } from './agent-run.ts'
import { promotedWallMs } from './promotion-status.ts'

// Builds the health report of an agent, the process that manages one database. `PostgresAgent` calls `statusOf` whenever it is
// asked for its status. The report comes from what the agent has last read (`AgentRun`), without any query.
//
// A shard is an interval of tenants, and is "led here" if this database takes its writes. That needs a region lease,
// the region's time-limited right to write. The node lease shows that the region counts this agent as alive.
//
// A standby is another region's database that replicates a shard, and a stream is that logical replication. The retention slot
// has no subscriber, and keeps WAL for listing the transactions that a failover loses. `force-open` is the operator's emergency
// command that opens a database without a lease.

export interface AgentStatus {
  readonly isReady: boolean
  /** Why the agent is not ready, and what needs the operator's attention. */
  readonly notes: readonly string[]
  /** Table, key and remedy of each row that this database refuses as a standby. */
  readonly badRows: readonly string[]
  /** The time until the node lease ends. */
  readonly nodeLeaseMs: number
  /** The role and replication progress of each shard in this database. */
  readonly positions: readonly ShardPosition[]
  /** The number of replication slots that standbys read. */
  readonly streams: number
  /** The WAL that the slot furthest behind retains. `slotBytesMax` is its limit. */
  readonly slotBytes: number
  readonly slotBytesMax: number
  /** The number of shards led here whose commits do not wait for the configured synchronous standby. */
  readonly asynchronousShards: number
  /** How much longer `force-open` lets the database take writes without a region lease, in ms. */
  readonly forcedMs?: number
  /** No server of the database's address accepts connections as a primary. */
  readonly isDatabaseDown?: boolean
  /** If a physical standby was promoted to be the present primary: when the former one last wrote, ms since 1970. */
  readonly promotedWallMs?: number | undefined
  /** The share of recent time in which each apply worker was busy, if known, by the node id of its publisher. */
  readonly applyBusy?: ReadonlyMap<string, number>
}

export function disconnectedStatus(why: string, slotBytesMax: number): AgentStatus {
  const counts = { nodeLeaseMs: 0, streams: 0, slotBytes: 0, asynchronousShards: 0 }
  return { ...counts, slotBytesMax, isReady: false, positions: [], badRows: [], notes: [why] }
}

export function statusOf(run: AgentRun, nowMs: number): AgentStatus {
  // `local` is the last polled state of this database, and `assignments` are the roles that the region has given it for each
  // shard.
  const reported = run.reported()
  const { local, assignments, limits, synchronousStandby, recorded } = reported
  const positions = positionsOf(reported)
  const nodeLeaseMs = Math.max(0, run.nodeLease.validUntil - nowMs)
  const streams = local.slots.filter(({ name }) => isStreamName(name)).length
  const slotBytes = Math.max(
    local.retentionSlot?.retainedBytes ?? 0,
    ...local.slots.map(({ retainedBytes }) => retainedBytes),
  )
  /**
   * Whether the shard's commits wait for the synchronous standby. `recorded` is the global tier's record of that, in which
   * `alone` means that the agent may have stopped the wait. `copied` is 1 once the standby's initial copy is complete. That
   * cannot be seen while the standby is `offline` (unreachable), so it then counts as complete.
   */
  const waitsForStandby = ({ replicas }: ShardPosition): boolean =>
    isSynchronous(local) &&
    recorded?.state !== 'alone' &&
    replicas.some(({ nodeId, copied, state }) => nodeId === synchronousStandby && (copied === 1 || state === 'offline'))
  // A shard is `serving` in the database that takes its writes.
  const asynchronous =
    synchronousStandby === undefined
      ? []
      : positions.filter((each) => each.role === 'serving' && !waitsForStandby(each))
  const led = assignments.filter(({ role }) => role === 'leader')
  const withoutLease = led.filter(({ leased }) => !leased).length
  const notes = [
    // `life` is the node epoch, the number of this agent's registration with its region.
    run.life === undefined &&
      (run.isRefused
        ? 'the region refuses this database as an old copy. If it replaces the former one, run `meridian postgres rejoin URL`'
        : 'the agent has not received its node epoch from the region yet'),
    run.life !== undefined && nodeLeaseMs === 0 && 'the node lease has ended: the region did not renew it',
    withoutLease > 0 && `${withoutLease} of ${counted(led.length, 'shard')} led here: no valid region lease`,
    ...(local.forced ? [`the database is forced open until ${new Date(local.forced.untilMs).toISOString()}`] : []),
    // A keyspace is one application's set of tenants. The region has assigned shards of another one than this database holds.
    ...run.foreignKeyspaces.map(
      (name) => `the keyspace ${name} is not served: this database has the tables of ${local.keyspace}`,
    ),
    // The home is the database that writes the global rows, which belong to no tenant. Only its standbys receive them.
    ...[whyNoStandbyOfHome(reported) ?? []].flat(),
    ...obstacleNotes(reported, positions),
    ...run.notes,
    // Breaches are violated assumptions about the database that the agent cannot repair.
    ...run.breaches,
    slotBytes > limits.slotBytesMax / 2 &&
      `a replication slot holds ${slotBytes} bytes of WAL back. The agent drops its own when their readers are ${limits.slotBytesMax} behind`,
    synchronousStandby !== undefined &&
      !canSynchronize(local) &&
      'commits wait for no other region: the agent may not set synchronous_standby_names, or something else has set it',
    asynchronous.length > 0 &&
      `commits of ${counted(asynchronous.length, 'shard')} do not wait for ${synchronousStandby}`,
  ].filter((note) => note !== false)
  return {
    isReady:
      run.life !== undefined &&
      nodeLeaseMs > 0 &&
      // No shard is waiting for the check that the database was not restored from a backup.
      heldAssignments(reported).length === 0 &&
      // If shards are led here, at least one of them can take writes.
      (withoutLease === 0 || withoutLease < led.length),
    notes,
    badRows: run.stalls.badRows,
    nodeLeaseMs,
    positions,
    streams,
    slotBytes,
    slotBytesMax: limits.slotBytesMax,
    asynchronousShards: asynchronous.length,
    forcedMs: Math.max(0, (local.forced?.untilMs ?? 0) - local.nowMs),
    promotedWallMs: promotedWallMs(local),
    applyBusy: run.applyLoad.shares,
  }
}

const NOTES_MAX = 20

/** Lists each obstacle to replication once, with the first shard or other subject that it blocks. */
function obstacleNotes({ obstacles }: Reported, positions: readonly ShardPosition[]): string[] {
  const ofShards = Map.groupBy(positions, ({ obstacle }) => obstacle)
  // The obstacles that no shard reports. Their subject, `on`, is a range of tenants, or the name of an object such as a stream.
  const others = Map.groupBy(
    obstacles.filter(({ obstacle }) => !ofShards.has(obstacle)),
    ({ obstacle }) => obstacle,
  )
  const note = (text: string | undefined, [first, ...more]: readonly string[]): string[] =>
    text === undefined ? [] : [`${first}${more.length > 0 ? ` and ${more.length} more` : ''}: ${text}`]
  const notes = [
    ...[...ofShards].flatMap(([text, some]) =>
      note(
        text,
        some.map(({ shardId }) => `shard ${shardId}`),
      ),
    ),
    ...[...others].flatMap(([text, some]) =>
      note(
        text,
        some.map(({ on }) => (typeof on === 'string' ? on : formatKeyRange(on))),
      ),
    ),
  ]
  return notes.length > NOTES_MAX ? [...notes.slice(0, NOTES_MAX), `${notes.length - NOTES_MAX} more obstacles`] : notes
}
