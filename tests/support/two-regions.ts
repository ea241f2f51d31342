import { StreamView } from '@meridian/feed'
import { globalHandlers } from '@meridian/global'
import type { GlobalParts } from '@meridian/global'
import { openOperationRig } from '@meridian/global/testing'
import { silentLogger, systemClock } from '@meridian/loop'
import * as protocol from '@meridian/protocol'
import { mapHandlers } from '@meridian/region-server'
import { serve } from '@meridian/rpc'
import type { Service, ServiceDefinition } from '@meridian/rpc'
import {
  EMPTY_KEY,
  encodeNode,
  encodePage,
  encodeRegion,
  encodeRegionStore,
  generation,
  GLOBAL_PUBLISHED_PREFIXES,
  GLOBAL_STREAM,
  incarnation,
  keyspaceName,
  memberKey,
  MeridianError,
  nodeEpoch,
  nodeId,
  nodeKey,
  operationId,
  pageKey,
  rangeId,
  regionId,
  regionStoreKey,
  regionStream,
  zoneId,
} from '@meridian/topology'
import type { RegionId, StreamId } from '@meridian/topology'
import { pageSample } from '@meridian/topology/testing'
import { run } from './run-command.ts'

// For tests of commands: two servers with one global tier in memory.

export const [EAST, WEST] = [regionId('us-east'), regionId('eu-west')] as const
const { signal } = new AbortController()
export const NODES = ['a', 'b', 'c'].map((host) => nodeId(`${WEST}-${host}-n1`))

/** A service whose other methods are refused. @param called gets the name of each method that is called */
function recorded(called: string[], definition: ServiceDefinition, handlers: object): Service {
  const refuse = () => Promise.reject(new MeridianError('VERSION_MISMATCH', 'not served here'))
  const all = Object.keys(definition.methods).map((name) => {
    const handler = (Reflect.get(handlers, name) ?? refuse) as (...args: unknown[]) => unknown
    return [name, (...args: unknown[]) => (called.push(name), handler(...args))]
  })
  return { definition, handlers: Object.fromEntries(all) }
}

/**
 * eu-west has three nodes. It owns range 1 of `thin`, with one replica, and range 2 of `wide`, with three. The first node leads both.
 *
 * @param nodeOperations handlers of the controller of a region
 * @param moreParts for the handlers of the global tier
 */
export async function startRegions(
  nodeOperations: (region: RegionId) => object = () => ({}),
  moreParts: (rig: Awaited<ReturnType<typeof openOperationRig>>) => Promise<Partial<GlobalParts>> = () =>
    Promise.resolve({}),
) {
  const called: string[] = []
  const partly = (definition: ServiceDefinition, handlers: object): Service => recorded(called, definition, handlers)
  await using stack = new AsyncDisposableStack()
  const rig = stack.use(await openOperationRig())
  const commit = async (kind: 'put' | 'delete', key: string, value: Uint8Array = Buffer.from('2')): Promise<void> => {
    await rig.store.txn({ guards: [], operations: [{ kind, key, value }] }, signal)
    await rig.ownership.catchUp(signal)
  }
  const regional = [
    ...NODES.map((id) => {
      const node = {
        nodeId: id,
        region: WEST,
        zone: zoneId('z'),
        address: '127.0.0.1:1',
        capacity: 100,
        nodeEpoch: nodeEpoch(1),
      }
      return { key: nodeKey(id), value: encodeNode({ ...node, status: 'up', duty: 'serving' }) }
    }),
    ...[NODES.slice(0, 1), NODES].map((replicas, at) => ({
      key: pageKey(rangeId(at + 1)),
      value: encodePage(
        pageSample(
          at + 1,
          [{ replicas, status: 'assigned', leader: nodeId(`${WEST}-a-n1`), leaderNodeEpoch: nodeEpoch(1) }],
          // That of a range that was created and opened.
          { generation: generation(1n) },
        ),
      ),
    })),
  ]
  const state = { hasMap: true, silent: new Set<StreamId>(), renewals: 0n }
  const snapshot = (stream: StreamId) => {
    const { mirror, revision } = rig.globalView
    const global = GLOBAL_PUBLISHED_PREFIXES.flatMap((prefix) => [...mirror.list(prefix)])
    const view = new StreamView(stream)
    view.apply(
      { incarnation: incarnation(1), revision },
      stream === GLOBAL_STREAM ? global : stream === regionStream(WEST) ? regional : [],
    )
    return state.hasMap && !state.silent.has(stream) ? view.snapshot() : undefined
  }
  const followers = { report: () => {}, ended: () => {} }
  const more = await moreParts(rig)
  const { ownership, operation, settings, residency, access, upgrade } = globalHandlers(
    () => ({ ...rig.parts(), ...more }) as GlobalParts,
  )
  const servers = new Map<RegionId, AsyncDisposableStack>()
  const start = async (region: RegionId): Promise<string> => {
    const answer = (value: object) => () => Promise.resolve(value)
    const listRegions = () => {
      const west = { region: WEST, status: 'live', counter: (state.renewals += 1n) }
      const counts = {
        term: 1n,
        silentMs: 0n,
        continuesMs: 0n,
        lagEntries: 0n,
        lagRanges: 0,
        rangesOwned: 2,
        rangesFollowed: 0,
      }
      return Promise.resolve({
        regions: [{ ...west, ...counts, displayName: '', drained: false, continuesBy: '', works: [], impaired: [] }],
      })
    }
    const { getStatus } = protocol.StatusServiceDefinition.methods
    const services = [
      partly(protocol.OwnershipServiceDefinition, ownership),
      partly(protocol.PreviewServiceDefinition, {
        previewRanges: ({ change }, call) =>
          ownership[change.$case === 'assign' ? 'assignRanges' : 'setReplication'](
            { ...change.value, validateOnly: true },
            call,
          ),
        // No controller runs here. `dry-runs.test.ts` has its refusals.
        previewDrain: answer({}),
        previewMove: answer({ to: NODES[1] }),
      }),
      partly(protocol.OperationServiceDefinition, operation),
      partly(protocol.SettingsServiceDefinition, settings),
      partly(protocol.ResidencyServiceDefinition, residency),
      partly(protocol.AccessServiceDefinition, access),
      partly(protocol.UpgradeServiceDefinition, upgrade),
      partly(
        protocol.MapServiceDefinition,
        mapHandlers(() => ({ clock: systemClock, followers, snapshot, signatures: undefined })),
      ),
      partly(protocol.StatusServiceDefinition, {
        getStatus: answer({ ...getStatus.responseType.decode(new Uint8Array()), region, server: `${region}-s1` }),
      }),
      partly(protocol.ProcessServiceDefinition, {
        getProcess: answer({
          ...protocol.ProcessServiceDefinition.methods.getProcess.responseType.decode(new Uint8Array()),
          id: `${region}-s1`,
        }),
      }),
      partly(protocol.NodeOperationServiceDefinition, {
        undrainNode: () => Promise.reject(new MeridianError('NODE_UNKNOWN', `${region} was asked`)),
        ...nodeOperations(region),
      }),
      partly(protocol.RegionServiceDefinition, {
        listRegions,
        dropMember: answer({ steps: [] }),
        addMember: answer({ steps: [], waiting: false }),
      }),
    ]
    const own = stack.use(new AsyncDisposableStack())
    servers.set(region, own)
    const { address } = own.use(await serve({ listen: '127.0.0.1:0', log: silentLogger, services }))
    await commit('put', memberKey(region), encodeRegion({ region, displayName: region, servers: [address] }))
    return address
  }
  for (const region of ['us', 'eu', 'ap']) await commit('delete', memberKey(regionId(region)))
  const [east, west] = [await start(EAST), await start(WEST)]
  for (const keyspace of ['thin', 'wide'].map(keyspaceName)) {
    await rig.ownership.mutate(
      operationId(`create-${keyspace}`),
      { kind: 'create-keyspace', keyspace, owner: WEST, standbys: [] },
      signal,
    )
    const openings = [{ start: EMPTY_KEY, bounds: [] }]
    await rig.ownership.mutate(operationId(`open-${keyspace}`), { kind: 'activate', keyspace, openings }, signal)
  }
  await rig.ownership.catchUp(signal)
  const json = async (line: string) => {
    const { exit, stdout } = await run(east, `${line} --json`)
    return { exit, ...JSON.parse(stdout) }
  }
  const loseThin = (): Promise<void> => {
    const lost = new Map([[rangeId(1), rig.globalView.range(rangeId(1))?.generation ?? generation(1n)]])
    const record = { incarnation: incarnation(2), state: 'established', id: 'new', lost, sinceWallMs: 1 } as const
    return commit('put', regionStoreKey(WEST), encodeRegionStore(record))
  }
  const owned = stack.move()
  const stopEast = async (): Promise<void> => servers.get(EAST)?.disposeAsync()
  return {
    east,
    west,
    stopEast,
    state,
    called,
    json,
    commit,
    loseThin,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
