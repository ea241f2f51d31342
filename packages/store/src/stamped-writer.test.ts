import { formatTimestamp, HybridClock } from '@meridian/hlc'
import { ManualClock } from '@meridian/hlc/testing'
import { STAMP_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { expect, test } from 'vitest'
import { MemoryCluster, MemoryStore } from './memory/index.ts'
import { StampedWriter, StoreLostError } from './stamped-writer.ts'
import type { Txn } from './store.ts'

const signal = AbortSignal.timeout(10_000)
const RANGE = '/range/cities/'
const absent = (key: string): Txn => ({
  guards: [{ kind: 'create-revision', key, equals: 0n as Revision }],
  operations: [{ kind: 'put', key, value: Buffer.from('owned') }],
})

/** A writer whose clock is at 1000, over a store whose last stamp is of `lastMs`. */
async function writerOver(lastMs: number, tier?: 'global') {
  const store = new MemoryStore(new MemoryCluster())
  const value = Buffer.from(formatTimestamp({ wallMs: lastMs, counter: 0, origin: 'other' }))
  await store.txn({ guards: [], operations: [{ kind: 'put', key: STAMP_KEY, value }] })
  const last = async () => Buffer.from((await store.get(STAMP_KEY))?.value ?? []).toString()
  const hlc = new HybridClock({ origin: 'own', physical: new ManualClock(1000) })
  return { store, last, writer: new StampedWriter(store, hlc, tier) }
}

test('a stamp that is not above the last one is replaced by one that is', async () => {
  const { writer, last } = await writerOver(1200)
  const before = await last()
  expect(await writer.commit(absent(RANGE), undefined, signal)).toMatchObject({ committed: true })
  expect((await last()) > before).toBe(true)
})

test('in the global tier, an overtaken commit keeps the last stamp, and its writer goes on above it', async () => {
  const { writer, last } = await writerOver(1200, 'global')
  const before = await last()
  expect(await writer.commit(absent(RANGE), undefined, signal)).toMatchObject({ committed: true })
  expect(await last()).toBe(before)
  expect(formatTimestamp(writer.stamp()) > before).toBe(true)
  expect(await writer.commit(absent(RANGE), undefined, signal)).toMatchObject({ committed: false })
})

test('in the global tier too, a stamp beyond the maximum offset stops the writer', async () => {
  const { writer } = await writerOver(1600, 'global')
  await expect(writer.commit(absent(RANGE), undefined, signal)).rejects.toMatchObject({ code: 'CLOCK_OFFSET' })
})

test("a refusal by the caller's own guards is returned, and leaves the last stamp", async () => {
  const { writer, last } = await writerOver(500)
  await writer.commit(absent(RANGE), undefined, signal)
  const before = await last()
  const again = { ...absent(RANGE), onRefusalRead: [RANGE] }
  const outcome = await writer.commit(again, undefined, signal)
  expect(outcome).toMatchObject({ committed: false, records: [{ key: RANGE }] })
  expect(await last()).toBe(before)
})

test('a store without a stamp has lost its data', async () => {
  const store = new MemoryStore(new MemoryCluster())
  const hlc = new HybridClock({ origin: 'own', physical: new ManualClock(1000) })
  await expect(new StampedWriter(store, hlc).commit(absent(RANGE), undefined, signal)).rejects.toThrow(StoreLostError)
})
