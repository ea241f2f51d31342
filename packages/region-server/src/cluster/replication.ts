import { randomUUID } from 'node:crypto'
import { checkRangeCan } from '@meridian/global'
import type { OwnershipServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  canGetReplicas,
  counted,
  domainOf,
  keyBytes,
  MeridianError,
  nodesIn,
  OWNERSHIP_BATCH_MAX,
  REPLICAS_MAX,
  replicasOf,
  spreadOf,
} from '@meridian/topology'
import type { RangeDescriptor, ReplicationPolicy } from '@meridian/topology'
import { badField, optionalField } from '../request-fields.ts'
import { namedRanges, succeeded, validated } from './cluster-parts.ts'
import type { ClusterHandlers, ClusterParts } from './cluster-parts.ts'

const strategyOf = (policy: ReplicationPolicy): string => `${spreadOf(policy)[0]}-aware`

function labelOf(strategy: string): string {
  const label = /^([a-z][a-z0-9-]{0,31})-aware$/.exec(strategy)?.[1]
  if (label !== undefined) return label
  throw new MeridianError(
    'INVALID_ARGUMENT',
    'write zone-aware, or LABEL-aware for a label of nodes, such as rack-aware',
  )
}

/** The nodes of a pool may replicate by their own means, so its keyspaces count only if they are named. */
const rangesOf = (server: ClusterParts, keyspace: string): readonly RangeDescriptor[] =>
  namedRanges(server, keyspace).filter(({ pool }) => keyspace !== '' || pool === undefined)

export function replicationHandlers(
  parts: () => ClusterParts,
  { setReplication }: Pick<HandlersOf<typeof OwnershipServiceDefinition>, 'setReplication'>,
): ClusterHandlers<'getReplicationConfig' | 'updateReplicationConfig'> {
  return {
    getReplicationConfig: ({ keyspace }) =>
      Promise.try(() => {
        const ranges = rangesOf(parts(), keyspace)
        const groups = Map.groupBy(ranges, (range) => `${replicasOf(range)} ${strategyOf(range)}`)
        const [most = []] = [...groups.values()].toSorted((a, b) => b.length - a.length)
        const policy = most[0] ?? {}
        const counts = { ranges: ranges.length, rangesDiffering: ranges.length - most.length }
        return { replicationFactor: replicasOf(policy), strategy: strategyOf(policy), ...counts }
      }),

    updateReplicationConfig: async (request, call) => {
      const server = parts()
      const { replicationFactor: replicas, strategy } = request
      if (replicas < 1 || replicas > REPLICAS_MAX)
        throw badField('replication_factor', `${replicas} is not 1 to ${REPLICAS_MAX}`)
      const label = optionalField('strategy', strategy, labelOf)
      // A range that the view lacks, or shows with an old factor, would be left out in silence.
      await server.ownership.catchUp(call.signal)
      const ranges = rangesOf(server, request.keyspace)
      if (ranges.length === 0)
        throw new MeridianError(
          'KEYSPACE_UNKNOWN',
          'replication is set on the ranges of keyspaces: create one first. A keyspace of a node pool counts only if you name it',
        )
      const spreadsAnew = (range: RangeDescriptor): boolean => label !== undefined && strategyOf(range) !== strategy
      const changing = ranges.filter((range) => replicasOf(range) !== replicas || spreadsAnew(range))
      if (replicas > 1)
        for (const range of changing)
          checkRangeCan((region) => server.inventory.nodes(region), range, 'replicas', 'replication_factor')
      const facts = { rangesChanged: changing.length, warnings: warningsOf(server, ranges, replicas, label) }
      if (request.validateOnly) return { ...validated(`${counted(changing.length, 'range')} would change`), ...facts }
      for (const group of Map.groupBy(changing, (range) => `${range.keyspace} ${spreadsAnew(range)}`).values()) {
        for (let at = 0; at < group.length; at += OWNERSHIP_BATCH_MAX) {
          const batch = group.slice(at, at + OWNERSHIP_BATCH_MAX)
          const change = {
            operation: randomUUID(),
            keyspace: batch[0]?.keyspace ?? '',
            starts: batch.map(({ start }) => Buffer.from(keyBytes(start))),
            replicas,
            spread: label !== undefined && batch.some(spreadsAnew) ? { labels: [label] } : undefined,
          }
          await setReplication({ ...change, leaderZones: undefined, spares: undefined, load: undefined }, call)
        }
      }
      // For the caller's next read. The change is made even if the wait fails.
      await server.ownership.seeOwnChanges(call.signal).catch(() => {})
      return { ...succeeded(`Replication factor updated to ${replicas}`), ...facts }
    },
  }
}

/** What the regions cannot bring about as things are. That is no error: nodes may come later. */
function warningsOf(
  { inventory }: ClusterParts,
  ranges: readonly RangeDescriptor[],
  replicas: number,
  label = 'zone',
): string[] {
  const regions = new Set(ranges.flatMap(({ owner, standbys }) => [owner, ...standbys]))
  return [...regions].toSorted().flatMap((region) => {
    if (inventory.isSilent(region)) return `${region} is silent: its nodes are not known`
    const nodes = nodesIn(inventory.nodes(region), ranges[0]).filter(canGetReplicas)
    const unlabelled = nodes.filter((node) => domainOf(node, label) === '').length
    return [
      ...(nodes.length < replicas
        ? [`${region} has ${counted(nodes.length, 'node')} for ${counted(replicas, 'replica')}: add nodes`]
        : []),
      ...(unlabelled > 0 ? [`${region} has ${counted(unlabelled, 'node')} without the label ${label}`] : []),
    ]
  })
}
