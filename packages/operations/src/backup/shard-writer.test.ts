import { ShardPart } from '@meridian/protocol'
import type { FetchStateResponse } from '@meridian/protocol'
import { tempDir } from '@meridian/testkit'
import { keyOfText } from '@meridian/topology'
import { expect, it } from 'vitest'
import { FolderPlace } from './folder-place.ts'
import { PartWriter } from './part.ts'
import { within } from './shard-reader.ts'
import { countKeys, joinedWrites } from './shard-writer.ts'

const bytes = (text: string) => Buffer.from(text)
const values = (...keys: string[]) => keys.map((key) => ({ key: bytes(key), value: bytes('v'), index: 1n }))

function state(part: number, more: Partial<FetchStateResponse>): FetchStateResponse {
  const none = { index: 1n, indexToken: undefined, lineage: [], values: [], sessions: [], entries: [] }
  return { ...none, part, last: false, ...more }
}

it('a state that was read again from its beginning counts once, with the log entries after it', async () => {
  await using temp = await tempDir('shard-writer')
  const files = { place: new FolderPlace(temp.path), id: 'b', secret: undefined }
  const writer = new PartWriter(files, 'range-1.data', ShardPart, new Map())
  const items = [
    { sequence: 1n, key: bytes('a'), value: undefined },
    { sequence: 2n, key: bytes('b'), value: bytes('again') },
    { sequence: 3n, key: bytes('d'), value: bytes('new') },
  ]
  const write = { index: 2n, token: undefined, session: 'client:1.0', items }
  const barrier = { index: 3n, token: undefined, session: '', items: [] }
  const parts = [
    // The leader changed after this part. Its key `old` was deleted since.
    state(0, { values: values('a', 'old') }),
    state(0, { values: values('a', 'b') }),
    state(1, { values: values('c') }),
    state(2, { entries: [write, barrier], last: true }),
  ]
  for (const part of parts) await writer.write({ shardId: '1.0', start: bytes(''), state: part })
  // b, c and d.
  expect(await countKeys(files, await writer.end())).toBe(3)
})

it('shards that are merged while they are read have each key once', async () => {
  await using temp = await tempDir('shard-writer')
  const files = { place: new FolderPlace(temp.path), id: 'b', secret: undefined }
  const writer = new PartWriter(files, 'range-1.data', ShardPart, new Map())
  await writer.write({ shardId: '1.0', start: bytes(''), state: state(0, { values: values('a', 'deleted') }) })
  // `z` is left from a cut.
  const merged = state(0, { values: values('a', 'n', 'z'), last: true })
  for (const [start, end] of [
    ['', 'm'],
    ['m', 't'],
  ] as const)
    await writer.write({
      shardId: '7.0',
      start: bytes(start),
      state: within(merged, { start: keyOfText(start), end: keyOfText(end) }),
    })
  expect(await countKeys(files, await writer.end())).toBe(2)
})

it.each([
  ['a1 a2 - a3', 'a1,2,3'],
  ['a1 b1 a2', 'a1 b1 a2'],
  ['a1 a2 a1 a3', 'a1,2 a1,3'],
])('the entries %s are written as %s', (log, expected) => {
  const entries = log
    .split(' ')
    .map(([session, sequence]) =>
      sequence ? { session, items: [{ sequence: BigInt(sequence) }] } : { session: '', items: [] },
    )
  const writes = joinedWrites(entries).map(
    ({ session, items }) => session + items.map(({ sequence }) => sequence).join(),
  )
  expect(writes.join(' ')).toBe(expected)
})
