import type { GetReadersResponse, ReaderServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import {
  checkClusterVersion,
  EMPTY_KEY,
  invalidField,
  keyspaceName,
  MeridianError,
  nodeId,
  nodesIn,
  rangeIsOpen,
  rangeKey,
  regionId,
  regionLeaseKey,
  SAFE_DEFAULTS_VERSION,
  STANDBYS_MAX,
  waitMsOf,
} from '@meridian/topology'
import type { KeyspaceName, RegionId, Revision } from '@meridian/topology'
import { nodeOf } from '../endless/handlers.ts'
import type { GlobalView } from '../global-view.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import type { RegionAgent } from '../region-lease/region-agent.ts'
import { decodeRegionLease, usualLeaseMsOf } from '../region-lease/region-lease.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { readerCodec, readersKey } from './reader-record.ts'

export interface ReaderParts {
  readonly region: RegionId
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly agent: Pick<RegionAgent, 'confirm'>
  readonly nodesOf: NodesOf
}

/** The home with its standbys, and as many that are leaving. */
const READERS_MAX = 2 * (STANDBYS_MAX + 1)

export function readerHandlers(parts: () => ReaderParts): HandlersOf<typeof ReaderServiceDefinition> {
  return {
    getReaders: (request) => Promise.try(() => readersOf(parts(), keyspaceName(request.keyspace))),

    setReaders: async ({ list, ...request }, { signal }) => {
      const { region, globalStore, globalView: view } = parts()
      const [keyspace, { pool, nodeEpoch }] = [keyspaceName(request.keyspace), nodeOf(parts(), request.nodeId)]
      checkClusterVersion(view.clusterVersion, SAFE_DEFAULTS_VERSION, 'to list the readers of global rows')
      if (list === undefined || list.readers.length > READERS_MAX)
        throw invalidField('list', `list: name at most ${READERS_MAX} readers`)
      // The agent of a deposed primary does not know whom the present one waits for.
      if (request.nodeEpoch !== nodeEpoch)
        throw new MeridianError('NODE_EPOCH_STALE', `${request.nodeId} has another epoch; register again`)
      const first = view.ranges.get(keyspace, EMPTY_KEY)
      if (first?.owner !== region || first.pool !== pool)
        throw new MeridianError('NOT_LEADER', `${request.nodeId} is not the home of ${keyspace}`)
      if (leaseOf(view, region)?.status !== 'live')
        throw new MeridianError('NO_REGION_LEASE', `${region} has lost its lease, so a reader may be taking over`)
      const key = readersKey(keyspace)
      const value = readerCodec.encode({
        readers: list.readers.map((it) => ({ ...it, nodeId: nodeId(it.nodeId), region: regionId(it.region) })),
        takeableGeneration: list.takeableGeneration || undefined,
      })
      // A takeover compares this record and changes the range, so only one of the two commits.
      const outcome = await globalStore.txn(
        {
          guards: [
            asApplied(view, rangeKey(keyspace, EMPTY_KEY)),
            { kind: 'mod-revision', key, equals: list.revision as Revision },
          ],
          operations: [{ kind: 'put', key, value }],
        },
        signal,
      )
      if (!outcome.committed) throw new MeridianError('RANGE_BUSY', 'the list of readers has changed; read it again')
      await view.mirror.waitFor(outcome.revision, signal)
      return { revision: outcome.revision }
    },
  }
}

/** All of the answer comes from one state of the view, which includes the renewal that grants the right. */
function readersOf({ globalView: view, agent, nodesOf }: ReaderParts, keyspace: KeyspaceName): GetReadersResponse {
  const ranges = view.ranges.list(keyspace)
  const [first] = ranges
  if (first === undefined || !rangeIsOpen(first) || view.clusterVersion < SAFE_DEFAULTS_VERSION)
    return { list: undefined, home: '', rightMs: 0, owners: {}, waitMs: {} }
  const key = readersKey(keyspace)
  if (view.record(key) !== undefined && view.readers(keyspace) === undefined)
    throw new MeridianError('VERSION_MISMATCH', `${key} cannot be read`)
  const { readers = [], takeableGeneration = 0n } = view.readers(keyspace) ?? {}
  const nodeIn = (region: RegionId): string =>
    nodesIn(nodesOf(region) ?? [], first).find(({ duty }) => duty !== 'decommissioned')?.nodeId ?? ''
  const owners = [...new Set(ranges.map(({ owner }) => owner))].filter((it) => leaseOf(view, it)?.status === 'live')
  return {
    list: { readers: [...readers], takeableGeneration, revision: view.record(key)?.modRevision ?? 0n },
    home: nodeIn(first.owner),
    // No budget, moratorium or planned stop extends this.
    rightMs: Math.floor(agent.confirm([]).remainingMs),
    owners: Object.fromEntries(owners.map((region) => [region, nodeIn(region)])),
    waitMs: Object.fromEntries(readers.map(({ region }) => [region, waitMsFor(leaseOf(view, region))])),
  }
}

/** A region is silent only after somebody has waited for its last lease to end. */
const waitMsFor = (lease: RegionLeaseRecord | undefined): number =>
  lease === undefined || lease.status === 'silent' || lease.bar?.poweredOff === true
    ? 0
    : waitMsOf(usualLeaseMsOf(lease))

function leaseOf(view: GlobalView, region: RegionId): RegionLeaseRecord | undefined {
  const stored = view.record(regionLeaseKey(region))
  return stored && decodeRegionLease(stored.value)
}
