import { HybridClock } from '@meridian/hlc'
import { ManualClock } from '@meridian/hlc/testing'
import { AUDIT_KEY, encodeStamp, STAMP_KEY } from '@meridian/topology'
import { expect, test } from 'vitest'
import { MemoryCluster, MemoryStore } from './memory/index.ts'
import { cutStore } from './stamp-cut.ts'
import { resetStamp } from './stamp-reset.ts'
import { StampedWriter } from './stamped-writer.ts'

const signal = AbortSignal.timeout(10_000)

/** A tier with a clock of its own, whose records are the names of events. */
async function tier(origin: string, nowMs: number) {
  const store = new MemoryStore(new MemoryCluster())
  const wall = new ManualClock(nowMs)
  const hlc = new HybridClock({ origin, physical: wall })
  const begun = encodeStamp({ wallMs: 0, counter: 0, origin: 'a' })
  await store.txn({ guards: [], operations: [{ kind: 'put', key: STAMP_KEY, value: begun }] })
  const writer = new StampedWriter(store, hlc)
  return {
    store,
    hlc,
    wall,
    event: (name: string) =>
      writer.commit(
        { guards: [], operations: [{ kind: 'put', key: `/event/${name}`, value: Buffer.of() }] },
        undefined,
        signal,
      ),
    eventsAt: async (revision: Awaited<ReturnType<typeof cutStore>>['revision']) =>
      (await store.list('/event/', { revision })).records.map(({ key }) => key.slice('/event/'.length)),
  }
}

test('the cuts of two tiers have all events up to the same stamp, and no others', async () => {
  // The clock of E is behind. Without the merge of the cut, it would go on below it.
  const [global, regional] = [await tier('g', 1000), await tier('e', 900)]
  await global.event('g1')
  await regional.event('e1')
  const cut = await cutStore(global.store, global.hlc, undefined, signal)
  await global.event('g2')
  // An event of E that follows from g2, committed before E hears of the cut.
  regional.hlc.receive(global.hlc.last)
  await regional.event('e2')
  await regional.event('e3')
  const own = await cutStore(regional.store, regional.hlc, cut.stamp, signal)
  await regional.event('e4')
  expect(await global.eventsAt(cut.revision)).toEqual(['g1'])
  expect(await regional.eventsAt(own.revision)).toEqual(['e1'])
  expect(own.stamp).toEqual(cut.stamp)
})

test('a cut of the global tier that another cut overtakes gets a stamp of its own', async () => {
  const { store, hlc } = await tier('near', 1100)
  const near = await cutStore(store, hlc, undefined, signal)
  const far = await cutStore(store, (await tier('far', 1000)).hlc, undefined, signal)
  expect([near.stamp.origin, far.stamp.origin]).toEqual(['near', 'far'])
})

test('after a cut, no commit gets a stamp at or below it', async () => {
  const regional = await tier('e', 900)
  const stamp = { wallMs: 1000, counter: 3, origin: 'g' }
  await regional.event('before')
  const { revision } = await cutStore(regional.store, regional.hlc, stamp, signal)
  await regional.event('after')
  expect(await regional.eventsAt(revision)).toEqual(['before'])
  expect(await cutStore(regional.store, regional.hlc, stamp, signal)).toEqual({ stamp, revision })
})

test('a cut is refused if its stamp is far ahead of the clock', async () => {
  const regional = await tier('e', 900)
  const stamp = { wallMs: 60_000, counter: 0, origin: 'g' }
  await expect(cutStore(regional.store, regional.hlc, stamp, signal)).rejects.toThrow(/CLOCK|behind|ahead/)
  expect(await regional.event('after')).toMatchObject({ committed: true })
})

test('after a reset, a cut has the events with wrong stamps, and a cut from before the reset is refused', async () => {
  const { store, hlc, wall, event, eventsAt } = await tier('e', 1000)
  const reset = (confirmedMs: number | undefined) => resetStamp(store, hlc, () => confirmedMs, signal)
  await event('before')
  expect(await reset(1000)).toBeUndefined()
  wall.set(8 * 3_600_000)
  await event('wrong')
  wall.set(3000)
  expect(await reset(undefined)).toBeUndefined()
  const wrong = await reset(3000)
  expect(JSON.parse(String((await store.get(AUDIT_KEY))?.value))).toMatchObject({
    server: 'e',
    changes: [{ key: STAMP_KEY, before: { stamp: wrong } }],
  })
  await hlc.rewind()
  wall.set(4000)
  await event('after')
  const cutAt = (wallMs: number) => cutStore(store, hlc, { wallMs, counter: 0, origin: 'g' }, signal)
  expect(await eventsAt((await cutAt(3500)).revision)).toEqual(['before', 'wrong'])
  await expect(cutAt(2000)).rejects.toMatchObject({ code: 'UNAVAILABLE', message: expect.stringContaining('reset') })
})
