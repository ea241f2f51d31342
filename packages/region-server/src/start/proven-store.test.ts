import { ManualClock } from '@meridian/loop/testing'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { INCARNATION_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { ProvenStore } from './proven-store.ts'

const { signal } = new AbortController()
const operations = [{ kind: 'put', key: '/a', value: Buffer.of(1) }] as const

it('only a linearizable listing and a committed write prove that a tier works', async () => {
  const inner = new MemoryStore(new MemoryCluster())
  const store = new ProvenStore(new ManualClock(), inner, {} as never)
  const list = vi.spyOn(inner, 'list').mockRejectedValueOnce(new Error('no quorum'))
  expect(await store.prove(signal)).toBeUndefined()
  await store.list(INCARNATION_KEY, {
    revision: (await store.list(INCARNATION_KEY, { consistency: 'local' })).revision,
  })
  await store.txn({ guards: [], operations: [] })
  await store.txn({ guards: [{ kind: 'mod-revision', key: '/a', equals: 99n as Revision }], operations })
  expect([store.lastRead, store.lastWrite]).toEqual([undefined, undefined])

  const { revision } = await store.txn({ guards: [], operations })
  list.mockClear()
  const [, proof] = await Promise.all([store.list(INCARNATION_KEY), store.prove(signal)])
  expect([proof, store.lastRead, store.lastWrite]).toMatchObject([{ revision }, { revision }, { revision }])
  expect(list).toHaveBeenCalledOnce()
})
