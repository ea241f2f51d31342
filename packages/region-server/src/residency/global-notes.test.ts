import { expect, it } from 'vitest'
import { answeringServer } from '../../test/answering-server.ts'
import { globalNotes } from './global-notes.ts'

const indexes = Array.from({ length: 100 }, (_, n) => `key${n}`)

it.each([
  ['all', indexes.join(', ')],
  ['suspect', 'key0, key1, key2, key3, key4, and 95 more, which meridian postgres claims shop lists'],
])('names the tables whose rows can lose their tenant, and the claimed indexes: %s', async (wanted, named) => {
  const { server, range, signal } = answeringServer({
    DescribeTables: { tables: { global: [], nullable: ['lines'] }, polymorphic: [] },
    ListClaimedIndexes: { indexes },
  })
  expect(await globalNotes(server, [{ ...range, residency: ['us'] }], wanted, signal)).toEqual([
    expect.stringMatching(/are in eu. So is a restricted tenant's row, .*: lines$/),
    expect.stringContaining(`of shop: ${named}. To end that`),
  ])
})
