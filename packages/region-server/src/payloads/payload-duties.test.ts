import { GLOBAL_MIRROR_PREFIXES, GlobalView } from '@meridian/global'
import { silentLogger, systemClock } from '@meridian/loop'
import type { Store } from '@meridian/store'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { Mirror } from '@meridian/store/mirror'
import { digestOf, PAYLOAD_PREFIX, referenceTo } from '@meridian/topology'
import { expect, onTestFinished, test } from 'vitest'
import { collectPayloads } from './payload-duties.ts'
import type { PayloadMeans } from './payload-duties.ts'
import { awaitPresentValues } from './payloads.ts'

const { signal } = new AbortController()
const KEY = '/followed/shop'

async function tier(prefixes: readonly string[]) {
  const opened = new AsyncDisposableStack()
  onTestFinished(() => opened.disposeAsync())
  const store: Store = new MemoryStore(opened.use(new MemoryCluster()))
  const options = { prefixes, clock: systemClock, log: silentLogger, random: Math.random }
  const mirror = opened.use(await Mirror.open(store, options, signal))
  const put = async (key: string, value: Uint8Array) =>
    mirror.waitFor((await store.txn({ guards: [], operations: [{ kind: 'put', key, value }] })).revision, signal)
  return { store, mirror, put }
}

async function open() {
  const [global, regional] = [await tier(GLOBAL_MIRROR_PREFIXES), await tier([PAYLOAD_PREFIX])]
  const view = new GlobalView(global.mirror)
  view.followPayloads(regional.mirror)
  const name = (value: string) => global.put(KEY, referenceTo(Buffer.from(value)))
  const keep = (value: string) => regional.put(PAYLOAD_PREFIX + digestOf(value), Buffer.from(value))
  return { global, regional, view, name, keep }
}

test('until a value has arrived, the view has the version before, with its revision', async () => {
  const { global, view, name, keep } = await open()
  await global.put(KEY, Buffer.from('{}'))
  const before = view.record(KEY)
  await name('second')
  expect([view.record(KEY), view.payloads.isCurrent(KEY)]).toEqual([before, false])
  await keep('second')
  expect(view.record(KEY)).toEqual({ ...global.mirror.get(KEY), value: Buffer.from('second') })
  expect(view.payloads.isCurrent(KEY)).toBe(true)
})

test('a request waits for a value, and names the record if it does not arrive in time', async () => {
  const { view, name, keep } = await open()
  await name('late')
  const impatient = { ...systemClock, sleep: () => Promise.resolve() }
  await expect(
    awaitPresentValues({ globalView: view, clock: impatient }, ['/followed/'], signal),
  ).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringContaining(`this region lacks the value of ${KEY}`),
  })
  const waiting = awaitPresentValues({ globalView: view, clock: systemClock }, [KEY], signal)
  await keep('late')
  await expect(waiting).resolves.toBeUndefined()
})

test('a value is deleted an hour after it was last named or stored', async () => {
  const { regional, view, name, keep } = await open()
  const values = ['named', 'unused', 'again']
  for (const value of values) await keep(value)
  await name('named')
  const stop = new AbortController()
  const deletedAt = new Map<string, number>()
  let minutes = 0
  const sleep = async (ms: number): Promise<void> => {
    for (const value of values.filter((each) => !deletedAt.has(each)))
      if ((await regional.store.get(PAYLOAD_PREFIX + digestOf(value))) === undefined) deletedAt.set(value, minutes)
    if (minutes === 30) await keep('again')
    if (minutes >= 180) throw new Error('the test is over')
    minutes += ms / 60_000
  }
  const means = {
    globalView: view,
    regionStore: regional.store,
    regionMirror: regional.mirror,
    ownership: { catchUp: () => Promise.resolve() },
    clock: { nowMs: () => minutes * 60_000, sleep },
  } as unknown as PayloadMeans
  await expect(collectPayloads(means, stop.signal, { worked() {}, failed() {} })).rejects.toThrow('is over')
  expect(Object.fromEntries(deletedAt)).toEqual({ unused: 70, again: 100 })
})
