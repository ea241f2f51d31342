import type { SynchronousRecord as WireRecord, SynchronousServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Guard, Operation, Store } from '@meridian/store'
import { invalidField, MeridianError, nodeId, regionLeaseKey } from '@meridian/topology'
import type { NodeId, NodeRecord, PoolName, RegionId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { decodeRegionLease } from '../region-lease/region-lease.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { synchronousCodec, synchronousKey } from './synchronous-record.ts'

export interface SynchronousParts {
  readonly region: RegionId
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly nodesOf: NodesOf
}

/** A renewal of the region's lease refuses an attempt. */
const ATTEMPTS_MAX = 5

export function synchronousHandlers(parts: () => SynchronousParts): HandlersOf<typeof SynchronousServiceDefinition> {
  return {
    getSynchronous: (request) => Promise.try(() => ({ record: recordOf(parts(), poolOf(parts(), request.nodeId)) })),

    setSynchronous: async (request, { signal }) => {
      const server = parts()
      const { globalStore, globalView: view } = server
      const pool = poolOf(server, request.nodeId)
      for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
        await server.ownership.catchUp(signal)
        const { guards, operation } = changeTo(request.record, server, pool)
        const outcome = await globalStore.txn(
          { guards: [liveLease(server), ...guards], operations: [operation] },
          signal,
        )
        if (!outcome.committed) continue
        await view.mirror.waitFor(outcome.revision, signal)
        return { record: recordOf(server, pool) }
      }
      throw new MeridianError('UNAVAILABLE', 'the lease of the region keeps changing; try again')
    },
  }
}

const nodeIn = ({ nodesOf }: SynchronousParts, region: RegionId, id: NodeId): NodeRecord | undefined =>
  [...(nodesOf(region) ?? [])].find((node) => node.nodeId === id)

function poolOf(server: SynchronousParts, id: string): PoolName {
  const pool = nodeIn(server, server.region, nodeId(id))?.pool
  if (pool === undefined) throw new MeridianError('NODE_UNKNOWN', `${id} is no node of a pool in ${server.region}`)
  return pool
}

function recordOf({ region, globalView: view }: SynchronousParts, pool: PoolName): WireRecord {
  const record = view.synchronous(region, pool)
  return {
    state: record === undefined ? 'none' : record.inStep === undefined ? 'alone' : 'in-step',
    standby: record?.standby ?? '',
    revision: view.record(synchronousKey(region, pool))?.modRevision ?? 0n,
  }
}

/** Once the lease is revoked, the standby may take over by the record as it is. So the waiting commits must go on waiting. */
function liveLease({ region, globalView: view }: SynchronousParts): Guard {
  const key = regionLeaseKey(region)
  const lease = view.record(key)
  if (lease === undefined || decodeRegionLease(lease.value).status !== 'live')
    throw new MeridianError('NO_REGION_LEASE', `${region} has lost its lease, so its standby may be taking over`)
  return asApplied(view, key)
}

function changeTo(
  wanted: WireRecord | undefined,
  server: SynchronousParts,
  pool: PoolName,
): { readonly guards: readonly Guard[]; readonly operation: Operation } {
  const { region, globalView: view } = server
  const key = synchronousKey(region, pool)
  if (wanted?.state === 'none') return { guards: [], operation: { kind: 'delete', key } }
  if (wanted?.state !== 'alone' && wanted?.state !== 'in-step')
    throw invalidField('record', 'record: the state is "none", "alone" or "in-step"')
  const standby = nodeId(wanted.standby)
  // Also a record that stays the same is written: its new revision refuses every "in-step" that is still on its way.
  if (wanted.state === 'alone')
    return { guards: [], operation: { kind: 'put', key, value: synchronousCodec.encode({ standby }) } }
  if (view.record(key)?.modRevision !== wanted.revision)
    throw new MeridianError('RANGE_BUSY', 'the record of the synchronous standby has changed; read it again')
  const inStep = view.regions.keys().find((each) => each !== region && nodeIn(server, each, standby)?.pool === pool)
  if (inStep === undefined)
    throw new MeridianError('NODE_UNKNOWN', `no other region has the node ${standby} in node pool ${pool}`)
  return {
    guards: [{ kind: 'mod-revision', key, equals: wanted.revision as Revision }],
    operation: { kind: 'put', key, value: synchronousCodec.encode({ standby, inStep }) },
  }
}
