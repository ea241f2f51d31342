import { fromWireSpan, toWireSpan } from '@meridian/protocol'
import type { EndlessLeaseServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { invalidField, keyspaceName, MeridianError, rangeIsOpen } from '@meridian/topology'
import type { KeyRange, NodeEpoch, PoolName, RegionId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { endlessCodec, endlessKey } from './endless-record.ts'

export interface EndlessParts {
  readonly region: RegionId
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly nodesOf: NodesOf
}

/** It keeps a record small. Further ranges have the ordinary lease. */
const SPANS_MAX = 200

export function endlessHandlers(parts: () => EndlessParts): HandlersOf<typeof EndlessLeaseServiceDefinition> {
  return {
    getEndlessKeys: (request) =>
      Promise.try(() => {
        const { region, globalView: view } = parts()
        const { pool } = nodeOf(parts(), request.nodeId)
        const ranges = view.ranges.list(keyspaceName(request.keyspace))
        const alone = ranges.filter(
          (it) => it.owner === region && it.pool === pool && it.standbys.length === 0 && rangeIsOpen(it),
        )
        return {
          wanted: joined(alone).slice(0, SPANS_MAX).map(toWireSpan),
          recorded: view.endlessKeys(region, pool).map(toWireSpan),
          revision: view.record(endlessKey(region, pool))?.modRevision ?? 0n,
        }
      }),

    setEndlessKeys: async (request, { signal }) => {
      const { region, globalStore, globalView: view } = parts()
      const { pool, nodeEpoch } = nodeOf(parts(), request.nodeId)
      if (request.keys.length > SPANS_MAX) throw invalidField('keys', `keys: at most ${SPANS_MAX}`)
      // The agent of a deposed primary knows nothing of the present fence.
      if (request.nodeEpoch !== nodeEpoch)
        throw new MeridianError('NODE_EPOCH_STALE', `${request.nodeId} has another epoch; register again`)
      const key = endlessKey(region, pool)
      const outcome = await globalStore.txn(
        {
          guards: [{ kind: 'mod-revision', key, equals: request.revision as Revision }],
          operations: [{ kind: 'put', key, value: endlessCodec.encode({ keys: request.keys.map(fromWireSpan) }) }],
        },
        signal,
      )
      if (!outcome.committed)
        throw new MeridianError('RANGE_BUSY', 'the record of endless leases has changed; read it again')
      await view.mirror.waitFor(outcome.revision, signal)
      return {}
    },
  }
}

/** @throws MeridianError NODE_UNKNOWN unless the node is in a pool of this region */
export function nodeOf(
  { region, nodesOf }: Pick<EndlessParts, 'region' | 'nodesOf'>,
  id: string,
): { pool: PoolName; nodeEpoch: NodeEpoch } {
  const node = [...(nodesOf(region) ?? [])].find(({ nodeId }) => nodeId === id)
  if (node?.pool === undefined) throw new MeridianError('NODE_UNKNOWN', `${id} is no node of a pool in ${region}`)
  return { pool: node.pool, nodeEpoch: node.nodeEpoch }
}

function joined(sorted: readonly KeyRange[]): KeyRange[] {
  const spans: KeyRange[] = []
  for (const { start, end } of sorted) {
    const before = spans.at(-1)?.end === start ? spans.pop() : undefined
    spans.push({ start: before?.start ?? start, end })
  }
  return spans
}
