import { formatTimestamp } from '@meridian/hlc'
import { MemoryCluster } from '@meridian/store/memory'
import { evacuationKey, journalKey, operationId, operationKey, regionId, STAMP_KEY } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { encodeJournal, takeoverKey, takeoverOperation } from './journal.ts'
import type { TakeoverPhase } from './journal.ts'
import {
  ASKED_BYTES_MAX,
  JOURNAL_KEPT_MAX,
  JOURNAL_KEPT_MS,
  OPERATION_KEPT_MS,
  sweepOperations,
} from './operation-janitor.ts'
import { encodeEvacuation } from '../evacuation/evacuation-record.ts'
import { encodeOperation } from '../ownership/operation-record.ts'
import { evacuationWorld } from '../../test/evacuation-world.ts'
import { transferEntry } from '../../test/operation-rig.ts'
import { openGlobalServer } from '../../test/world.ts'

it('outcomes are deleted after an hour and ended journal entries after a month; running operations are kept', async () => {
  await using s = await openGlobalServer(new MemoryCluster(), 'a')
  const nowMs = 1_800_000_000_000
  const takeover = (term: bigint, phase: TakeoverPhase, agoMs: number) => {
    const region = regionId('us-east')
    const operation = takeoverOperation(region, term)
    const updatedWallMs = nowMs - agoMs
    const facts = { region, term, operation, phase, updatedWallMs, authority: '', elect: 0n as never, counter: 1n }
    const rest = { waitedMs: 0, forced: false, observedWallMs: 0, ranges: 0, left: 0, note: '' }
    const value = encodeJournal({ kind: 'takeover', ...facts, ...rest })
    return { kind: 'put', key: takeoverKey(region, term), value } as const
  }
  const outcome = (id: string, agoMs: number, isAsked?: true, fingerprint = 'f') => {
    const value = encodeOperation({ fingerprint, wallMs: nowMs - agoMs, ranges: [], isAsked })
    return { kind: 'put', key: operationKey(operationId(id)), value } as const
  }
  const old = JOURNAL_KEPT_MS + 1
  const operations = [
    takeover(1n, 'done', old),
    takeover(2n, 'done', OPERATION_KEPT_MS + 1),
    takeover(3n, 'taking', old),
    takeover(4n, 'braked', old),
    outcome('old', OPERATION_KEPT_MS + 1),
    outcome('new', 1000),
    outcome('asked', JOURNAL_KEPT_MS - 1, true),
    outcome('asked-long-ago', old, true),
    { kind: 'put', key: '/op/newer', value: Buffer.from('{"later":1}') } as const,
    { kind: 'put', key: '/journal/newer', value: Buffer.from('{"later":1}') } as const,
    { kind: 'put', key: STAMP_KEY, value: Buffer.from(formatTimestamp({ wallMs: nowMs, counter: 0, origin: 'a' })) },
  ] as const
  await s.store.txn({ guards: [], operations }, s.signal)
  expect(await sweepOperations(s.store, s.signal)).toBe(3)
  const keys = async (prefix: string) => (await s.store.list(prefix)).records.map(({ key }) => key)
  const kept = [2n, 3n, 4n].map((term) => takeoverKey(regionId('us-east'), term))
  expect(await keys(journalKey('' as never))).toEqual(['/journal/newer', ...kept])
  expect(await keys('/op/')).toEqual(['/op/asked', '/op/new', '/op/newer'])

  for (let at = 0; at < 32; at += 1) {
    const large = outcome(`large-${at}`, OPERATION_KEPT_MS + 1 + at, true, 'f'.repeat(ASKED_BYTES_MAX / 32))
    await s.store.txn({ guards: [], operations: [large] }, s.signal)
  }
  expect(await sweepOperations(s.store, s.signal)).toBe(2)
  expect(await keys('/op/')).not.toContain('/op/large-31')

  const many = Array.from({ length: JOURNAL_KEPT_MAX }, (_, at) => takeover(BigInt(at + 10), 'done', 2000 + at))
  for (let at = 0; at < many.length; at += 100) {
    await s.store.txn({ guards: [], operations: many.slice(at, at + 100) }, s.signal)
  }
  // The oldest ended entry is deleted. The two that still run do not count.
  expect(await sweepOperations(s.store, s.signal)).toBe(1)
  expect(await s.store.get(kept[0] ?? '')).toBeUndefined()
})

it('the record of an evacuation is deleted after a month; the transfers of a running evacuation are kept', async () => {
  await using w = await evacuationWorld()
  const { store, signal } = w
  const oldMs = w.wallMs() - JOURNAL_KEPT_MS - 1
  const put = (key: string, value: Uint8Array) =>
    store.txn({ guards: [], operations: [{ kind: 'put', key, value }] }, signal)
  await w.begin('evacuate')
  const running = w.record()
  const entry = transferEntry({ phase: 'done', updatedWallMs: oldMs, evacuation: running.operation })
  await put(journalKey(entry.operation), encodeJournal(entry))
  await put(evacuationKey(running.region), encodeEvacuation({ ...running, updatedWallMs: oldMs }))
  expect(await sweepOperations(store, signal)).toBe(0)
  await put(evacuationKey(running.region), encodeEvacuation({ ...running, phase: 'done', updatedWallMs: oldMs }))
  expect(await sweepOperations(store, signal)).toBe(2)
  expect(await store.get(evacuationKey(running.region))).toBeUndefined()
})

it('lets other work run while it decodes the outcomes of a large move', async () => {
  const value = encodeOperation({ fingerprint: 'f'.repeat(500), wallMs: 1, ranges: [] })
  const records = Array.from({ length: 2000 }, (_, at) => ({ key: `/op/${at}`, value }))
  const store = {
    list: async (prefix) => ({ records: prefix === '/op/' ? records : [] }),
    get: async () => ({ value: Buffer.from(formatTimestamp({ wallMs: 1, counter: 0, origin: 'a' })) }),
  }
  const other = vi.fn<() => void>()
  setImmediate(other)
  await sweepOperations(store, new AbortController().signal)
  expect(other).toHaveBeenCalled()
})
