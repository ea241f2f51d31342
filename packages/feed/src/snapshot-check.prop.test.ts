import { GLOBAL_STREAM, MapDigest, START_POSITION } from '@meridian/topology'
import fc from 'fast-check'
import { expect, it, vi } from 'vitest'
import { changesBetween } from './record-changes.ts'
import { isIntact } from './snapshot-check.ts'

const anySnapshot = fc.dictionary(fc.constantFrom('a', 'b', 'c'), fc.nat(1)).map((values) => {
  const records = new Map(Object.entries(values).map(([key, value]) => [key, Uint8Array.of(value)]))
  const digest = new MapDigest()
  for (const [key, value] of records) digest.toggle(key, value)
  return { stream: GLOBAL_STREAM, position: START_POSITION, records, digest: digest.value }
})

it('judges a snapshot alike beside any known one, and hashes only what differs from that', () =>
  fc.assert(
    fc.asyncProperty(anySnapshot, anySnapshot, anySnapshot, async (snapshot, known, other) => {
      for (const { digest } of [snapshot, known, other]) {
        using hashes = vi.spyOn(MapDigest.prototype, 'toggle')
        expect(await isIntact({ ...snapshot, digest }, () => {}, known)).toBe(digest === snapshot.digest)
        expect(hashes.mock.calls.length).toBeLessThanOrEqual(
          2 * [...changesBetween(known.records, snapshot.records)].length,
        )
      }
    }),
  ))
