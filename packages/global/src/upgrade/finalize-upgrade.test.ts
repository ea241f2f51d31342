import type { Store } from '@meridian/store'
import { MemoryCluster } from '@meridian/store/memory'
import { oneOf, RecordCodec } from '@meridian/topology'
import { expect, it } from 'vitest'
import { EAST, openGlobalServer, WEST } from '../../test/world.ts'
import { registerRegion } from '../region-lease/region-registry.ts'
import { openSettings } from '../settings/settings-store.ts'
import { finalizeUpgrade } from './finalize-upgrade.ts'

const OLD = { version: '1.1.0', format: 1, oldestFormat: 1 }
const NEW = { version: '1.2.0', format: 2, oldestFormat: 1 }
const record = { region: EAST, displayName: 'US East', servers: ['a:1', 'b:1'] }

/** A world at cluster version 1 with two servers. Each starts with the release that the test gives it. */
async function startWorld() {
  const cluster = new MemoryCluster()
  const server = await openGlobalServer(cluster, 'a')
  const { store, view, signal, mirror } = server
  const settings = { regionLeaseMs: 9000, nodeLeaseMs: 6000, maxClockOffsetMs: 500, moratorium: false }
  await openSettings(store, { ...settings, clusterVersion: 1 }, signal)
  const seen = async () => {
    await mirror.waitFor((await store.list('/', { signal })).revision, signal)
  }
  const register = async (name: string, release: typeof OLD, by: Pick<Store, 'get' | 'txn'> = store, of = record) => {
    await registerRegion(by, of, signal, { server: name, release })
    await seen()
  }
  const finalize = (by: Pick<Store, 'txn'> = store) =>
    finalizeUpgrade({ store: by, view, nodesOf: () => [] }, false, signal)
  /** The watch brings a transaction of this store only after its answer. */
  const early: Pick<Store, 'txn'> = {
    txn: (txn) => {
      store.faults.isolate()
      setImmediate(() => store.faults.heal())
      return Promise.resolve(cluster.apply(txn))
    },
  }
  /** A store on which `first` runs once, just before the transaction of its user. */
  const overtaken = (first: () => Promise<unknown>): Pick<Store, 'get' | 'txn'> => {
    let done = false
    return {
      get: (...asked) => store.get(...asked),
      txn: async (...asked) => {
        if (!done) {
          done = true
          await first()
        }
        return store.txn(...asked)
      },
    }
  }
  return { view, register, finalize, early, overtaken, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

it('the cluster version rises once every server runs the new version; then an old server cannot start', async () => {
  await using world = await startWorld()
  await world.register('a:1', NEW)
  await expect(world.finalize()).rejects.toThrow('server b:1 of us-east (0.1.0)')
  await world.register('b:1', OLD)
  await expect(world.finalize()).rejects.toThrow('server b:1 of us-east (1.1.0)')
  await world.register('b:1', NEW)
  expect(await world.finalize(world.early)).toBe(2)
  expect(world.view.clusterVersion).toBe(2)
  await expect(world.register('a:1', OLD)).rejects.toMatchObject({ code: 'VERSION_MISMATCH' })
})

it('an old server that starts meanwhile stops the upgrade, and an upgrade that finishes meanwhile refuses the old server', async () => {
  await using world = await startWorld()
  for (const name of record.servers) await world.register(name, NEW)
  await expect(world.finalize(world.overtaken(() => world.register('b:1', OLD)))).rejects.toMatchObject({
    code: 'RANGE_BUSY',
  })
  expect(world.view.clusterVersion).toBe(1)
  await world.register('b:1', NEW)
  const late = world.register(
    'b:1',
    OLD,
    world.overtaken(() => world.finalize()),
  )
  await expect(late).rejects.toMatchObject({ code: 'VERSION_MISMATCH' })
  expect(await world.finalize()).toBe(2)
})

it('an old server that starts in a new region stops the upgrade too', async () => {
  await using world = await startWorld()
  for (const name of record.servers) await world.register(name, NEW)
  const west = { region: WEST, displayName: 'EU West', servers: ['c:1'] }
  const meanwhile = world.overtaken(() => world.register('c:1', OLD, undefined, west))
  await expect(world.finalize(meanwhile)).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  await expect(world.finalize()).rejects.toThrow('server c:1 of eu-west (1.1.0)')
})

it('a record format of version 2 is written only from cluster version 2 on, so the old version can read all earlier records', async () => {
  await using world = await startWorld()
  for (const name of record.servers) await world.register(name, NEW)
  const before = new RecordCodec<{ state: 'open' }>('door', { state: oneOf(['open']) })
  const after = new RecordCodec<{ state: 'open' | 'ajar' }>('door', { state: oneOf(['open', 'ajar']) })
  const write = () => after.encode({ state: world.view.clusterVersion >= 2 ? 'ajar' : 'open' })

  expect(before.decode(write())).toEqual({ state: 'open' })
  await world.finalize()
  expect(after.decode(write())).toEqual({ state: 'ajar' })
  expect(() => before.decode(write())).toThrow('state is none of open')
})
