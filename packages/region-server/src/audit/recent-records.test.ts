import type { MirrorEvent } from '@meridian/store/mirror'
import { AUDIT_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { expect, it } from 'vitest'
import { RecentRecords } from './recent-records.ts'

/** The watch has delivered the records of the revisions 3, 5 and 8. */
function watched() {
  let listener: (event: MirrorEvent) => void = () => {}
  const recent = new RecentRecords({ subscribe: (each) => ((listener = each), () => {}) })
  const deliver = (at: bigint, value: Uint8Array | undefined, relisted = false): void =>
    listener({ revision: at as Revision, changes: [{ key: AUDIT_KEY, value, modRevision: at as Revision }], relisted })
  for (const at of [3n, 5n, 8n]) deliver(at, Buffer.of(1))
  const after = (revision: bigint, isInStore = true) =>
    recent.after({ revision, text: '', isInStore })?.records.map(({ modRevision }) => modRevision)
  return { deliver, after }
}

it('has the records after a copied one, until they are copied too', () => {
  const { after } = watched()
  expect(after(2n), 'from before the watch').toBeUndefined()
  expect(after(3n, false), 'perhaps of another store').toBeUndefined()
  expect([after(3n), after(3n), after(5n), after(3n)]).toEqual([[5n, 8n], [5n, 8n], [8n], undefined])
})

it.each([
  ['a new listing', Buffer.of(1), true],
  ['a restore', undefined, false],
  ['too many bytes', Buffer.alloc(5_000_000), false],
])('leaves it to the store after %s', (_, value, relisted) => {
  const { deliver, after } = watched()
  deliver(20n, value, relisted)
  deliver(21n, Buffer.of(1))
  expect([after(8n), after(20n)]).toEqual([undefined, [21n]])
})
