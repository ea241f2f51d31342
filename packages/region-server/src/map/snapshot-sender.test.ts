import { setImmediate as turn } from 'node:timers/promises'
import { StreamView } from '@meridian/feed'
import { recordsOfChunk } from '@meridian/protocol'
import type { GetSnapshotResponse } from '@meridian/protocol'
import { GLOBAL_STREAM, incarnation, revision } from '@meridian/topology'
import { expect, test } from 'vitest'
import { READERS_MAX, SnapshotSender } from './snapshot-sender.ts'

function stream() {
  const view = new StreamView(GLOBAL_STREAM)
  const put = (...keys: string[]): void =>
    view.apply(
      { incarnation: incarnation(1), revision: revision(view.position.revision + 1n) },
      keys.map((key) => ({ key, value: Buffer.alloc(200_000, key) })),
    )
  put('a', 'b', 'c')
  const sender = new SnapshotSender(() => view.snapshot())
  return { put, send: (zstd = true, { signal } = new AbortController()) => sender.send(zstd, undefined, signal) }
}

async function all(chunks: AsyncIterable<GetSnapshotResponse>): Promise<GetSnapshotResponse[]> {
  const found: GetSnapshotResponse[] = []
  for await (const chunk of chunks) found.push(chunk)
  return found
}

const keysOf = (chunks: GetSnapshotResponse[]): string =>
  chunks
    .flatMap(recordsOfChunk)
    .map(({ key }) => key)
    .join('')

test('records are compressed once while none changes, and only for those who can read that', async () => {
  const { put, send } = stream()
  const first = await all(send())
  put()
  const [second, plain] = [await all(send()), await all(send(false))]
  expect(first[0]?.compressed?.length).toBeLessThan(1000)
  expect(second[0]?.compressed).toBe(first[0]?.compressed)
  expect(second[0]?.position?.revision).toBe(2n)
  expect(plain[0]?.compressed).toBeUndefined()
  expect([first, second, plain].map(keysOf)).toEqual(['abc', 'abc', 'abc'])
})

test('requests wait for a place, share one snapshot, and get none that is older than they are', async () => {
  const { put, send } = stream()
  const slow = Array.from({ length: READERS_MAX }, () => send())
  for (const reader of slow) await reader.next()
  const impatient = new AbortController()
  const gone = all(send(true, impatient))
  const [first, second] = [send(), all(send())]
  const begun = first.next()
  await turn()
  impatient.abort(new Error('too late'))
  await expect(gone).rejects.toThrow('too late')
  put('d')
  await slow[0]?.return(undefined)
  await turn()
  put('e')
  expect(keysOf(await second)).toBe('abcd')
  await begun
  expect(keysOf(await all(first))).toBe('cd')
  expect(keysOf(await all(send()))).toBe('abcde')
})

test('a damaged chunk is refused', () => {
  const chunk = { position: undefined, records: [], digest: '', signed: undefined, compressed: Buffer.from('garbage') }
  expect(() => recordsOfChunk(chunk)).toThrow('cannot be read')
})
