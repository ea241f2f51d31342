import { LoopScope, silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { MemoryCluster } from '@meridian/store/memory'
import { EMPTY_KEY, operationId, regionId } from '@meridian/topology'
import type { OperationId, RangeDescriptor, RegionId } from '@meridian/topology'
import { coordinate } from '@meridian/store'
import type { TransferEntry } from '../src/journal/journal.ts'
import { registerRegion } from '../src/region-lease/region-registry.ts'
import { AUTHORITY_ROLE } from '../src/takeover/authority.ts'
import { TransferDriver } from '../src/transfer/transfer-driver.ts'
import { TransferRig } from './transfer-rig.ts'
import type { RigManners } from './transfer-rig.ts'
import { Transfers } from '../src/transfer/transfer-requests.ts'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from './world.ts'

export const SOUTH = regionId('ap-southeast')

/** For tests: one active range and three regions on a memory store, and servers that continue transfers. */
export async function transferWorld(manners: RigManners = { hearMs: () => 20, nodeMs: () => 5 }) {
  const clock = new ManualClock()
  const cluster = new MemoryCluster({ clock })
  const stack = new AsyncDisposableStack()
  const ending = new AbortController()
  /** Regions that lack the active schema version. */
  const behind = new Set<RegionId>()
  const heirObjection = (_: unknown, region: RegionId) => (behind.has(region) ? 'lacks the version' : undefined)
  const first = stack.use(await openGlobalServer(cluster, 'a', undefined, { clock, heirObjection }))
  for (const region of [EAST, WEST, SOUTH]) {
    await registerRegion(first.store, { region, displayName: region, servers: [] })
  }
  await first.service.mutate(
    nextOperation(),
    { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [WEST] },
    first.signal,
  )
  await first.service.mutate(
    nextOperation(),
    { kind: 'activate', keyspace: CITIES, openings: [{ start: EMPTY_KEY, bounds: [] }] },
    first.signal,
  )
  await first.service.catchUp(first.signal)
  const range = (): RangeDescriptor => first.service.lookupLocal(CITIES, EMPTY_KEY)
  const rig = new TransferRig(range().rangeId, [EAST, WEST, SOUTH], clock, manners, ending.signal)
  let shown: RangeDescriptor | undefined
  const show = () => {
    if (shown === range()) return
    shown = range()
    rig.show(shown)
  }
  show()
  stack.defer(first.view.subscribe(show))
  const errors: unknown[] = []
  const wallMs = () => 1_800_000_000_000 + clock.nowMs()

  const log = silentLogger
  const driverOn = (
    { store, view, service: ownership }: typeof first,
    objection: (region: RegionId) => string | undefined = () => undefined,
  ) => new TransferDriver({ store, view, ownership, ports: rig, objection, clock, wallMs, log })
  const serve = async (name: string, objection?: (region: RegionId) => string | undefined) => {
    const server = name === 'a' ? first : stack.use(await openGlobalServer(cluster, name, undefined, { clock }))
    const { store } = server
    const driver = driverOn(server, objection)
    const scope = new LoopScope(log, (_, error) => errors.push(error))
    const candidate = { role: AUTHORITY_ROLE, value: name, ttlMs: 5000, clock, log, random: () => 0.5 }
    scope.start('driver', (signal) =>
      coordinate(store, { ...candidate, signal }, [(...leading) => driver.run(...leading)]),
    )
    stack.defer(() => scope[Symbol.asyncDispose]())
    return { ...server, stop: () => scope[Symbol.asyncDispose]() }
  }
  /** Starts a server of the region that is never elected. */
  const commitFrom = (region: RegionId, server = first): void => {
    const driver = driverOn(server)
    const scope = stack.use(new LoopScope(log, (_, error) => errors.push(error)))
    scope.start('commits', (signal) => driver.commitFrom(region, signal))
  }
  const transfers = new Transfers({ store: first.store, view: first.view, ownership: first.service, wallMs })
  const begin = (target: RegionId, operation: OperationId = operationId('move-1')) =>
    transfers.begin({ operation, keyspace: CITIES, key: EMPTY_KEY, target, reason: 'test' }, first.signal)
  /** Advances the clock by `ms`, with one write every 5 ms. */
  const pass = async (ms: number) => {
    for (let at = 0; at < ms; at += 5) {
      rig.tick()
      if (at % 50 === 0) rig.settle()
      await clock.advance(5)
    }
  }
  const entry = (operation = operationId('move-1')): TransferEntry => {
    const found = first.view.journal.get(operation)
    if (found?.kind !== 'transfer') throw new Error(`no transfer ${operation}`)
    return found
  }
  stack.defer(async () => {
    ending.abort(new Error('over'))
    if (errors.length > 0) throw new AggregateError(errors, 'loops failed')
  })
  return {
    first,
    behind,
    serve,
    commitFrom,
    clock,
    cluster,
    rig,
    transfers,
    begin,
    pass,
    range,
    entry,
    wallMs,
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}
